import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Report } from '../../../src/run/report.ts';
import { compactAll, fillAged, GROWING, LARGE, SHRINKING } from '../../support/etcd/aged-data.ts';
import { deleteAll, fillRevisions, fillUntilFull } from '../../support/etcd/fill.ts';
import {
  addFreePages,
  addHistory,
  fillNearly,
  QUOTA,
  SCALED_ETCD,
  SCALED_SETTINGS,
  startNearlyFull,
} from '../../support/etcd/nearly-full.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { runJob } from '../../support/process/run-job.ts';
import { beforeFirst, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const countDefragmented = (report?: Report) =>
  report?.members.filter(({ defragmented }) => defragmented).length;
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

test('if only the compaction makes the size uncertain, a run skips, and the next one shrinks the files', async () => {
  await using full = await startNearlyFull(GROWING, 0.8);
  await addHistory(full.cluster, 0.975);
  const first = await full.run({ COMPACTION_RETENTION: '0' });
  assertSteps(first, { compact: 'done', defragment: ['skipped', 'quota-nearly-full'] });
  assertMentions(first.steps.defragment.reason, 'another run');
  assert.equal(countDefragmented(await full.run({ DEFRAG_MIN_RECLAIM: '64Ki' })), 3);
  assert.ok((await full.readUsage()) < 0.975);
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
