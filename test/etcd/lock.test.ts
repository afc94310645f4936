import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { captureState } from '../support/etcd/cluster-state.ts';
import { fill } from '../support/etcd/fill.ts';
import { hasMessage, isWaitingForLock } from '../support/run/log-lines.ts';
import {
  holdCalls,
  type ProxiedCluster,
  startProxiedCluster,
  beforeFirst,
  countCalls,
} from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { type Job, runJob, startJob } from '../support/process/run-job.ts';
import { assertUnlocked, LOCK_KEY, readLockLease, putLock } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import type { Cluster } from '../support/etcd/cluster.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { startWebhook } from '../support/run/webhook.ts';

const HISTORY = { keys: 20, valueBytes: 16_384, overwrites: 5 };

async function startFilled(options: ClusterOptions = {}): Promise<ProxiedCluster> {
  const proxied = await startProxiedCluster(options);
  await fill(proxied.cluster, HISTORY);
  return proxied;
}

const revokeLock = async (cluster: Cluster) =>
  cluster.etcdctl('lease', 'revoke', BigInt((await readLockLease(cluster)) ?? 0).toString(16));

describe('the lock', { concurrency: 3 }, () => {
  test('a second run waits until the first one is done and then does its work', async () => {
    await using proxied = await startFilled();
    const { cluster, store } = proxied;
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    // No defragmentation: the lease is renewed before one, which would show that the holder is alive.
    await using first = await startJob(proxied.env({ LOCK_TTL: '60s', DEFRAG_ENABLED: 'false' }));
    await hold.reached();
    await using second = await startJob(proxied.env({ LOCK_TTL: '60s' }));
    const waiting = await second.waitForLine(isWaitingForLock);
    assert.match(String(waiting.holder), /"holder":".+\/\d+"/, 'a person is told who holds it');
    hold.release();
    const [one, two] = await Promise.all([first.finished, second.finished]);
    assertRunEnded(one, 0, 'ok');
    assertRunEnded(two, 0, 'ok');
    const secondStart = await second.waitForLine((line) => line.step === 'lock');
    assert.ok(String(secondStart.time) > String(lastWorkOf(one.lines)), 'they overlapped');
    assert.equal((await listFiles(store)).length, 4);
    await assertUnlocked(cluster);
  });

  test('a lock key without a lease never expires: exit code 6 immediately, saying what to do', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    await cluster.etcdctl('put', LOCK_KEY, 'a person');
    const before = await captureState(cluster);
    const report = assertRunEnded(await runJob(proxied.env()), 6, 'busy', 'lock-stuck');
    assertMentions(report.error, 'a person');
    assert.equal((await captureState(cluster)).revision, before.revision);
    assert.match(await cluster.etcdctl('get', LOCK_KEY), /a person/);
  });

  test('a stuck lock reaches the chat, and the guard acts only after its key is deleted', async () => {
    await using proxied = await startFilled();
    await using chat = await startWebhook();
    const { cluster } = proxied;
    await cluster.etcdctl('put', LOCK_KEY, 'a mirrored run');
    await setAlarm(cluster, 'NOSPACE');
    assertRunEnded(await runJob(proxied.env(chat.env)), 6, 'busy', 'lock-stuck');
    const sent = chat.take().map(({ report }) => report?.errorCode);
    assert.deepEqual(sent, ['lock-stuck']);

    const guard = () => runJob(proxied.env(), { args: ['guard'] });
    assert.partialDeepStrictEqual(await guard(), { code: 0, report: undefined });
    await cluster.etcdctl('del', LOCK_KEY);
    assertSteps(assertRunEnded(await guard(), 0, 'ok'), { backup: 'done', disarm: 'done' });
  });

  for (const [how, lose] of Object.entries({
    deleted: (cluster: Cluster) => cluster.etcdctl('del', LOCK_KEY),
    'gone with its lease': revokeLock,
  })) {
    test(`a lock that is ${how} during the run is taken again if it is free, with a warning`, async () => {
      await using proxied = await startFilled();
      beforeFirst(proxied, 'Maintenance/Snapshot', () => lose(proxied.cluster));
      const result = await runJob(proxied.env());
      assertSteps(assertRunEnded(result, 0, 'ok'), { compact: 'done' });
      assert.equal(result.lines.find(hasMessage('lock was gone and free, taking it again'))?.level, 'warn');
      assert.equal(await readLockLease(proxied.cluster), undefined);
    });
  }

  test('no defragmentation starts if the lock has just expired and another run has taken it', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    // The first renewal of a ten-minute lease is the one before the defragmentation.
    beforeFirst(proxied, 'Lease/LeaseKeepAlive', async () => {
      await revokeLock(cluster);
      await putLock(cluster, 'the other', 600);
    });
    const report = assertRunEnded(await runJob(proxied.env({ LOCK_TTL: '10m' })), 5, 'partial');
    assertSteps(report, { defragment: ['refused', 'lock-held'] });
    assert.equal(countCalls(proxied, 'Maintenance/Defragment'), 0);
  });

  test('the interval of the renewals starts again before a defragmentation', async () => {
    await using proxied = await startFilled();
    const counts: number[] = [];
    // Each delay is half of the interval, so a renewal would be due during the second one.
    beforeFirst(proxied, 'Maintenance/Snapshot', () => sleep(5000));
    beforeFirst(proxied, 'Maintenance/Defragment', async () => {
      counts.push(countCalls(proxied, 'Lease/LeaseKeepAlive'));
      await sleep(5000);
      counts.push(countCalls(proxied, 'Lease/LeaseKeepAlive'));
    });
    assertSteps(assertRunEnded(await runJob(proxied.env({ LOCK_TTL: '30s' })), 0, 'ok'), {
      defragment: 'done',
    });
    assert.equal(counts[1], counts[0]);
  });

  test('the defragmentation of a single member completes even if it takes longer than the lease of the lock', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    proxied.before('Maintenance/Defragment', async () => {
      const stream = await stallSnapshot(cluster.member(0)); // a real defragmentation now lasts until the stream ends
      setTimeout(() => stream[Symbol.dispose](), 7_000);
    });
    const report = assertRunEnded(await runJob(proxied.env({ LOCK_TTL: '2s' })), 0, 'ok');
    const { defragmented, unavailableSeconds = 0 } = getMember(report, 'm0');
    assert.ok(defragmented && unavailableSeconds >= 6, `${unavailableSeconds} s`);
    await assertUnlocked(cluster);
  });

  test('the lock is released after a backup that failed and after a refused step', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    proxied.before('Maintenance/Snapshot', () => ({ code: 14, message: 'a fault' }));
    const failed = assertRunEnded(await runJob(proxied.env()), 4, 'failed');
    assertMentions(failed.steps.backup.reason, 'a fault');
    await assertUnlocked(cluster);
    assert.deepEqual(await listFiles(proxied.store), []);

    proxied.before('Maintenance/Snapshot', () => {});
    proxied.before('KV/Compact', () => ({ code: 13, message: 'another fault' }));
    const refused = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(refused, { compact: 'failed' });
    await assertUnlocked(cluster);
  });
});

