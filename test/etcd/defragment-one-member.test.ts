import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fill } from '../support/etcd/fill.ts';
import { listLoggedMembers } from '../support/run/log-lines.ts';
import { startProxiedCluster, countCalls } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** Nine tenths of this data is history that a compaction frees. It exceeds the HTTP/2 flow control window. */
const HISTORY = { keys: 20, valueBytes: 16_384, overwrites: 15 };

describe('a cluster of one member', { concurrency: 3 }, () => {
  test('the policy decides whether a member is worth defragmenting, and names the threshold', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, HISTORY);
    await cluster.etcdctl('compaction', String((await cluster.member(0).status()).revision));
    const quiet = { COMPACTION_ENABLED: 'false', DEFRAG_MIN_FRAGMENTATION: '1', DEFRAG_MIN_RECLAIM: '0' };
    const { dbSize } = await cluster.member(0).status();

    const tooLittle = assertRunEnded(await runJob(proxied.env(quiet)), 0, 'nothing-needed');
    assertSteps(tooLittle, { defragment: ['skipped', 'step-not-needed'] });
    assertMentions(getMember(tooLittle, 'm0').reason, 'DEFRAG_MIN_FRAGMENTATION');
    assert.equal(countCalls(proxied, 'Maintenance/Defragment'), 0);

    const report = assertRunEnded(
      await runJob(proxied.env({ ...quiet, QUOTA_BYTES: String(dbSize), DEFRAG_QUOTA_USAGE: '0.9' })),
      0,
      'ok',
    );
    const { before, after, defragmented } = getMember(report, 'm0');
    assert.ok(defragmented);
    assert.ok((before?.dbSize ?? 0) >= dbSize && (after?.dbSize ?? dbSize) < dbSize / 2);
    assert.equal(report.reclaimedBytes, (before?.dbSize ?? 0) - (after?.dbSize ?? 0));
    await assertUnlocked(cluster);
  });

  test('the wait for health sends only Status requests, because each alarm list goes through the Raft log', async () => {
    await using proxied = await startProxiedCluster();
    const countAlarmCalls = async (DEFRAG_WAIT: string): Promise<number> => {
      proxied.proxies[0]?.reset();
      assertRunEnded(await runJob(proxied.env({ DEFRAG_WAIT })), 0, 'ok');
      return countCalls(proxied, 'Maintenance/Alarm');
    };
    await fill(proxied.cluster, HISTORY);
    const [short, long] = [await countAlarmCalls('0s'), await countAlarmCalls('1s')];
    assert.ok(short > 0);
    assert.equal(long, short);
  });

  test('defragmentation waits while the member streams a snapshot, and continues when the stream ends', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, HISTORY);
    using stream = await stallSnapshot(cluster.member(0));
    await using job = await startJob(proxied.env());
    await job.waitForLine((line) => line.step === 'compact' && line.msg === 'step done');
    await sleep(2_000);
    assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), []);
    stream[Symbol.dispose]();
    const report = assertRunEnded(await job.finished, 0, 'ok');
    const { defragmented, unavailableSeconds = Number.NaN } = getMember(report, 'm0');
    assert.ok(defragmented);
    assert.ok(
      report.steps.defragment.durationMs / 1000 - unavailableSeconds > 1.5,
      'the wait is no downtime',
    );
  });

  test('a snapshot stream that stays open keeps the member from being defragmented', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, HISTORY);
    using _stream = await stallSnapshot(cluster.member(0));
    const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(report, { compact: 'done', defragment: ['refused', 'member-busy'] });
    assert.equal(countCalls(proxied, 'Maintenance/Defragment'), 0);
    await assertUnlocked(cluster);
  });
});
