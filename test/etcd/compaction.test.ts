import assert from 'node:assert/strict';
import { after as afterAll, afterEach, before as beforeAll, beforeEach, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  COMPACT_REV_KEY,
  readCompactRevKey,
  readRevision,
  runCompaction,
} from '../support/etcd/compaction.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { fill, fillRevisions } from '../support/etcd/fill.ts';
import { listLoggedMembers, hasMessage } from '../support/run/log-lines.ts';
import { type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { hasHistoryAt } from '../support/etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { MIB } from '../support/util/units.ts';

describe('compaction of one member', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster();
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));

  test('a history within the window has nothing to compact', async () => {
    const empty = assertRunEnded(await runCompaction(proxied, 10_000), 0, 'nothing-needed');
    assertSteps(empty, {
      compact: ['skipped', /nothing to do: revision \d+ is within the 10000 revisions to keep/],
    });
    const vast = assertRunEnded(await runCompaction(proxied, Number.MAX_SAFE_INTEGER), 0, 'nothing-needed');
    assertSteps(vast, { compact: ['skipped', /nothing to do/] });
    assert.equal(proxied.proxies[0]?.calls.includes('KV/Compact'), false);
    assert.ok(await hasHistoryAt(proxied.cluster, 1));
  });

  test('with a window of one or zero revisions, compaction stops at the revision of the backup', async () => {
    for (const retention of [1, 0]) {
      await fillRevisions(proxied.cluster, 10);
      const report = assertRunEnded(await runCompaction(proxied, retention), 0, 'ok');
      const { to = 0 } = report.compaction ?? {};
      assert.ok(to <= (report.backup?.revision ?? 0) - retention);
      assert.ok(to >= (report.backup?.revision ?? 0) - retention - 2, 'the lock itself takes a revision');
    }
  });

  test('compaction is skipped if the history is already compacted beyond the target', async () => {
    await fillRevisions(proxied.cluster, 50);
    const compacted = await readRevision(proxied.cluster);
    await proxied.cluster.etcdctl('compaction', String(compacted));
    const report = assertRunEnded(await runCompaction(proxied, 20), 0, 'nothing-needed');
    assertSteps(report, {
      compact: ['skipped', /nothing new: revision \d+ was already compacted .*starts at \d+/],
    });
    assert.deepEqual([report.compaction?.from, report.compaction?.to], [compacted, compacted]);
  });

  test('compaction does not fail if another client compacts before every read of the run', async () => {
    let times = 0;
    proxied.before('KV/Range', async () => {
      times += 1;
      await fillRevisions(proxied.cluster, 3);
      await proxied.cluster.etcdctl('compaction', String(await readRevision(proxied.cluster)));
    });
    assertRunEnded(await runCompaction(proxied, 5), 0, 'nothing-needed');
    assert.ok(times > 1, 'it came');
  });

  test('compaction does not fail if another client compacts continuously', async () => {
    const racing = new AbortController();
    const race = compactAllTheTime(proxied, racing.signal);
    try {
      for (let round = 0; round < 2; round += 1) {
        const { code, report, stdout } = await runCompaction(proxied, 5);
        assert.equal(code, 0, stdout);
        assert.ok(['ok', 'nothing-needed'].includes(String(report?.outcome)), 'who comes first is chance');
      }
    } finally {
      racing.abort();
    }
    assert.ok((await race) > 10, 'the other one was at work');
    await assertUnlocked(proxied.cluster);
  });

  describe("kube-apiserver's compact_rev_key", () => {
    beforeEach(() => fillRevisions(proxied.cluster, 60));
    afterEach(() => proxied.cluster.etcdctl('del', COMPACT_REV_KEY));

    test('COMPACTION_RETENTION applies if it is wider than the window of compact_rev_key', async () => {
      await proxied.cluster.etcdctl(
        'put',
        COMPACT_REV_KEY,
        String((await readRevision(proxied.cluster)) - 10),
      );
      const report = assertRunEnded(await runCompaction(proxied, 30), 0, 'ok');
      assert.deepEqual(
        [report.compaction?.window, report.compaction?.windowFrom],
        [30, 'COMPACTION_RETENTION'],
      );
    });

    test('compaction is skipped if kube-apiserver has compacted further', async () => {
      const compacted = (await readRevision(proxied.cluster)) - 5;
      await proxied.cluster.etcdctl('compaction', String(compacted));
      await proxied.cluster.etcdctl('put', COMPACT_REV_KEY, String(compacted));
      const before = await readCompactRevKey(proxied.cluster);
      const report = assertRunEnded(await runCompaction(proxied, 20), 0, 'nothing-needed');
      assertSteps(report, { compact: ['skipped', /nothing new/] });
      assert.equal(report.compaction?.to, compacted);
      assert.equal(await readCompactRevKey(proxied.cluster), before);
    });

    for (const garbage of ['not a number', ' ', '-7', '1e3', '99999999999999999999999999']) {
      test(`garbage in compact_rev_key (${JSON.stringify(garbage)}) makes the window unknown: nothing is compacted`, async () => {
        await proxied.cluster.etcdctlWithInput(garbage, 'put', COMPACT_REV_KEY);
        const report = assertRunEnded(await runCompaction(proxied, 8), 5, 'partial');
        assertSteps(report, { backup: 'done', compact: ['refused', /compact_rev_key could not be read/] });
        assert.ok(!proxied.proxies[0]?.calls.includes('KV/Compact'));
      });
    }
  });
});

