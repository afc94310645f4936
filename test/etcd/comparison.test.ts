import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { TRAILER_BYTES } from '../../src/backup/verify.ts';
import { createDigestReader } from '../../src/bolt/digest.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { appendChecksum } from '../support/bolt/file.ts';
import { listPages, parseTree } from '../support/bolt/tree.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { compactEveryMember, compactLikeApiServer } from '../support/etcd/compaction.ts';
import { fill } from '../support/etcd/fill.ts';
import { respondWithSnapshot } from '../support/etcd/snapshot-frames.ts';
import { runInProcess } from '../support/process/in-process-command.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import { beforeFirst } from '../support/proxies/proxied-cluster.ts';
import { assertSteps } from '../support/run/assertions.ts';
import {
  assertCompared,
  assertUnchanged,
  changeValue,
  cluster,
  DEFAULTS,
  DEFRAGMENTS,
  EACH,
  NONE,
  observe,
  ONE,
  proxied,
  put,
  saveDatabase,
  zeroPage,
} from '../support/run/comparison.ts';
import { putLock } from '../support/run/lock.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

// How members with a large database are compared, and what that costs. Each test continues with the state that the previous one
// has left.

const SNAPSHOT = 'Maintenance/Snapshot';
/** The proxies cost more CPU time than etcd and the job together. */
const PROXIED = { ETCDCTL_ENDPOINTS: cluster.endpoints };

test('the digest of a snapshot depends on its revision, but not on its chunks', async () => {
  const revision = await put('/registry/a', 'x');
  await put('/registry/b', 'x');
  const file = await saveDatabase(await cluster.leader());
  const digest = (at: number, size: number) => {
    const reader = createDigestReader(at);
    for (let from = 0; from < file.length; from += size) reader.take(file.subarray(from, from + size));
    return reader.end();
  };

  const expected = digest(revision, file.length);
  assert.equal(expected.kind, 'computed');
  for (const size of [1001, 4096, 2 ** 20 + 7]) assert.deepEqual(digest(revision, size), expected);
  assert.notDeepEqual(digest(revision + 1, file.length), expected);
  assert.equal(digest(revision + 2, file.length).kind, 'unknown');
});

test("without kube-apiserver's hashes, every command transfers each file once, whatever its layout", async () => {
  await compactEveryMember(cluster, await put('/registry/a', 'y'));
  await cluster.member(1).etcdctl('defrag');
  for (const command of ['status', 'backup']) await assertCompared(command, {}, 'snapshots', EACH, NONE);
  await assertCompared('check', {}, undefined, EACH, NONE);
});

test('without the structure check, HashKV follows the streams, and the manifest has that hash', async () => {
  await using store = await scratchFolder('store');
  await assertCompared(
    'backup',
    { BACKUP_CHECK_STRUCTURE: 'false', BACKUP_STORE: store.path },
    'hashkv',
    EACH,
    EACH,
  );
  const { manifest } = await readSingleBackup(store.path);
  assert.equal(manifest.hashKV?.revision, manifest.revision);
});

test('a compaction between two streams repeats none of them', async () => {
  let streams = 0;
  proxied.before(SNAPSHOT, async () => {
    if ((streams += 1) === 2) await compactEveryMember(cluster, (await put('/registry/a', 'z')) - 1);
  });
  const { method, streams: counted } = await observe('backup', PROXIED);
  assert.deepEqual([method, counted], ['hashkv', EACH]);
});

test('nothing is streamed while another run holds a lock of either kind, and a run compares once it has the lock', async () => {
  const role = 'etcd-upkeep/lock/60000/0123abcd/another-run/1';
  await cluster.etcdctl('role', 'add', role);
  assert.equal((await assertCompared('status', {}, undefined, NONE, NONE)).consistency, 'not-checked');
  await cluster.etcdctl('role', 'delete', role);

  await putLock(cluster, 'another run', 600);
  assert.equal((await assertCompared('status', {}, undefined, NONE, NONE)).consistency, 'not-checked');
  await putLock(cluster, 'another run', 2);
  await assertCompared('run', { LOCK_WAIT: '1m' }, 'snapshots', EACH, NONE);
});

