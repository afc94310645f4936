import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compactAll, fillAged, GROWING, LARGE, SHRINKING } from '../../support/etcd/aged-data.ts';
import {
  COMPACT_REV_KEY,
  compactEveryMember,
  compactLikeApiServer,
  readRevision,
} from '../../support/etcd/compaction.ts';
import {
  commitPuts,
  connectToLeader,
  deleteAll,
  fill,
  fillRevisions,
  fillUntilFull,
} from '../../support/etcd/fill.ts';
import {
  addFreePages,
  addHistory,
  countDefragmented,
  fillNearly,
  QUOTA,
  SCALED_ETCD,
  SCALED_SETTINGS,
  startNearlyFull,
} from '../../support/etcd/nearly-full.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { shiftClock } from '../../support/process/fake-clock.ts';
import { runJob } from '../../support/process/run-job.ts';
import { beforeFirst, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const ALWAYS = { DEFRAG_MIN_FRAGMENTATION: '0', DEFRAG_MIN_DB_SIZE: '0' };

test('the guard does not grow a file at 82 % of its quota, and starts only one run', async () => {
  await using full = await startNearlyFull(GROWING, 0.78, 0.82);
  const { report } = await full.check();
  assert.deepEqual([countDefragmented(report), report?.warningCodes], [0, ['quota-nearly-full']]);
  assert.equal((await full.check()).report, undefined);
  assert.ok((await full.readUsage()) < 0.84);

  // The backups now come from members that a defragmentation has grown, and the leader has the largest file.
  for (const follower of await full.cluster.followers()) await follower.etcdctl('defrag');
  await addFreePages(full.cluster, 0.92);
  await full.run({ DEFRAG_MIN_RECLAIM: '1Gi' });
  await full.check();
  assert.equal((await full.check()).report, undefined);
});

for (const [name, sizes, inUse, after] of [
  ['large values', LARGE, 0.86, 0.9],
  ['small values', SHRINKING, 0.88, 0.75],
  ['objects of 2 to 3 kB', GROWING, 0.6, 0.75],
] as const)
  test(`a file at 95 % shrinks if ${inUse * 100} % of the quota are ${name}`, async () => {
    await using full = await startNearlyFull(sizes, inUse, 0.95);
    assert.equal(countDefragmented(await full.run()), 3);
    assert.ok((await full.readUsage()) < after);
    assert.equal(countDefragmented(await full.run()), 0);
  });

for (const kind of ['history', 'free pages', 'deleted objects'])
  test(`beside objects that a defragmentation grows, the guard frees three floods of ${kind}`, async () => {
    await using full = await startNearlyFull(GROWING, 0.6);
    const { cluster } = full;
    await full.run();
    for (let flood = 0; flood < 3; flood += 1) {
      if (kind === 'history') {
        await addHistory(cluster, 0.84);
        await fillRevisions(cluster, 1100, { keys: 1 }); // moves the flood out of the shortened window
      } else if (kind === 'free pages') await addFreePages(cluster, 0.85);
      else {
        // The last backup has a flood that a defragmentation would have grown too.
        await fillAged(cluster, { sizes: GROWING, inUse: 0.85 * QUOTA, prefix: '/registry/events/' });
        await runJob(full.env, { args: ['backup'] });
        await deleteAll(cluster, '/registry/events/');
        await compactAll(cluster);
      }
      const { report, stdout } = await full.check();
      assert.equal(countDefragmented(report), 3, `flood ${flood}: ${stdout}`);
      assert.ok((await full.readUsage()) < 0.78);
    }
  });

/** Starts a Kubernetes etcd at 92 %, whose small objects in the namespace `tmp` are scattered between others. */
async function startWithScatteredObjects(inUse = 0.86) {
  const full = await startNearlyFull(GROWING, 0.5);
  const { cluster } = full;
  const leader = await cluster.leader();
  using connection = await connectToLeader(cluster);
  for (let count = 0; (await leader.status()).dbSizeInUse < inUse * QUOTA; await waitForStableSize(cluster))
    for (let batch = 0; batch < 6; batch += 1) {
      const keys = Array.from(
        { length: 120 },
        (_, at) => `/registry/secrets/${(at % 5) % 2 ? 'tmp' : 'keep'}/${count++}`,
      );
      await commitPuts(
        connection,
        keys.map((key) => [key, Buffer.alloc(400)]),
      );
    }
  await addFreePages(cluster, 0.92);
  await compactLikeApiServer(cluster);
  return full;
}

test('the guard shrinks the files after scattered deletions, although they leave the size in use as it was', async () => {
  await using full = await startWithScatteredObjects();
  assert.equal(countDefragmented(await full.run()), 0);
  assert.equal((await full.check()).report, undefined);
  await deleteAll(full.cluster, '/registry/secrets/tmp/');
  await compactLikeApiServer(full.cluster);
  assert.equal(countDefragmented((await full.check()).report), 3);
  assert.ok((await full.readUsage()) < 0.85);
});

test('if the last backup still had the deleted objects, the guard shrinks the files after their compaction', async () => {
  await using full = await startWithScatteredObjects();
  await deleteAll(full.cluster, '/registry/secrets/tmp/');
  assert.equal(countDefragmented(await full.run()), 0);
  assert.equal((await full.check()).report, undefined);
  await compactLikeApiServer(full.cluster);
  assert.equal(countDefragmented((await full.check()).report), 3);
});

test("kube-apiserver's usual compactions start no run for the free pages that stay, but growing data does", async () => {
  await using full = await startNearlyFull(GROWING, 0.86, 0.93);
  const { cluster } = full;
  await compactLikeApiServer(cluster);
  await fillRevisions(cluster, 400, { keys: 10 });
  await full.run();
  for (let interval = 0; interval < 3; interval += 1) {
    await compactLikeApiServer(cluster);
    await fillRevisions(cluster, 200, { keys: 10 });
    assert.equal((await full.check()).report, undefined);
  }
  await fill(cluster, { prefix: '/registry/pods/', keys: 30, valueBytes: 30_000 });
  await compactAll(cluster);
  assert.equal(countDefragmented((await full.check()).report), 0);
  assert.equal((await full.check()).report, undefined);
});

for (const inUse of [0.82, 0.88])
  test(`a run that compacts scattered deletions shrinks files with ${inUse * 100} % in use, although its backup predicts growth`, async () => {
    await using full = await startWithScatteredObjects(inUse);
    await full.cluster.etcdctl('del', COMPACT_REV_KEY);
    await deleteAll(full.cluster, '/registry/secrets/tmp/');
    assert.equal(countDefragmented(await full.run({ COMPACTION_RETENTION: '0' })), 3);
    assert.ok((await full.readUsage()) < 0.88);
  });

test('a run that compacts whole pages of history still does not grow the files', async () => {
  await using full = await startNearlyFull(GROWING, 0.78);
  await addHistory(full.cluster, 0.83);
  const report = await full.run({ COMPACTION_RETENTION: '0' });
  assertSteps(report, { compact: 'done', defragment: ['skipped', 'quota-nearly-full'] });
});

test('without kube-apiserver, the advice to delete objects and remove the history shrinks the files', async () => {
  await using full = await startNearlyFull(GROWING, 0.86, 0.9);
  assertMentions((await full.run()).steps.defragment.reason, 'COMPACTION_RETENTION=0');
  await deleteAll(full.cluster, '/registry/configmaps/0/');
  assert.equal(countDefragmented(await full.run({ COMPACTION_RETENTION: '0' })), 3);
  assert.ok((await full.readUsage()) < 0.75);
});

test('the compaction of a few transactions with many keys starts no run for the free pages that stay', async () => {
  await using full = await startNearlyFull(GROWING, 0.76, 0.82);
  for (let check = 0; check < 4; check += 1) {
    await compactEveryMember(full.cluster, await readRevision(full.cluster));
    await fill(full.cluster, { prefix: '/app/state/', keys: 100, valueBytes: 50, overwrites: 2 });
    assert.equal((await full.check()).report !== undefined, check === 0);
  }
});

test("after a rescue's defragmentation, the guard no longer uses the prediction of its backup", async () => {
  await using full = await startNearlyFull(GROWING, 0.72);
  await addHistory(full.cluster, 0.95);
  // The limit makes the run record the pauses of so small a database.
  assert.equal(countDefragmented(await full.run({ COMPACTION_RETENTION: '0', DEFRAG_MAX_PAUSE: '1ms' })), 3);
  await addFreePages(full.cluster, 0.92);
  await compactLikeApiServer(full.cluster);
  // On the same day, the 24-hour rule would need a larger gain.
  assert.equal(countDefragmented((await full.check(await shiftClock(1))).report), 3);
});

test('thresholds of 0 defragment every time far below the quota, and the summary names a file that grew', async () => {
  await using full = await startNearlyFull(GROWING, 0.4);
  const grown = await full.run(ALWAYS);
  assert.deepEqual([countDefragmented(grown), grown.reclaimedBytes, grown.warningCodes], [3, 0, []]);
  assert.match(grown.summary, /grew/);
  const again = await full.run({ DEFRAG_QUOTA_USAGE: '0', DEFRAG_MIN_RECLAIM: '0' });
  assert.equal(countDefragmented(again), 3);
  assert.doesNotMatch(again.summary, /grew/);
});

test('a run ends NOSPACE although its backup predicts a file above the quota', async () => {
  await using full = await startNearlyFull(GROWING, 0.6);
  await fillUntilFull(full.cluster, { keys: 1, valueBytes: 100_000, overwrites: 20 });
  assertSteps(await full.run(), { defragment: 'done', disarm: 'done' });
  await full.cluster.etcdctl('put', 'a', 'b');
});

test('a run shrinks files whose history made its backup predict more than the quota', async () => {
  await using full = await startNearlyFull(GROWING, 0.8);
  await addHistory(full.cluster, 0.975);
  assert.equal(countDefragmented(await full.run({ COMPACTION_RETENTION: '0' })), 3);
  assert.ok((await full.readUsage()) < 0.96);
});

for (const [inUse, defragmented] of [
  [0.6, 3],
  [0.87, 0],
] as const)
  test(`a compaction between the status and the snapshot does not change the decision at ${inUse * 100} % in use`, async () => {
    await using proxied = await startProxiedCluster(SCALED_ETCD);
    const { cluster, store } = proxied;
    await fillNearly(cluster, GROWING, inUse);
    await addHistory(cluster, 0.96);
    beforeFirst(proxied, 'Maintenance/Snapshot', () => compactAll(cluster));
    const env = { ...cluster.env, ...SCALED_SETTINGS, BACKUP_STORE: store, CONSISTENCY_CHECK: 'false' };
    const report = assertRunEnded(await runJob(env), 0, defragmented > 0 ? 'ok' : 'nothing-needed');
    assert.equal(countDefragmented(report), defragmented);
    assert.ok((await waitForStableSize(cluster)) < 0.98 * QUOTA);
  });
