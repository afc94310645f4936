import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { fill } from '../support/etcd/fill.ts';
import { listLoggedMembers } from '../support/run/log-lines.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';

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
    assertSteps(tooLittle, { defragment: ['skipped', /no member reaches a threshold/] });
    const { reason } = getMember(tooLittle, 'm0');
    assert.match(reason, /% fragmented \(threshold 100 %, DEFRAG_MIN_FRAGMENTATION\)/);
    assert.ok(!proxied.proxy(cluster.member(0).id).calls.includes('Maintenance/Defragment'));

    const report = assertRunEnded(
      await runJob(proxied.env({ ...quiet, QUOTA_BYTES: String(dbSize), DEFRAG_QUOTA_USAGE: '0.9' })),
      0,
      'ok',
    );
    assertSteps(report, { defragment: ['done', /1 of 1 members defragmented/] });
    const { before, after, defragmented } = getMember(report, 'm0');
    assert.ok(defragmented);
    assert.ok((before?.dbSize ?? 0) >= dbSize && (after?.dbSize ?? dbSize) < dbSize / 2);
    assert.equal(report.reclaimedBytes, (before?.dbSize ?? 0) - (after?.dbSize ?? 0));
    await assertUnlocked(cluster);
  });

  test('the wait for health sends only Status requests, because each alarm list goes through the Raft log', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, HISTORY);
    const { calls } = proxied.proxy(cluster.member(0).id);
    const listed = async (wait: string): Promise<number> => {
      const before = calls.length;
      assertRunEnded(
        await runJob(proxied.env({ DEFRAG_MIN_FRAGMENTATION: '0', DEFRAG_WAIT: wait })),
        0,
        'ok',
      );
      return calls.slice(before).filter((call) => call === 'Maintenance/Alarm').length;
    };
    const [short, long] = [await listed('0s'), await listed('3s')];
    assert.ok(short > 0);
    assert.equal(long, short);
  });

  test('a single member is not defragmented with DEFRAG_SINGLE_MEMBER=false, and an unlimited quota triggers nothing', async () => {
    await using proxied = await startProxiedCluster({ extraArgs: ['--quota-backend-bytes=-1'] });
    const { cluster } = proxied;
    await fill(cluster, HISTORY);
    const before = await captureState(cluster);
    const left = assertRunEnded(
      await runJob(proxied.env({ DEFRAG_SINGLE_MEMBER: 'false', COMPACTION_ENABLED: 'false' })),
      0,
      'nothing-needed',
    );
    assertSteps(left, { defragment: ['skipped', /DEFRAG_SINGLE_MEMBER is false/] });
    await assertUntouched(cluster, before, { locked: true });

    const unlimited = assertRunEnded(
      await runJob(proxied.env({ DEFRAG_MIN_FRAGMENTATION: '1', DEFRAG_QUOTA_USAGE: '0' })),
      0,
      'ok',
    );
    assertSteps(unlimited, { defragment: 'skipped' });
    assert.ok(!proxied.proxy(cluster.member(0).id).calls.includes('Maintenance/Defragment'));
  });

  test('a learner is not defragmented, but the voting member of its cluster is', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, HISTORY);
    const learner = await cluster.addMember({ learner: true });
    const report = assertRunEnded(await runJob(proxied.env()), 0, 'ok');
    assert.ok(getMember(report, 'm0').defragmented);
    const left = getMember(report, learner.name);
    assert.deepEqual([left.role, left.defragmented], ['learner', false]);
    assert.match(left.reason, /it is a learner/);
    assert.ok(!proxied.proxy(learner.id).calls.includes('Maintenance/Defragment'));
  });

  test('defragmentation waits while the member streams a snapshot, and continues when the stream ends', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, HISTORY);
    using stream = await stallSnapshot(cluster.member(0));
    await using job = await startJob(proxied.env());
    await job.waitForLine((line) => line.step === 'compact' && line.msg === 'step done');
    await sleep(4_000);
    assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), []);
    stream[Symbol.dispose]();
    const report = assertRunEnded(await job.finished, 0, 'ok');
    assert.ok(getMember(report, 'm0').defragmented);
    assert.ok(
      (getMember(report, 'm0').unavailableSeconds ?? 99) < 4,
      'the wait is no time without an answer',
    );
  });

  test('a snapshot stream that stays open keeps the member from being defragmented', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, HISTORY);
    using _stream = await stallSnapshot(cluster.member(0));
    const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(report, {
      defragment: ['refused', /m0 .*reading a snapshot from it for 30 s.*No other member was defragmented/],
      compact: 'done',
    });
    assert.equal(getMember(report, 'm0').defragmented, false);
    assert.ok(!proxied.proxy(cluster.member(0).id).calls.includes('Maintenance/Defragment'));
    await assertUnlocked(cluster);
  });
});
