import assert from 'node:assert/strict';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Finding } from '../../../src/check/finding.ts';
import type { FleetReport } from '../../../src/fleet/report.ts';
import { locateRelease } from '../../support/contract/contract.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { deleteAll, fill } from '../../support/etcd/fill.ts';
import { getEnv, render } from '../../support/kubernetes/chart.ts';
import { shiftClock } from '../../support/process/fake-clock.ts';
import { assertCommandEnded, runCommand, runJson } from '../../support/process/run-command.ts';
import { getJobScript } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { getReport } from '../../support/run/report.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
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

test('a new bucket needs a run, and an emptied one is reported as such', async () => {
  const env = inBucket('emptied');
  await assertAction(env, 'backup-not-found');
  await backUp(env);
  await assertAction(env);
  await s3.clear();
  await assertAction(env, 'backups-lost');
  await assertFleet(env, 5);
  await backUp(env);
  await assertAction(env);
});

test('a directory without a backup needs a run, unless backups are off', async () => {
  const env = inDirectory('plain');
  await assertAction(env, 'backup-not-found');
  await assertAction({ ...env, BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' });
  await backUp(env);
  await assertAction(env);
  await rm(join(env.BACKUP_STORE, 'plain'), { recursive: true });
  await assertAction(env, 'backup-not-found');
});

test('a read-only store that never got a backup needs an action', async () => {
  const env = inDirectory('read-only');
  await mkdir(env.BACKUP_STORE);
  const script =
    'mount -t tmpfs -o ro none "$BACKUP_STORE"; "$@" backup >&2 || [ $? = 4 ]; "$@" status -o json';
  const args = ['--mount', 'sh', '-ec', script, 'sh', process.execPath, getJobScript()];
  const { verdict } = JSON.parse(await runProgram('unshare', args, { cwd: REPOSITORY, env: plainEnv(env) }));
  assert.partialDeepStrictEqual(verdict, { needsAction: true, code: 'backup-not-found' });
});

const CHART_SCHEDULES = [
  ['one missed hourly backup', { backup: { schedule: '@hourly' } }, 2, false],
  ['hourly backups that have stopped', { backup: { schedule: '@hourly' } }, 20, true],
  ['hourly backups beside a weekly run', { schedule: '@weekly', backup: { schedule: '@hourly' } }, 144, true],
  ['a weekend', { schedule: '0 2 * * 1-5', backup: { schedule: '0 9-17 * * 1-5' } }, 62, false],
] as const;

for (const [index, [what, values, hours, isOverdue]] of CHART_SCHEDULES.entries())
  test(`with the chart's limit, ${hours} hours are ${isOverdue ? 'overdue' : 'fine'} for ${what}`, async () => {
    const { BACKUP_OVERDUE_AFTER = '' } = getEnv(await render({ values }));
    const env = { ...inDirectory(`chart-${index}`), BACKUP_OVERDUE_AFTER };
    await backUp(env, hours / 24);
    await assertAction(env, isOverdue ? 'backup-stale' : undefined);
    await assertFleet(env, isOverdue ? 5 : 0, isOverdue ? 'stale' : 'ok');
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

/** Returns functions that create and delete Nodes, with a prefix that the other tests do not see. */
function createNodes(name: string) {
  const OBJECT_PREFIX = `/${name}/`;
  return {
    on: (node: string) => ({ ...onNode(node, name), OBJECT_PREFIX }),
    add: async (...nodes: string[]) => {
      for (const node of nodes) await cluster.etcdctl('put', `${OBJECT_PREFIX}minions/${node}`, 'Node');
    },
    remove: async (...nodes: string[]) => {
      for (const node of nodes) await cluster.etcdctl('del', `${OBJECT_PREFIX}minions/${node}`);
    },
  };
}

async function countLossWarnings(env: Variables): Promise<number> {
  await waitForNextSecond();
  const { warningCodes } = getReport(assertCommandEnded(await runCommand(['backup'], env), 0));
  return warningCodes.filter((code) => code === 'backups-lost').length;
}

test('the backups of deleted nodes do not count, and the next run reports their loss once', async () => {
  const { on, add, remove } = createNodes('replaced');
  await add('a-1', 'a-2', 'a-3');
  for (const node of ['a-1', 'a-2', 'a-3']) await backUp(on(node));
  await add('b-1', 'b-2', 'b-3');
  await remove('a-1', 'a-2', 'a-3');
  assert.deepEqual(Object.keys(await assertAction(on('b-1'), 'backups-lost')), ['reason']);
  // A dry run does not use up the warning.
  const preview = getReport(await runCommand(['run'], { ...on('b-1'), DRY_RUN: 'true' }));
  assert.ok(preview.warningCodes.includes('backups-lost'));
  assert.deepEqual([await countLossWarnings(on('b-1')), await countLossWarnings(on('b-2'))], [1, 0]);
  await assertAction(on('b-3'));
});

test('the first backup on a new node does not hide the loss of all earlier ones', async () => {
  const { on, add, remove } = createNodes('last');
  const keepOne = (node: string) => ({ ...on(node), BACKUP_KEEP_LAST: '1' });
  await add('a-1');
  await backUp(keepOne('a-1'));
  await add('b-1');
  await remove('a-1');
  assert.equal(await countLossWarnings(keepOne('b-1')), 1);
});

test('a backup counts while its Node exists, but not on a new Node with the same name', async () => {
  const { on, add, remove } = createNodes('one');
  await add('cp-1', 'cp-2', 'cp-3');
  for (const node of ['cp-1', 'cp-2', 'cp-3']) await backUp(on(node));
  // A node that is powered off gets a new status.
  await add('cp-3', 'cp-4');
  assert.equal((await assertAction(on('cp-4'))).node, 'cp-3');
  await remove('cp-3');
  assert.equal((await assertAction(on('cp-4'))).node, 'cp-2');
  await remove('cp-2');
  await add('cp-2');
  assert.equal((await assertAction(on('cp-4'))).node, 'cp-1');
});

test('if machines are replaced one by one, the next run posts once which nodes had backups', async () => {
  await using chat = await startWebhook();
  const { on, add, remove } = createNodes('rolling');
  /** Runs on a node, and lists the old nodes that the chat has heard of. */
  async function listPosted(node: string): Promise<string[][]> {
    await backUp({ ...on(node), ...chat.env });
    return chat.take().map(({ text }) => [...new Set(text.match(/old-\d/g))].toSorted());
  }
  await add('old-1', 'old-2', 'old-3');
  for (const node of ['old-1', 'old-2', 'old-3']) assert.deepEqual(await listPosted(node), []);
  await add('new-1');
  await remove('old-1');
  assert.deepEqual([await listPosted('old-2'), await listPosted('new-1')], [[['old-1']], []]);
  await add('new-2', 'new-3');
  await remove('old-2', 'old-3');
  assert.deepEqual(await listPosted('new-1'), [['old-2', 'old-3']]);
  for (const node of ['new-1', 'new-2']) assert.deepEqual(await listPosted(node), []);
  await assertAction(on('new-3'));
});

for (const keepsDisk of [true, false])
  test(`a Node that is registered again ${keepsDisk ? 'with' : 'without'} its disk is reported once, and so is an empty disk`, async () => {
    const { on, add, remove } = createNodes(`again-${keepsDisk}`);
    await add('cp-1', 'cp-2');
    await backUp(on('cp-1'));
    await remove('cp-1');
    await add('cp-1');
    if (!keepsDisk) await rm(on('cp-1').BACKUP_STORE, { recursive: true });
    const counts = [];
    for (const node of ['cp-2', 'cp-1', 'cp-2']) counts.push(await countLossWarnings(on(node)));
    assert.deepEqual(counts, [1, keepsDisk ? 0 : 1, 0]);
  });

test('a stored record of reported Nodes still prevents a second warning', async () => {
  const { on, add, remove } = createNodes('prod');
  await add('cp-1', 'cp-2');
  const name = await backUp(on('cp-1'));
  await remove('cp-1');
  const key = 'etcd-upkeep/stores/prod/gone';
  const record = JSON.parse(await readFile(join(locateRelease('0.6.3'), 'gone-record.json'), 'utf8'))[key];
  await cluster.etcdctl('put', key, JSON.stringify(record).replace(record.backups[0], name));
  assert.equal(await countLossWarnings(on('cp-2')), 0);
});

test('a deleted Node is no loss if the nodes mount one share', async () => {
  const { on, add, remove } = createNodes('share');
  const onShare = (node: string) => ({
    ...on(node),
    BACKUP_STORE: join(disk, 'share'),
    BACKUP_KEEP_LAST: '1',
  });
  await add('cp-1', 'cp-2');
  await backUp(onShare('cp-1'));
  await remove('cp-1');
  // The first run prunes the backup of the deleted Node.
  for (const _ of [1, 2]) assert.equal(await countLossWarnings(onShare('cp-2')), 0);
});

for (const [store, keepLast, warnings] of [
  ['a share', '9', 0],
  ['a share', '1', 1],
  ['node disks', '1', 1],
] as const)
  test(`a Node that is deleted two runs after its last one: ${warnings} warnings with ${store} and keepLast ${keepLast}`, async () => {
    const name = `idle-${store.at(0)}${keepLast}`;
    const { on, add, remove } = createNodes(name);
    const onStore = (node: string) => ({
      ...on(node),
      ...(store === 'a share' && { BACKUP_STORE: join(disk, name) }),
      BACKUP_KEEP_LAST: keepLast,
    });
    await add('cp-1', 'cp-2');
    for (const node of ['cp-1', 'cp-2', 'cp-2']) await backUp(onStore(node));
    await remove('cp-1');
    assert.equal(await countLossWarnings(onStore('cp-2')), warnings);
    assert.equal(await countLossWarnings(onStore('cp-2')), 0);
  });

test('a deleted Node is reported if its last backup is held, although the rules would not keep it', async () => {
  const { on, add, remove } = createNodes('held');
  // etcd keeps only the newest records, and the other tests have left many.
  await cluster.etcdctl('del', '--prefix', 'etcd-upkeep/nodes/');
  const keepOne = (node: string) => ({ ...on(node), BACKUP_KEEP_LAST: '1' });
  await add('cp-1', 'cp-2');
  await backUp({ ...keepOne('cp-1'), BACKUP_HOLD: 'before the upgrade' }, 10);
  await backUp(keepOne('cp-2'));
  await remove('cp-1');
  assert.equal(await countLossWarnings(keepOne('cp-2')), 1);
});

test('a deleted Node is no loss if the second store has its backups', async () => {
  const { on, add, remove } = createNodes('copied');
  const withCopy = (node: string) => ({ ...on(node), BACKUP_COPY_STORE: join(disk, 'copies') });
  await add('cp-1', 'cp-2');
  await backUp(withCopy('cp-1'));
  await remove('cp-1');
  assert.equal(await countLossWarnings(withCopy('cp-2')), 0);
});

test("every record counts if etcd stores another cluster's Nodes", async () => {
  const { on, add } = createNodes('hosted');
  await add('tenant-1');
  await backUp(on('host-1'));
  assert.equal((await assertAction(on('host-2'))).node, 'host-1');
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
