import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { type Manifest, parseManifest } from '../../../src/backup/manifest.ts';
import { createAgeKey } from '../../support/backups/age.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fillRevisions } from '../../support/etcd/fill.ts';
import { diffKeys, filterKeys, readKeysAt, EPHEMERAL_KEYS } from '../../support/etcd/key-changes.ts';
import type { StoredValue } from '../../support/etcd/read-keys.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import { runJson } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { flipMiddleBit } from '../../support/backups/three-backups.ts';
import { createStore, refuse, run } from './helpers.ts';

/** One backup, and what etcd held as of its revision. */
interface Taken {
  name: string;
  revision: number;
  keys: Map<string, StoredValue>;
}

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const backedUp = stack.use(await startBackedUpCluster());
const out = stack.use(await scratchFolder('out'));
const key = await createAgeKey(out.path, 'key');

const at = (path: string): string => `/registry/${path}`;

const put = (path: string) => backedUp.cluster.etcdctl('put', at(path), `of ${path}`);

for (const name of ['kept', 'changed', 'deleted', 'again', 'twice', 'lost'])
  await put(`configmaps/shop/${name}`);
for (const name of ['gone', 'back']) await put(`secrets/shop/${name}`);
await remove('secrets/shop/gone', 'secrets/shop/back');
for (const path of ['events/shop/one', 'leases/kube-system/one', 'namespaces/shop']) await put(path);
await backedUp.cluster.etcdctl('put', 'outside', 'of Kubernetes');
const first = await take();

await put('configmaps/shop/created');
for (const name of ['changed', 'twice', 'twice']) await put(`configmaps/shop/${name}`);
await remove('configmaps/shop/deleted', 'configmaps/shop/again', 'events/shop/one');
for (const path of ['configmaps/shop/again', 'secrets/shop/back', 'minions/cp-1']) await put(path);
for (const path of ['events/shop/two', 'leases/kube-system/one', 'services/specs/shop/web']) await put(path);
await put('pods/shop/came');
await remove('pods/shop/came');
// One revision for several keys.
await backedUp.cluster.etcdctlWithInput(
  `\n${['put /registry/pods/shop/a 1', 'put /registry/pods/shop/b 1', 'del /registry/configmaps/shop/lost'].join('\n')}\n\n\n`,
  'txn',
);
const second = await take();

await remove('configmaps/shop/kept', 'pods/shop/a', 'outside');
await put('configmaps/shop/changed');
await backedUp.cluster.etcdctl(
  'compact',
  '--physical',
  String((await backedUp.cluster.member(0).status()).revision),
);
await put('configmaps/shop/last');
const third = await take({ BACKUP_AGE_RECIPIENTS: key.recipient });

async function remove(...paths: string[]): Promise<void> {
  for (const path of paths) await backedUp.cluster.etcdctl('del', path.includes('/') ? at(path) : path);
}

async function take(env?: Record<string, string>): Promise<Taken> {
  const name = await backedUp.backUp(env);
  const { revision } = await readManifest(backedUp.folder, name);
  return { name, revision, keys: await readKeysAt(backedUp.cluster, revision) };
}

async function readManifest(folder: string, name: string): Promise<Manifest> {
  const parsed = parseManifest(await readFile(join(folder, `${name}.json`), 'utf8'));
  return parsed.ok ? parsed.value : assert.fail(parsed.problem);
}

const withKey = () => ({ ...backedUp.env, BACKUP_AGE_IDENTITY_FILE: key.file });
const diff = (older: Taken, newer: Taken, ...args: string[]) =>
  runJson(['diff', older.name, newer.name, ...args], withKey());

test('diff reports the same changes as etcd, also across a compaction', async () => {
  for (const [older, newer] of [
    [first, second],
    [second, third],
    [first, third],
  ] as const) {
    const { created, changed, deleted, ...rest } = await diff(older, newer, '--all');
    assert.deepEqual({ created, changed, deleted }, diffKeys(older.keys, newer.keys));
    assert.deepEqual([rest.older, rest.newer], [older.name, newer.name]);
    assert.deepEqual(rest.revisions, { older: older.revision, newer: newer.revision });
    assert.deepEqual(rest.leftOut, { created: 0, changed: 0, deleted: 0 });
  }
  const { created, changed, deleted } = diffKeys(first.keys, third.keys);
  assert.ok(created.includes(at('secrets/shop/back')) && !created.includes(at('pods/shop/came')));
  assert.ok(changed.includes(at('configmaps/shop/again')));
  assert.ok(deleted.includes(at('configmaps/shop/lost')) && deleted.includes('outside'));
});