for (const bucket of ['key', 'lease'])
  test(`a zeroed page in the bucket ${bucket} is reported, and its member gets no request that would crash it`, async () => {
    // One of the followers is the preferred source.
    for (const [index, member] of (await cluster.followers()).entries()) {
      await using _ = await zeroPage(member, bucket);
      const run = await observe('run', { ...DEFRAGMENTS, COMPACTION_RETENTION: '2' }, 5);
      assertUnchanged(run, 'database-damaged');
      assertSteps(run.report, { backup: 'done', prune: 'refused', compact: 'refused' });
      assert.notEqual(run.report.backup?.member.id, member.id);
      assert.deepEqual(run.walks, NONE);
      if (index > 0) continue;
      const { report, walks } = await observe('status', {}, 5);
      assert.deepEqual(
        [report.problemCodes, report.consistency, walks],
        [['database-damaged'], 'not-checked', NONE],
      );
    }
  });

test('damage in transit is not blamed on the member, and only a command that backs up then sends HashKV', async () => {
  const leader = await cluster.leader();
  const file = await saveDatabase(leader);
  const checksum = appendChecksum(file).subarray(-TRAILER_BYTES);
  const { at } = listPages(parseTree(file), 'key', 'leaf')[0] ?? assert.fail();
  file.fill(0, at, at + 512);
  proxied.proxy(leader.id).before(SNAPSHOT, () => respondWithSnapshot(file, checksum));

  const { report, walks } = await observe('status', PROXIED);
  assert.deepEqual(
    [report.consistency, report.warningCodes, walks],
    ['not-comparable', ['members-not-compared'], NONE],
  );
  assert.equal((await observe('backup', PROXIED)).method, 'hashkv');
});

test('if the members cannot be compared, a run warns and continues, and the next one compares them', async () => {
  const proxy = proxied.proxy((await cluster.leader()).id);
  for (const method of [SNAPSHOT, 'Maintenance/HashKV']) proxy.before(method, () => 'cancel');
  const { report } = await observe('run', { ...PROXIED, ...DEFRAGMENTS });
  assert.ok(report.warningCodes.includes('members-not-compared'));
  assertSteps(report, { defragment: 'done' });
  proxy.reset();
  assert.deepEqual((await observe('run')).report.warningCodes, []);
});

test("with kube-apiserver's hashes, only a run that changes etcd transfers more than its backup", async () => {
  await compactLikeApiServer(cluster);
  await assertCompared('status', {}, 'compaction', NONE, NONE);
  await assertCompared('run', { DRY_RUN: 'true', ...DEFRAGMENTS }, 'compaction', NONE, NONE);
  await assertCompared('backup', DEFRAGMENTS, 'compaction', ONE, NONE);
  // kube-apiserver has compacted further than this window.
  await assertCompared('run', { COMPACTION_RETENTION: '30' }, 'compaction', ONE, NONE);
  assertSteps(await assertCompared('run', DEFRAGMENTS, 'snapshots', EACH, NONE), { defragment: 'done' });
});

test("with kube-apiserver's hashes and without the structure check, only the backup's member is hashed", async () => {
  await using store = await scratchFolder('store');
  await compactLikeApiServer(cluster);
  const env = { BACKUP_CHECK_STRUCTURE: 'false', BACKUP_STORE: store.path };
  const { method, streams, walks } = await observe('backup', env);
  const { manifest } = await readSingleBackup(store.path);
  const sourceOnly = cluster.members.map(({ id }) => Number(id === manifest.member.id));
  assert.deepEqual([method, streams, walks], ['compaction', ONE, sourceOnly]);
  assert.equal(manifest.hashKV?.revision, manifest.revision);
  assert.deepEqual((await observe('backup', { ...env, CONSISTENCY_CHECK: 'false' })).walks, NONE);
});

test("kube-apiserver's hashes expire, also if another client goes on compacting", async (t) => {
  await compactLikeApiServer(cluster);
  {
    await using _ = await changeValue(cluster.member(0));
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 7 * 60_000 });
    const { stdout } = assertCommandEnded(await runInProcess(['status', '-o', 'json'], DEFAULTS), 5);
    t.mock.timers.reset();
    assert.equal(JSON.parse(stdout).consistency, 'mismatch');
  }
  await compactEveryMember(cluster, (await put('/registry/a', 'z')) - 1);
  await assertCompared('status', {}, 'snapshots', EACH, NONE);
});

