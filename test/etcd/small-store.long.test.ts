import assert from 'node:assert/strict';
import { readFile, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { createAgeKey } from '../support/backups/age.ts';
import { CLUSTER_NAME, createDatedStore, listBackups } from '../support/backups/dated-store.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { shiftClock } from '../support/process/fake-clock.ts';
import { assertCommandEnded, runCommand } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { assertCheck } from '../support/run/check.ts';
import { getReport } from '../support/run/report.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { mountTmpfs } from '../support/stores/mount-tmpfs.ts';
import { flipBit } from '../support/util/chunks.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { type Scratch, scratchFolder } from '../support/util/scratch-folder.ts';

/** A store that is full after four backups, although the default rules keep ten. */

const cluster = await startCluster();
after(() => cluster[Symbol.asyncDispose]());
// With large values, each page that a run rewrites would grow the file enough to change how many backups fit.
await fill(cluster, { keys: 400, valueBytes: 10_000 });
await waitForStableSize(cluster);

type Env = Record<string, string>;

const SMALL = 'warning store space: store-full';
/** A backup takes 4.0 to 4.1 MB. */
const STORE_BYTES = 19_900_000;

async function createSmallStore(settings: Env = {}) {
  const stack = new AsyncDisposableStack();
  const { path } = stack.use(await scratchFolder('store'));
  stack.use(await mountTmpfs(path, `size=${STORE_BYTES}`));
  const env = { ...cluster.env, ...BACKUP_ONLY, CLUSTER_NAME, BACKUP_STORE: path, ...settings };
  const succeed = async (more: Env = {}) =>
    getReport(assertCommandEnded(await runJob({ ...env, ...more }), 0));
  const fail = async (more: Env = {}) =>
    assertRunEnded(await runJob({ ...env, ...more }), 4, 'failed', 'store-full').error;
  async function takeBackups(count: number): Promise<void> {
    for (let run = 0; run < count; run += 1) assert.deepEqual((await succeed()).warningCodes, ['store-full']);
  }
  return Object.assign(stack, { path, env, succeed, fail, takeBackups });
}

/** Backups of the same second are ordered by their revision. */
const listInOrder = async (store: Scratch): Promise<string[]> =>
  (await listBackups(store)).toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }));

const readAdvice = (message = ''): Env => ({
  BACKUP_KEEP_LAST: /BACKUP_KEEP_LAST=(\d+)/.exec(message)?.[1] ?? assert.fail(message),
  ...Object.fromEntries(['HOURLY', 'DAILY', 'WEEKLY', 'MONTHLY'].map((rule) => [`BACKUP_KEEP_${rule}`, '0'])),
});

test('the first run, a dry run and check warn, and with their advice the store never fills', async () => {
  await using store = await createSmallStore();
  const advice = readAdvice((await store.succeed()).warnings[0]);
  assert.deepEqual(readAdvice((await store.succeed({ DRY_RUN: 'true' })).warnings[0]), advice);
  assert.deepEqual(readAdvice(await assertCheck(store.env, 0, SMALL)), advice);
  for (let run = 0; run < 5; run += 1) assert.deepEqual((await store.succeed(advice)).warnings, []);
});

for (const [name, rules] of Object.entries({
  'the default rules': {},
  'hourly and daily rules': { BACKUP_KEEP_HOURLY: '24', BACKUP_KEEP_DAILY: '30' },
  'no rules': { BACKUP_KEEP_LAST: '0' },
}))
  test(`with the advice, a second store that inherits ${name} keeps its backups`, async () => {
    const { store: copies, earlier } = await createDatedStore(cluster, 5, 4, 3, 2, 1);
    await using store = await createSmallStore({ ...rules, BACKUP_COPY_STORE: copies.path });
    const [message = ''] = (await store.succeed()).warnings;
    const [forCopy = ''] = message.split('BACKUP_KEEP_LAST');
    const own = Object.fromEntries(forCopy.match(/BACKUP_COPY_\w+=\d+/g)?.map((one) => one.split('=')) ?? []);
    assertMentions(await assertCheck(store.env, 0, SMALL), message);
    assert.doesNotMatch((await store.succeed(own)).warnings[0] ?? '', /BACKUP_COPY/);
    const onNode = { BACKUP_COPY_STORE: '', ETCD_UPKEEP_NODE: store.path, ETCD_UPKEEP_NODE_LOADED: 'true' };
    assert.doesNotMatch(await assertCheck({ ...store.env, ...onNode }, 0, SMALL), /BACKUP_KEEP/);

    for (let run = 0; run < 3; run += 1)
      assert.deepEqual((await store.succeed({ ...own, ...readAdvice(message) })).warnings, []);
    assert.deepEqual((await listInOrder(copies)).slice(0, 4), earlier.slice(0, 4));
  });

test("the manual's steps end the failures of a full second store, and the first store keeps its backups", async () => {
  await using first = await scratchFolder('store');
  await using copies = await createSmallStore();
  const env = { BACKUP_STORE: first.path, BACKUP_COPY_STORE: copies.path };
  for (let run = 0; run < 4; run += 1) await copies.succeed(env);
  assertMentions((await copies.succeed(env)).copy?.reason, 'docs/stores.md#keep-fewer-backups');

  const lowered = { ...env, BACKUP_COPY_KEEP_LAST: '2' };
  const [oldest = ''] = await listInOrder(copies);
  const args = ['delete', oldest, '--store', 'copy', '--yes'];
  assertCommandEnded(await runCommand(args, { ...copies.env, ...lowered }), 0);
  for (let run = 0; run < 2; run += 1) assert.deepEqual((await copies.succeed(lowered)).warnings, []);
  assert.deepEqual([(await listBackups(first)).length, (await listBackups(copies)).length], [7, 2]);
});

