import assert from 'node:assert/strict';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Finding } from '../../../src/check/finding.ts';
import type { FleetReport } from '../../../src/fleet/report.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { deleteAll, fill } from '../../support/etcd/fill.ts';
import { shiftClock } from '../../support/process/fake-clock.ts';
import { assertCommandEnded, runCommand, runJson } from '../../support/process/run-command.ts';
import { getReport } from '../../support/run/report.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitForNextSecond } from '../../support/util/wait.ts';

// `status`, `check` and `fleet` agree on whether the backups are current.

type Variables = Record<string, string>;

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const cluster = stack.use(await startCluster());
const s3 = stack.use(await startS3());
const { path: disk } = stack.use(await scratchFolder('stores'));

const inDirectory = (name: string) => ({
  ...cluster.env,
  CLUSTER_NAME: name,
  BACKUP_STORE: join(disk, name),
});
const inBucket = (name: string) => ({
  ...inDirectory(name),
  ...s3.env(),
  BACKUP_STORE: `s3://${s3.bucket}/${name}?forcePathStyle=true`,
});
const onNode = (node: string, name: string) => ({
  ...inDirectory(name),
  BACKUP_STORE: join(disk, name, node),
  BACKUP_OVERDUE_AFTER: '26h',
  KUBERNETES_SERVICE_HOST: '127.0.0.1',
  NODE_NAME: node,
  NODE_BACKUP_DIR: '/on/node',
});

async function backUp(env: Variables, daysAgo = 0): Promise<string> {
  await waitForNextSecond();
  const result = await runCommand(['backup'], { ...env, ...(daysAgo && (await shiftClock(-daysAgo))) });
  return String(getReport(assertCommandEnded(result, 0)).backup?.name);
}

/** Asserts the code of the action that `status` names, and that `check` warns of the same. Both exit with 0. */
async function assertAction(env: Variables, code?: string) {
  const [{ verdict, newestBackup }, { checks }] = await Promise.all([
    runJson(['status'], env),
    runJson(['check'], env),
  ]);
  const warning = checks.find(({ name, status }: Finding) => name === 'backups' && status === 'warning');
  assert.deepEqual(
    [verdict.needsAction, verdict.code, warning?.code],
    [code !== undefined, code, code],
    verdict.reason,
  );
  return newestBackup;
}

/** `fleet` runs elsewhere, without the cluster's settings. */
async function assertFleet(env: Variables, code: number, ...statuses: string[]) {
  const { clusters }: FleetReport = await runJson(['fleet'], { ...env, BACKUP_OVERDUE_AFTER: '' }, code);
  assert.deepEqual(
    clusters.map(({ status }) => status),
    statuses,
  );
}

test('a daily schedule without a run for five days needs a run', async () => {
  const env = inDirectory('daily');
  for (const days of [7, 6, 5]) await backUp(env, days);
  await assertAction(env, 'backup-stale');
  await assertFleet(env, 5, 'stale');
  await assertAction({ ...env, BACKUP_OVERDUE_AFTER: '170h' });
  await assertAction({ ...env, BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' });
  await backUp(env);
  await assertAction(env);
  await assertFleet(env, 0, 'ok');
});

test('a weekly schedule is quiet after five days, by its rhythm or by the limit of its first run', async () => {
  const rhythm = inDirectory('weekly');
  for (const days of [12, 5]) await backUp(rhythm, days);
  const limited = { ...inDirectory('first-week'), BACKUP_OVERDUE_AFTER: '170h' };
  await backUp(limited, 5);
  for (const env of [rhythm, limited]) {
    await assertAction(env);
    await assertFleet(env, 0, 'ok');
    const later = { ...env, ...(await shiftClock(3)) };
    await assertAction(later, 'backup-stale');
    await assertFleet(later, 5, 'stale');
  }
});

test('a new bucket is quiet, but an emptied one is not', async () => {
  const env = inBucket('emptied');
  await assertAction(env);
  await backUp(env);
  await assertAction(env);
  await s3.clear();
  await assertAction(env, 'backups-lost');
  await assertFleet(env, 5);
  await backUp(env);
  await assertAction(env);
});

test('revoked credentials need an action', async () => {
  const env = { ...inBucket('revoked'), AWS_SECRET_ACCESS_KEY: 'no-longer-valid' };
  assert.partialDeepStrictEqual((await runJson(['status'], env)).verdict, {
    needsAction: true,
    code: 'store-access-denied',
  });
  await runJson(['check'], env, 4);
  assertCommandEnded(await runCommand(['fleet'], env), 4);
});

test('an unusable newest backup needs a run, but one in progress does not', async () => {
  const env = inDirectory('damaged');
  await backUp(env);
  const path = join(env.BACKUP_STORE, 'damaged', await backUp(env));
  await writeFile(path, 'truncated');
  await assertAction(env, 'backup-damaged');
  await rm(`${path}.json`);
  await assertAction(env);
});

test("with node disks, another node's backup counts, but an emptied disk does not", async () => {
  const [first, second] = [onNode('cp-1', 'nodes'), onNode('cp-2', 'nodes')];
  await backUp(first, 5);
  await assertAction(second, 'backup-stale');
  const name = await backUp(second);
  for (const env of [first, onNode('cp-3', 'nodes')])
    assert.partialDeepStrictEqual(await assertAction(env), { name, node: 'cp-2' });
  await rm(second.BACKUP_STORE, { recursive: true });
  await assertAction(second, 'backups-lost');
});

test("the nodes' records do not count for a volume that they share", async () => {
  const env = { ...onNode('cp-1', 'claim'), NODE_BACKUP_DIR: '' };
  await backUp(env, 5);
  const name = await backUp({ ...env, NODE_NAME: 'cp-2' });
  for (const file of [name, `${name}.json`]) await rm(join(env.BACKUP_STORE, 'claim', file));
  await assertAction(env, 'backup-stale');
});

test('an open loss alarm needs an action until it is released, also on other nodes', async () => {
  const [bucket, node] = [inBucket('loss'), onNode('cp-1', 'node-loss')];
  const other = onNode('cp-2', 'node-loss');
  await fill(cluster, { prefix: '/registry/secrets/default/', keys: 600, valueBytes: 100 });
  const held = [await backUp(bucket), await backUp(node)];
  await deleteAll(cluster, '/registry/secrets/');
  for (const env of [bucket, node]) await backUp(env);
  for (const env of [bucket, node, other]) await assertAction(env, 'data-loss-suspected');
  for (const [index, env] of [bucket, node].entries())
    assertCommandEnded(await runCommand(['release', '--loss-only', String(held[index])], env), 0);
  for (const env of [bucket, node, other]) await assertAction(env);
});
