import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { KubernetesReport, ResourceCheck } from '../../../src/drill/objects.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { startApiServer } from '../../support/kubernetes/apiserver.ts';
import { type ScratchApiServer, startScratchApiServer } from '../../support/kubernetes/scratch-apiserver.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import { assertCommandEnded, runCommand, getPrintedCode } from '../../support/process/run-command.ts';
import type { JobResult } from '../../support/process/run-job.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import {
  CONFIDENTIAL,
  createObjects,
  fetchInto,
  type KubernetesBackups,
  LONG_RESOURCE,
  type Restored,
  ROOT_USER,
  startKubernetesBackups,
} from './kubernetes-backups.ts';
import { assertMentions } from '../../support/util/mentions.ts';

let backups: KubernetesBackups;
/** Its authentication is on until a drill has failed of that. */
let plain: Restored;
let withAuth: Promise<JobResult>;
let sealed: Restored;

before(async () => {
  backups = await startKubernetesBackups();
  plain = await backups.restore(backups.guarded, ROOT_USER);
  withAuth = drillWithAuth(); // beside the tests: the API server does not give up before a minute is over
  withAuth.catch(() => {});
  sealed = await backups.restore(backups.sealed);
});

after(() => backups[Symbol.asyncDispose]());

async function drillWithAuth(): Promise<JobResult> {
  await using api = await startScratchApiServer({ etcd: plain.etcd, wait: false });
  return await runCommand(buildArgs(plain, api), plain.etcd.env);
}

const buildArgs = ({ receipt }: Restored, api: ScratchApiServer) => [
  'drill',
  '--receipt',
  receipt,
  '--kubeconfig',
  api.kubeconfig,
  '--apiserver-log',
  api.logFile,
];

async function drill(
  of: Restored,
  api: ScratchApiServer,
  code = 0,
): Promise<{ report: KubernetesReport; stderr: string }> {
  const result = await runCommand([...buildArgs(of, api), '-o', 'json'], of.etcd.env);
  const { stdout, stderr } = assertCommandEnded(result, code);
  const { same, kubernetes } = JSON.parse(stdout);
  assert.equal(same, code === 0);
  assert.equal(getPrintedCode(result), code === 0 ? undefined : 'drill-mismatch');
  return { report: kubernetes, stderr };
}

function getRow({ resources }: KubernetesReport, name: string): ResourceCheck {
  const found = resources.find(({ resource }) => resource === name);
  assert.ok(found, `${name} is reported`);
  return found;
}

const listNotCompared = ({ resources }: KubernetesReport) =>
  resources
    .filter(({ result }) => result === 'not compared')
    .map(({ resource, stored }) => [resource, stored]);

test('with the correct keys, a drill reads all encrypted objects', async () => {
  await using api = await startScratchApiServer({ etcd: sealed.etcd, encryption: backups.keys.right });
  const { report } = await drill(sealed, api);
  assert.equal(report.secretsRead, 4);
  for (const name of ['secrets', 'configmaps', 'carts.shop.example.com'])
    assert.equal(getRow(report, name).result, 'same');

  // As if etcd belonged to somebody else: nothing is compared, and that is no success.
  const elsewhere = { ...sealed.etcd.env, OBJECT_PREFIX: '/elsewhere/' };
  const result = assertCommandEnded(await runCommand(buildArgs(sealed, api), elsewhere), 2);
  assert.equal(getPrintedCode(result), 'object-prefix-wrong');
  assertMentions(result.stderr, '/elsewhere/', 'OBJECT_PREFIX');
});

test('a drill names every object whose encryption key is lost or wrong', async () => {
  await using api = await startScratchApiServer({ etcd: sealed.etcd, encryption: backups.keys.lost });
  const { report, stderr } = await drill(sealed, api, 4);
  for (const [name, how] of [
    ['secrets', 'aescbc'],
    ['limitranges', 'secretbox'],
  ] as const) {
    const { result, unreadable } = getRow(report, name);
    assert.deepEqual([result, unreadable?.count, unreadable?.names], ['differs', 1, ['shop/sealed']], name);
    assertMentions(unreadable?.reason, 'shop/sealed', how, '"key1"');
    assertMentions(stderr, name, how);
  }
  assert.equal(getRow(report, 'carts.shop.example.com').result, 'same');
  assert.equal(report.secretsRead, 3);
});