describe('the lock of three members', { concurrency: 2 }, () => {
  test("the lock's lease survives the defragmentation of the leader, and renewals go through the other members", async () => {
    await using proxied = await startFilled({ size: 3 });
    const { cluster } = proxied;
    const leader = await cluster.leader();
    let stream: Disposable | undefined;
    proxied.before('Maintenance/Defragment', async (name) => {
      if (name === leader.name) stream = await stallSnapshot(leader);
    });
    await using job = await startJob(proxied.env({ LOCK_TTL: '4s', DEFRAG_MOVE_LEADER: 'false' }));
    await job.waitForLine((line) => line.msg === 'member defragmenting' && line.member === leader.name);
    const [follower] = cluster.members.filter((member) => member !== leader);
    const keyAt = () => follower?.etcdctl('get', LOCK_KEY, '-w', 'fields');
    const before = await keyAt();
    assert.match(before ?? '', /"Lease" : \d+/);
    await sleep(8_000); // twice the lease
    assert.equal(fieldsOf(await keyAt()), fieldsOf(before), 'the same key on the same lease');
    stream?.[Symbol.dispose]();
    const result = await job.finished;
    const report = assertRunEnded(result, 0, 'ok');
    assert.ok((getMember(report, leader.name).unavailableSeconds ?? 0) >= 7);
    assert.equal(result.lines.find(hasMessage('lock was gone and free, taking it again')), undefined);
    assert.equal(await cluster.leader(), leader, 'a defragmentation is no reason for an election');
    await assertUnlocked(cluster);
  });

  test("an election during the wait for a dead run's lock is not mistaken for a renewal", async () => {
    await using proxied = await startFilled({ size: 3 });
    const { cluster } = proxied;
    await putLock(cluster, 'the dead one', 12);
    await using job = await startJob(proxied.env({ LOCK_TTL: '12s' }));
    await job.waitForLine(isWaitingForLock);
    await sleep(2_500); // so that the lease, which the new leader resets, is longer than what was left of it
    const [heir] = await cluster.followers();
    assert.ok(heir);
    await cluster.moveLeaderTo(heir);
    const report = assertRunEnded(await job.finished, 0, 'ok');
    assert.ok(report.steps.lock.durationMs > 13_000, 'the run waited for the lease that the election reset');
    await assertUnlocked(cluster);
  });
});

/** When the run last did something to the cluster; the lock is released after it and before the report. */
const lastWorkOf = (lines: Job['lines']): unknown =>
  lines.findLast(({ step: name }) => name !== undefined)?.time;

/** A key's value and lease, without the header that changes with every response. */
const fieldsOf = (text = ''): string =>
  text
    .split('\n')
    .filter((line) => /^"(CreateRevision|Value|Lease)"/.test(line))
    .join('\n');