async function compactAllTheTime({ cluster }: ProxiedCluster, signal: AbortSignal): Promise<number> {
  const member = cluster.member(0);
  let count = 0;
  while (!signal.aborted) {
    await fillRevisions(cluster, 3);
    const { revision } = await member.status();
    await callGateway(member.clientUrl, cluster.access, 'kv/compaction', { body: { revision } });
    count += 1;
    await sleep(20);
  }
  return count;
}

/** Deletes a hundred values every tenth of a second: 60 batches take six seconds. */
const SLOW = ['--compaction-batch-limit=100', '--compaction-sleep-interval=100ms'];
const SLOW_HISTORY = { keys: 10, valueBytes: 2_000, overwrites: 599 };

describe('a member that compacts slowly', () => {
  test('when the compact step is done, every voting member has freed its space, including a slow one', async () => {
    await using proxied = await startProxiedCluster({
      size: 3,
      extraArgs: (index) => (index === 2 ? SLOW : []),
    });
    const { cluster } = proxied;
    // Makes another member the leader, whose response must not count for the slow one.
    await cluster.moveLeaderTo(cluster.member(0));
    await fill(cluster, SLOW_HISTORY);
    const [before] = await cluster.status();
    const result = await runJob(proxied.env({ DEFRAG_ENABLED: 'false' }));
    const after = await cluster.status();
    const report = assertRunEnded(result, 0, 'ok');
    assertSteps(report, { compact: 'done' });
    assert.ok(report.steps.compact.durationMs > 3_000, `it took ${report.steps.compact.durationMs} ms`);
    for (const { dbSizeInUse } of after) assert.ok(dbSizeInUse < (before?.dbSizeInUse ?? 0) / 4, told(after));
    assert.equal(listLoggedMembers(result.lines, 'member compacted').length, 1);
    assert.equal(listLoggedMembers(result.lines, 'member had compacted already').length, 2);
  });

  test('compaction fails after a retry if COMPACTION_TIMEOUT is too short, and succeeds with enough time', async () => {
    await using proxied = await startProxiedCluster({ extraArgs: SLOW });
    const { cluster } = proxied;
    await fill(cluster, SLOW_HISTORY);
    const asksAgain = 'member still compacting after COMPACTION_TIMEOUT, asking again';
    const hasty = await runJob(proxied.env({ COMPACTION_TIMEOUT: '1s' }));
    const failed = assertRunEnded(hasty, 5, 'partial');
    assertSteps(failed, {
      compact: ['failed', /m0 .* did not finish its compaction to \d+ in time: .*raise COMPACTION_TIMEOUT/],
      defragment: ['skipped', /not reached: the run ended at compact/],
    });
    assert.ok(hasty.lines.some(hasMessage(asksAgain)));
    assert.ok(!proxied.proxies[0]?.calls.includes('Maintenance/Defragment'));
    await assertUnlocked(cluster);

    await fill(cluster, SLOW_HISTORY);
    const patient = await runJob(proxied.env({ COMPACTION_TIMEOUT: '5s' }));
    assertSteps(assertRunEnded(patient, 0, 'ok'), { compact: ['done', /compacted to \d+/] });
    assert.ok(patient.lines.some(hasMessage(asksAgain)));
    assert.ok((await cluster.member(0).status()).dbSizeInUse < MIB);
  });
});

const told = (value: unknown): string => JSON.stringify(value);