test("the guard's run does not advise on rules, because it does not know the second store", async () => {
  await using store = await createSmallStore();
  await store.takeBackups(1); // only a scheduled backup shows the size
  await setAlarm(cluster, 'NOSPACE');
  const { warnings, warningCodes } = getReport(
    assertCommandEnded(await runJob(store.env, { args: ['guard'] }), 0),
  );
  const advice = warnings[warningCodes.indexOf('store-full')];
  assertMentions(advice, 'etcd-upkeep delete');
  assert.doesNotMatch(advice ?? '', /BACKUP_KEEP/);
});

test('rescue backups that fill the store go once they are a day old, but not the newest backup', async () => {
  await using store = await createSmallStore({ BACKUP_KEEP_LAST: '2' });
  for (let run = 0; run < 4; run += 1) {
    await cluster.etcdctl('put', '/registry/a', String(run));
    if (run >= 2) await setAlarm(cluster, 'NOSPACE');
    assertCommandEnded(await runJob(store.env, { args: [run >= 2 ? 'guard' : 'run'] }), 0);
  }
  const before = await listInOrder(store);
  await store.fail();
  assert.deepEqual(await listInOrder(store), before);

  const tomorrow = await shiftClock(1);
  assertCommandEnded(await runJob({ ...store.env, ...tomorrow }, { args: ['check'] }), 0);
  const { backup, steps } = await store.succeed(tomorrow);
  assertMentions(steps.backup.reason, '1 old backup');
  assert.deepEqual(await listInOrder(store), [before[1], backup?.name]);
});

test('a volume of its own keeps its only rescue backup, and those of the rules', async () => {
  await using store = await createSmallStore();
  await store.takeBackups(3);
  await setAlarm(cluster, 'NOSPACE');
  assertCommandEnded(await runJob(store.env, { args: ['guard'] }), 0);
  const before = await listInOrder(store);
  await store.fail(await shiftClock(2));
  assert.deepEqual(await listInOrder(store), before);
});

test("the error's advice frees a full store of encrypted backups, and keeps the held and the newest one", async () => {
  const { recipient } = await createAgeKey(cluster.folder, 'key');
  await using store = await createSmallStore({ BACKUP_AGE_RECIPIENTS: recipient });
  await store.succeed({ BACKUP_HOLD: 'upgrade' });
  await store.takeBackups(3);
  const before = await listInOrder(store);
  const advice = readAdvice(await store.fail());
  await assertCheck(store.env, 4, 'failed store space: store-full');

  await assertCheck({ ...store.env, ...advice }, 0);
  await store.succeed({ ...advice, DRY_RUN: 'true' });
  assert.deepEqual(await listInOrder(store), before);
  const { backup, warnings, steps } = await store.succeed(advice);
  assertMentions(steps.backup.reason, '1 old backup');
  assertMentions(steps.prune.reason, '1 backup');
  assert.deepEqual([await listInOrder(store), warnings], [[before[0], before[3], backup?.name], []]);
});

test('the advice also works if not a byte is free', async () => {
  await using store = await createSmallStore();
  await store.takeBackups(4);
  const { bavail, bsize } = await statfs(store.path);
  await writeFile(join(store.path, 'filler'), Buffer.alloc(bavail * bsize));
  await store.succeed(readAdvice(await store.fail()));
});

test('nothing is deleted if the newest backup is damaged, and delete is the way out', async () => {
  await using store = await createSmallStore();
  await store.takeBackups(4);
  const before = await listInOrder(store);
  const newest = join(store.path, CLUSTER_NAME, before[3] ?? '');
  await writeFile(newest, flipBit(await readFile(newest), 100_000));
  assertMentions(await store.fail({ BACKUP_KEEP_LAST: '1' }), 'etcd-upkeep delete');
  assert.deepEqual(await listInOrder(store), before);

  assertCommandEnded(await runCommand(['delete', before[0] ?? '', '--yes'], store.env), 0);
  await store.succeed();
});

test('the last backup before a loss that another node found stays, although no rule keeps it', async () => {
  await using shrinking = await startCluster();
  await fill(shrinking, { keys: 40, valueBytes: 100_000 });
  await fill(shrinking, { prefix: '/registry/secrets/', keys: 200, valueBytes: 10 });
  await using store = await createSmallStore({ ...shrinking.env, NODE_NAME: 'a' });
  await using other = await scratchFolder('other');
  const onOtherNode = { NODE_NAME: 'b', BACKUP_STORE: other.path };
  await store.takeBackups(2);
  await store.succeed(onOtherNode);
  await shrinking.etcdctl('del', '--prefix', '/registry/secrets/');
  for (const node of [onOtherNode, {}, {}]) await store.succeed(node);
  const before = await listInOrder(store);
  await store.fail();

  const { backup } = await store.succeed({ BACKUP_KEEP_LAST: '1' });
  assert.deepEqual(await listInOrder(store), [before[1], backup?.name]);
});

test('nothing is deleted if that would not make enough room', async () => {
  await using store = await createSmallStore();
  await store.takeBackups(2);
  const before = await listInOrder(store);
  await fill(cluster, { prefix: '/registry/secrets/', keys: 120, valueBytes: 100_000 });
  await waitForStableSize(cluster);
  assert.doesNotMatch((await store.fail({ BACKUP_KEEP_LAST: '1' })) ?? '', /BACKUP_KEEP/);
  assert.deepEqual(await listInOrder(store), before);
});
