import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { type BackedUpCluster, startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import {
  diffKeys,
  filterKeys,
  type KeyChanges,
  readKeysAt,
  EPHEMERAL_KEYS,
} from '../../support/etcd/key-changes.ts';
import { startApiServer } from '../../support/kubernetes/apiserver.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import { runJson } from '../../support/process/run-command.ts';
import { create, createShop, GROUP, object } from './kubernetes-backups.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const namespace = (name: string) => ({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } });
const event = (name: string) => ({
  ...object('v1', 'Event', name),
  involvedObject: { kind: 'Namespace', name: 'shop', namespace: 'shop' },
});

const cart = (name: string) => object(`${GROUP}/v1`, 'Cart', name);

const countChanges = ({ created, changed, deleted }: KeyChanges) => ({
  created: created.length,
  changed: changed.length,
  deleted: deleted.length,
});

async function takeBackup(backedUp: BackedUpCluster) {
  const name = await backedUp.backUp();
  const { revision } = JSON.parse(await readFile(join(backedUp.folder, `${name}.json`), 'utf8'));
  return { name, keys: await readKeysAt(backedUp.cluster, revision) };
}

test('diff lists exactly the changes that were made with kubectl', async () => {
  await using backedUp = await startBackedUpCluster();
  await using api = await startApiServer({ etcd: backedUp.cluster });
  await createShop(api);
  const names = ['kept', 'patched', 'deleted', 'again'];
  await create(
    api,
    ...names.map((name) => object('v1', 'ConfigMap', name)),
    object('v1', 'Secret', 'rotated'),
  );
  await create(api, cart('patched'), cart('deleted'), event('one'));
  const older = await takeBackup(backedUp);

  const patch = ['--type=merge', '--patch={"metadata":{"labels":{"a":"b"}}}', '--namespace=shop'];
  for (const what of ['configmap/patched', 'secret/rotated', 'cart/patched'])
    await api.kubectl('patch', what, ...patch);
  await api.kubectl('delete', '--namespace=shop', 'configmap/deleted', 'configmap/again', 'cart/deleted');
  await create(
    api,
    object('v1', 'ConfigMap', 'again'),
    object('v1', 'ConfigMap', 'created'),
    event('two'),
    namespace('other'),
  );
  const newer = await takeBackup(backedUp);

  const { created, changed, deleted, leftOut, groups } = await runJson(
    ['diff', older.name, 'latest'],
    backedUp.env,
  );
  const listed = { created, changed, deleted };
  assert.deepEqual(filterKeys(listed, /\/shop\/|\/namespaces\//), {
    created: ['/registry/configmaps/shop/created', '/registry/namespaces/other'],
    changed: [
      '/registry/configmaps/shop/again',
      '/registry/configmaps/shop/patched',
      '/registry/secrets/shop/rotated',
      `/registry/${GROUP}/carts/shop/patched`,
    ],
    deleted: ['/registry/configmaps/shop/deleted', `/registry/${GROUP}/carts/shop/deleted`],
  });
  const all = diffKeys(older.keys, newer.keys);
  assert.deepEqual(listed, filterKeys(all, EPHEMERAL_KEYS, false));
  const shortLived = filterKeys(all, EPHEMERAL_KEYS);
  assert.ok(shortLived.created.includes('/registry/events/shop/two'));
  assert.deepEqual(leftOut, countChanges(shortLived));
  assert.deepEqual(
    groups.find(({ resource }: { resource: string }) => resource === `carts.${GROUP}`),
    { resource: `carts.${GROUP}`, namespace: 'shop', created: 0, changed: 1, deleted: 1 },
  );

  // What docs/troubleshooting.md says of a custom resource that is to be back.
  await using out = await scratchFolder('out');
  const file = join(out.path, 'snapshot.db');
  await runJson(['fetch', older.name, file], backedUp.env);
  await using scratch = await restoreSnapshot(file);
  const stored = await scratch.etcdctl('get', '--print-value-only', `/registry/${GROUP}/carts/shop/deleted`);
  const { metadata, ...rest } = JSON.parse(stored);
  const { uid: _uid, resourceVersion: _version, managedFields: _fields, ...kept } = metadata;
  await api.kubectlWithInput(JSON.stringify({ ...rest, metadata: kept }), 'create', '-f', '-');
  assert.match(await api.kubectl('get', '--namespace=shop', 'carts', '-o', 'name'), /carts?\.\S+\/deleted/);
});