test('diff only counts Leases and Events, unless --all is given', async () => {
  const all = diffKeys(first.keys, second.keys);
  const { created, changed, deleted, leftOut, groups } = await diff(first, second);
  assert.deepEqual({ created, changed, deleted }, filterKeys(all, EPHEMERAL_KEYS, false));
  assert.deepEqual(leftOut, { created: 1, changed: 1, deleted: 1 });
  assert.deepEqual(groups, [
    { resource: 'configmaps', namespace: 'shop', created: 1, changed: 3, deleted: 2 },
    { resource: 'nodes', namespace: '', created: 1, changed: 0, deleted: 0 },
    { resource: 'pods', namespace: 'shop', created: 2, changed: 0, deleted: 0 },
    { resource: 'secrets', namespace: 'shop', created: 1, changed: 0, deleted: 0 },
    { resource: 'services', namespace: 'shop', created: 1, changed: 0, deleted: 0 },
  ]);
});

test('diff prints a table of counts and then the keys, the deleted ones first', async (t) => {
  for (const flags of [[], ['--top', '1', '--all']]) {
    const { stdout, stderr } = await run(['diff', first.name, second.name, ...flags], backedUp.env);
    assert.equal(stderr, '');
    t.assert.snapshot(stdout);
  }
});

test('diff accepts latest as the newer backup, and needs a different, named older one', async (t) => {
  assert.equal((await runJson(['diff', first.name, 'latest'], withKey())).newer, third.name);
  for (const names of [
    ['latest', second.name],
    [third.name, 'latest'],
    [second.name, first.name],
    [first.name, 'newest'],
  ])
    t.assert.snapshot((await refuse(['diff', ...names], backedUp.env, 2, 'argument-invalid')).split('\n')[0]);
});

test('diff needs the identity of an encrypted backup, and refuses a damaged backup', async () => {
  await refuse(['diff', first.name, third.name], backedUp.env, 2, 'backup-key-missing', third.name);
  for (const { name } of [first, second]) {
    await using store = await createStore(backedUp.folder);
    await flipMiddleBit(join(store.folder, name));
    await refuse(['diff', first.name, second.name], store.env, 4, 'backup-damaged', name);
  }
});

test('diff detects another history from the manifests and the data, unless it forks at the older backup', async (t) => {
  await using store = await createStore(backedUp.folder);
  const file = join(out.path, 'first.db');
  await runJson(['fetch', first.name, file], store.env);
  await using restored = await restoreSnapshot(file);
  // The backup has the lock of its own run, for which the next run would wait.
  await restored.etcdctl('del', 'etcd-upkeep/lock');
  await fillRevisions(restored, 40, { prefix: at('pods/shop/'), keys: 1 });
  await restored.etcdctl('compact', '--physical', String(first.revision + 20));
  const fork = await backedUp.backUp({ ...restored.env, ...store.env });

  const files = await listFiles(store.folder);
  const manifest = await readManifest(store.folder, fork);
  const { cluster } = await readManifest(store.folder, first.name);
  for (const changes of [{}, { cluster, raftTerm: 1 }, { cluster, raftTerm: 1000 }]) {
    await writeFile(join(store.folder, `${fork}.json`), JSON.stringify({ ...manifest, ...changes }));
    t.assert.snapshot(await refuse(['diff', second.name, fork], store.env, 2, 'backups-incomparable'));
  }
  assert.deepEqual(await listFiles(store.folder), files, 'nothing was written');
  const { created, deleted } = await runJson(['diff', first.name, fork], store.env);
  assert.deepEqual({ created, deleted }, { created: [at('pods/shop/000000')], deleted: [] });
});