test('a run that finds work only after its backup compares the current data first', async () => {
  await compactLikeApiServer(cluster);
  const leader = await cluster.leader();
  const env = { ...PROXIED, DEFRAG_WAIT: '0s', DEFRAG_MIN_DB_SIZE: '0' };
  await using _ = await zeroPage(leader, 'lease');
  beforeFirst(proxied, SNAPSHOT, async () => {
    await fill(cluster, { prefix: '/registry/burst/', keys: 70, valueBytes: 700_000, compressible: true });
    await cluster.etcdctl('del', '--prefix', '/registry/burst/');
    await compactLikeApiServer(cluster);
  });
  const run = await observe('run', env, 5);
  assertUnchanged(run, 'database-damaged');
  assertSteps(run.report, { backup: 'done', defragment: ['refused', 'database-damaged'] });
  assert.deepEqual([run.streams, run.walks[leader.index]], [EACH, 0]);
});

test('a run that measures a damaged follower reports the damage, and defragments nothing', async () => {
  await compactLikeApiServer(cluster);
  await using damage = new AsyncDisposableStack();
  for (const follower of await cluster.followers()) damage.use(await zeroPage(follower, 'lease'));
  const noBackups = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true', CONSISTENCY_CHECK: 'false' };
  const sizes = (await cluster.status()).map(({ dbSize }) => dbSize);
  // Only a result near 0 would reach these thresholds.
  const thresholds = {
    QUOTA_BYTES: String(Math.round(Math.max(...sizes) / 0.9)),
    DEFRAG_MIN_RECLAIM: String(Math.min(...sizes)),
    DEFRAG_MIN_FRAGMENTATION: '1',
  };
  const run = await observe('run', { ...noBackups, ...thresholds }, 5);
  assertUnchanged(run, 'database-damaged');
  assertSteps(run.report, { defragment: ['refused', 'database-damaged'] });
  assert.deepEqual(run.streams, ONE);
});

test('at NOSPACE, HashKV compares the members, and only the backup is transferred', async () => {
  await compactEveryMember(cluster, (await put('/registry/a', 'z')) - 1);
  await setAlarm(cluster, 'NOSPACE');
  const status = await observe('status', {}, 5);
  assert.deepEqual([status.method, status.streams], ['hashkv', NONE]);
  assertSteps(await assertCompared('run', {}, 'hashkv', ONE, EACH), { disarm: 'done' });
});

test('at NOSPACE, a source that differs from the majority is not backed up', async () => {
  await setAlarm(cluster, 'NOSPACE');
  // One of the followers is the preferred source.
  for (const member of await cluster.followers()) {
    await using _ = await changeValue(member);
    const run = await observe('run', DEFRAGMENTS, 5);
    assertUnchanged(run, 'members-differ');
    assert.notEqual(run.report.backup?.member.id, member.id);
  }
});

test('at NOSPACE, a difference is not forgotten if the source fails during the backup', async () => {
  const followers = await cluster.followers();
  for (const [odd = assert.fail(), source = assert.fail()] of [followers, followers.toReversed()]) {
    await setAlarm(cluster, 'NOSPACE');
    await using _ = await changeValue(odd);
    const proxy = proxied.proxy(source.id);
    proxy.before(SNAPSHOT, () => {
      proxy.before('Maintenance/HashKV', () => 'cancel');
      return 'cancel';
    });
    const run = await observe('run', { ...PROXIED, ...DEFRAGMENTS }, 5);
    assertUnchanged(run, 'members-differ');
    assertSteps(run.report, { backup: 'done', prune: 'refused' });
    assert.notEqual(run.report.backup?.member.id, odd.id);
    proxy.reset();
  }
});

test('at NOSPACE, a hash that takes longer than BACKUP_TIMEOUT leaves the backup and the pruning their time', async () => {
  await setAlarm(cluster, 'NOSPACE');
  proxied.proxy((await cluster.leader()).id).before('Maintenance/HashKV', () => sleep(11_000));
  const { report, method } = await observe('run', {
    ...PROXIED,
    BACKUP_TIMEOUT: '10s',
    BACKUP_KEEP_LAST: '1',
  });
  assert.equal(method, 'hashkv');
  assertSteps(report, { backup: 'done', prune: 'done', disarm: 'done' });
});

test('if HashKV fails, snapshots that differ decide', async () => {
  proxied.before('Maintenance/HashKV', () => 'cancel');
  for (const member of await cluster.followers()) {
    await using _ = await changeValue(member);
    const run = await observe('run', { ...PROXIED, ...DEFRAGMENTS }, 5);
    assertUnchanged(run, 'members-differ');
    assert.deepEqual([run.method, run.report.steps.prune.status], ['snapshots', 'refused']);
    assert.notEqual(run.report.backup?.member.id, member.id);
  }
});
