import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GROWING } from '../support/etcd/aged-data.ts';
import { ageUntilFull, floodUntilFull, raiseQuota, startNearlyFull } from '../support/etcd/nearly-full.ts';
import { runJson } from '../support/process/run-command.ts';
import { assertMentions } from '../support/util/mentions.ts';

// test/etcd/guard/nospace-growth.long.test.ts has the neighbors of these cases.

test('a run disarms NOSPACE although the defragmentation ends above 90 %, and says what to do', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.78);
  await floodUntilFull(full.cluster);
  const run = await full.observe(t, 'run');
  // Every member has to be defragmented, so nothing is measured.
  assert.partialDeepStrictEqual(run, { code: 0, isFull: false, defragmented: 3, streams: 1 });
  assert.ok(run.usage > 0.9);
  assert.equal(run.warnings.length, 1);
  assertMentions(
    run.warnings[0],
    'NOSPACE',
    'has to shrink by',
    '--quota-backend-bytes',
    'COMPACTION_RETENTION=0',
  );
  await full.cluster.etcdctl('put', 'a', 'b');
});

test('after the quota was raised by an eighth, a run disarms NOSPACE without a defragmentation', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.9);
  await ageUntilFull(full.cluster, GROWING);
  await raiseQuota(full.cluster, 1.125);
  const { steps } = await runJson(['status'], full.env, 5);
  assert.deepEqual([steps.disarm.would, steps.disarm.conditional], ['do', undefined]);
  const run = await full.observe(t, 'run');
  assert.partialDeepStrictEqual(run, { code: 0, isFull: false, defragmented: 0 });
  assert.equal(run.warnings.length, 1);
  assertMentions(run.warnings[0], 'etcdctl defrag');
  await full.cluster.etcdctl('put', 'a', 'b');
});
