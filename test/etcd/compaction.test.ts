import assert from 'node:assert/strict';
import { after as afterAll, afterEach, before as beforeAll, beforeEach, describe, test } from 'node:test';
import { COMPACT_REV_KEY, readRevision, runCompaction } from '../support/etcd/compaction.ts';
import { fill, fillRevisions } from '../support/etcd/fill.ts';
import { listLoggedMembers, hasMessage } from '../support/run/log-lines.ts';
import { type ProxiedCluster, startProxiedCluster, countCalls } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';

/** A Range of the first key as of revision 1, by which the run finds out whether the history begins there. */
const FIRST_REVISION = Buffer.from([0x0a, 1, 0, 0x18, 1, 0x20, 1]);

describe('compaction of one member', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster();
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  beforeEach(() => fillRevisions(proxied.cluster, 60));
  afterEach(async () => {
    proxied.proxies.forEach((proxy) => proxy.reset());
    await proxied.cluster.etcdctl('del', COMPACT_REV_KEY);
  });

  const putKey = (value: number | string) => proxied.cluster.etcdctl('put', COMPACT_REV_KEY, String(value));
  const refuseRange = (part: Buffer | string) =>
    proxied.before('KV/Range', (_, request) =>
      request.includes(part) ? { code: 13, message: 'not now' } : undefined,
    );

  test('a history within the window has nothing to compact', async () => {
    const report = assertRunEnded(await runCompaction(proxied, Number.MAX_SAFE_INTEGER), 0, 'nothing-needed');
    assertSteps(report, { compact: ['skipped', 'step-not-needed'] });
    assert.equal(countCalls(proxied, 'KV/Compact'), 0);
  });

  test('if compact_rev_key is readable but the compact revision is not, the window of kube-apiserver still applies', async () => {
    await putKey((await readRevision(proxied.cluster)) + 1 - 25);
    refuseRange(FIRST_REVISION);
    const report = assertRunEnded(await runCompaction(proxied, 3), 0, 'ok');
    assert.partialDeepStrictEqual(report.compaction, { window: 25, windowFrom: 'kube-apiserver' });
    assert.ok(report.warningCodes.includes('etcd-request-failed'));
  });

  for (const [what, spoil] of Object.entries({
    'cannot be read': () => refuseRange(COMPACT_REV_KEY),
    'holds a future revision': () => putKey(4_000_000_000),
    'is empty': () => putKey(''),
  })) {
    test(`if compact_rev_key ${what}, nothing is compacted, exit 5`, async () => {
      await spoil();
      const report = assertRunEnded(await runCompaction(proxied, 3), 5, 'partial');
      assertSteps(report, { backup: 'done', compact: ['refused', 'compact-key-unreadable'] });
      assert.deepEqual([report.problems, countCalls(proxied, 'KV/Compact')], [[], 0]);
    });
  }

  test('compaction is skipped if kube-apiserver has compacted further', async () => {
    const compacted = (await readRevision(proxied.cluster)) - 5;
    await proxied.cluster.etcdctl('compaction', String(compacted));
    await putKey(compacted);
    const report = assertRunEnded(await runCompaction(proxied, 20), 0, 'nothing-needed');
    assertSteps(report, { compact: ['skipped', 'step-not-needed'] });
    assert.deepEqual([report.compaction?.from, report.compaction?.to], [compacted, compacted]);
  });

  test('compaction does not fail if another client compacts before every read of the run', async () => {
    proxied.before('KV/Range', async () => {
      await fillRevisions(proxied.cluster, 3);
      await proxied.cluster.etcdctl('compaction', String(await readRevision(proxied.cluster)));
    });
    assertRunEnded(await runCompaction(proxied, 5), 0, 'nothing-needed');
    assert.ok(countCalls(proxied, 'KV/Range') > 1);
  });

  test('a compaction request that times out once is sent again', async () => {
    proxied.before('KV/Compact', () =>
      countCalls(proxied, 'KV/Compact') === 1 ? { code: 4, message: 'context deadline exceeded' } : undefined,
    );
    const result = await runCompaction(proxied, 1);
    assertSteps(assertRunEnded(result, 0, 'ok'), { compact: 'done' });
    assert.ok(result.lines.some(isStillCompacting));
  });
});

const isStillCompacting = hasMessage('member still compacting after COMPACTION_TIMEOUT, asking again');

/** Deletes a hundred values every tenth of a second: 40 batches take four seconds. */
const SLOW = ['--compaction-batch-limit=100', '--compaction-sleep-interval=100ms'];
const SLOW_HISTORY = { keys: 100, valueBytes: 500, overwrites: 39 };

test('when the compact step is done, every voting member has freed its space, including a slow one', async () => {
  await using proxied = await startProxiedCluster({
    size: 3,
    extraArgs: (index) => (index === 2 ? SLOW : []),
  });
  const { cluster } = proxied;
  // Makes another member the leader, whose response must not count for the slow one.
  await cluster.moveLeaderTo(cluster.member(0));
  await fill(cluster, SLOW_HISTORY);
  const before = await waitForStableSize(cluster);
  const result = await runJob(proxied.env({ DEFRAG_ENABLED: 'false' }));
  for (const { dbSizeInUse } of await cluster.status()) assert.ok(dbSizeInUse < before / 4, `${dbSizeInUse}`);
  assert.ok(assertRunEnded(result, 0, 'ok').steps.compact.durationMs > 2_000);
  assert.equal(listLoggedMembers(result.lines, 'member compacted').length, 1);
  assert.equal(listLoggedMembers(result.lines, 'member had compacted already').length, 2);
});

test('compaction fails after a retry if COMPACTION_TIMEOUT is too short', async () => {
  await using proxied = await startProxiedCluster({ extraArgs: [...SLOW, '--compaction-sleep-interval=1s'] });
  await fill(proxied.cluster, SLOW_HISTORY);
  const result = await runJob(proxied.env({ COMPACTION_TIMEOUT: '1s' }));
  assertSteps(assertRunEnded(result, 5, 'partial'), {
    compact: ['failed', 'member-slow'],
    defragment: ['skipped', 'step-not-reached'],
  });
  assert.ok(result.lines.some(isStillCompacting));
  await assertUnlocked(proxied.cluster);
});