test('a drill names damaged objects, but not objects that only a plugin can read', async () => {
  const damaged = await backups.restore(backups.damaged);
  await using api = await startScratchApiServer({ etcd: damaged.etcd, encryption: backups.keys.right });
  const { report, stderr } = await drill(damaged, api, 4);
  const { unreadable } = getRow(report, 'secrets');
  assert.deepEqual([unreadable?.count, unreadable?.names], [3, ['shop/by-plugin', 'shop/two', 'shop/zwei']]);
  assertMentions(unreadable?.reason, 'shop/two', 'KMS');
  // The list ends at one of them, and which one that is says nothing of the other.
  const gears = getRow(report, 'gears.shop.example.com');
  assert.deepEqual([gears.result, gears.stored, gears.unreadable?.names], ['differs', 2, ['shop/broken']]);
  assertMentions(stderr, 'shop/two', 'shop/broken', "Object 'Kind' is missing in '...");
  assert.ok(!`${JSON.stringify(report)}${stderr}`.includes(CONFIDENTIAL), 'no object is quoted');

  for (const key of ['secrets/shop/two', 'secrets/shop/zwei', 'shop.example.com/gears/shop/broken'])
    await damaged.etcd.etcdctl('del', `/registry/${key}`);
  const { report: without } = await drill(damaged, api);
  const { result, reason } = getRow(without, 'secrets');
  assert.equal(result, 'not compared');
  assertMentions(reason, 'KMS', '"vault"');
});

test('a drill works with an API server that is newer than the data', async () => {
  await using out = await scratchFolder('out');
  await using older = await startBackedUpCluster();
  {
    await using api = await startApiServer({ etcd: older.cluster, version: '1.32.3' });
    await createObjects(api);
  }
  const { file, receipt } = await fetchInto(out.path, older, await older.backUp());
  await using etcd = await restoreSnapshot(file);
  await using api = await startScratchApiServer({ etcd });
  const { report } = await drill({ etcd, receipt }, api);
  assert.deepEqual(listNotCompared(report), [['ranges', 2]]);
  assert.equal(report.secretsRead, 3);
});

test("a drill's API server cannot read a backup with authentication on", async () => {
  const result = assertCommandEnded(await withAuth, 4);
  assert.equal(getPrintedCode(result), 'drill-not-ready');
  assertMentions(result.stderr, 'etcdserver: user name is empty');
});

test('a drill checks that every object is served, and reports what it cannot compare', async () => {
  const { etcd } = plain;
  await etcd.etcdctl('auth', 'disable');
  etcd.access.auth = undefined;
  // Its Event is gone when the drill looks, which it does at the revision of the backup.
  for (const lease of (await etcd.etcdctl('lease', 'list')).split('\n').slice(1))
    if (lease !== '') await etcd.etcdctl('lease', 'revoke', lease);
  await using api = await startScratchApiServer({ etcd });
  const { revision } = await etcd.member(0).status();
  const { report } = await drill(plain, api);
  assert.equal(report.version, 'v1.37.4');
  assert.equal(report.secretsRead, 3);
  const counted = (name: string) => {
    const { stored, served, result } = getRow(report, name);
    return [stored, served, result];
  };
  assert.deepEqual(counted('secrets'), [3, 3, 'same']);
  assert.deepEqual(counted('events'), [1, 1, 'same']);
  assert.deepEqual(counted('services'), [2, 2, 'same']);
  assert.deepEqual(counted('carts.shop.example.com'), [2, 2, 'same']);
  assert.deepEqual(counted(LONG_RESOURCE), [1, 1, 'same']);
  assert.deepEqual(counted('widgets.shop.example.com'), [1, 1, 'same']);
  assert.deepEqual(listNotCompared(report), [
    ['gears.shop.example.com', 1],
    ['orphans.gone.example.com', 1],
    ['peerserverleases', 1],
    ['ranges', 1],
    ['v1.metrics.example.com', 0],
  ]);
  assertMentions(getRow(report, 'gears.shop.example.com').reason, 'webhook');
  assertMentions(getRow(report, 'orphans.gone.example.com').reason, 'CustomResourceDefinition');
  assertMentions(getRow(report, 'v1.metrics.example.com').reason, 'shop/metrics');
  assert.equal((await etcd.member(0).status()).revision, revision, 'nothing was written');
});

test('an API server that is older than the data serves the resources that it knows', async () => {
  await using api = await startScratchApiServer({ etcd: plain.etcd, version: '1.32.3' });
  const { report } = await drill(plain, api);
  assert.equal(report.version, 'v1.32.3');
  assert.equal(getRow(report, 'configmaps').result, 'same');
  for (const name of ['ipaddresses', 'servicecidrs'])
    assert.equal(getRow(report, name).result, 'not compared');
});
