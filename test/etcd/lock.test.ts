import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { captureState } from '../support/etcd/cluster-state.ts';
import { fill } from '../support/etcd/fill.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { holdCalls, type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { type Job, runJob, startJob } from '../support/process/run-job.ts';
import { assertUnlocked, LOCK_KEY, readLockLease } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { listFiles } from '../support/backups/stored-backup.ts';

const HISTORY = { keys: 20, valueBytes: 16_384, overwrites: 5 };

async function startFilled(options: ClusterOptions = {}): Promise<ProxiedCluster> {
  const proxied = await startProxiedCluster(options);
  await fill(proxied.cluster, HISTORY);
  return proxied;
}

describe('the lock', { concurrency: 3 }, () => {
  test('a second run waits until the first one is done and then does its work', async () => {
    await using proxied = await startFilled();
    const { cluster, store } = proxied;
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    // No defragmentation: the lease is renewed before one, which would show that the holder is alive.
    await using first = await startJob(proxied.env({ LOCK_TTL: '60s', DEFRAG_ENABLED: 'false' }));
    await hold.reached();
    await using second = await startJob(proxied.env({ LOCK_TTL: '60s' }));
    const waiting = await second.waitForLine(
      hasMessage('lock is held, waiting for it to expire or be renewed'),
    );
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

  test('a run that is retried five seconds after SIGKILL also waits for the lease to expire', async () => {
    await using proxied = await startFilled();
    const { cluster, store } = proxied;
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    await using dead = await startJob(proxied.env({ LOCK_TTL: '20s' }));
    await hold.reached();
    dead.kill('SIGKILL');
    assert.equal((await dead.finished).signal, 'SIGKILL');
    hold.release();
    await sleep(5_000);
    assert.ok(await readLockLease(cluster), 'the dead run still holds the lock');
    const result = await runJob(proxied.env({ LOCK_TTL: '20s' }));
    const report = assertRunEnded(result, 0, 'ok');
    assert.ok(result.lines.some(hasMessage('lock is held, waiting for it to expire or be renewed')));
    assertSteps(report, { lock: 'done', compact: 'done', defragment: 'done' });
    assert.equal((await listFiles(store)).length, 2);
    await assertUnlocked(cluster);
  });

  test("a crashed run's lock is not taken if its lease is longer than the wait that LOCK_TTL allows", async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    const lease = await grant(proxied, 600);
    await cluster.etcdctl('put', LOCK_KEY, 'someone', `--lease=${lease}`);
    const before = await captureState(cluster);
    const report = assertRunEnded(await runJob(proxied.env({ LOCK_TTL: '1s' })), 6, 'busy');
    assertSteps(report, {
      lock: ['refused', /\(someone\): its lease expires in 5\d\d s, .*LOCK_TTL/],
    });
    assert.ok(report.steps.lock.durationMs >= 16_000, 'it was watched for LOCK_TTL and 15 s');
    assert.equal((await captureState(cluster)).revision, before.revision);
    assert.deepEqual(await listFiles(proxied.store), []);
  });

  test('a lock key without a lease never expires: exit code 6 immediately, saying what to do', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    await cluster.etcdctl('put', LOCK_KEY, 'a person');
    const before = await captureState(cluster);
    const report = assertRunEnded(await runJob(proxied.env()), 6, 'busy');
    assertSteps(report, {
      lock: ['refused', /\(a person\): the key has no lease/],
    });
    assert.ok(report.steps.lock.durationMs < 15_000);
    assert.equal((await captureState(cluster)).revision, before.revision);
    assert.match(await cluster.etcdctl('get', LOCK_KEY), /a person/);
  });

  for (const { how, lose } of [
    { how: 'deleted', lose: ({ cluster }: ProxiedCluster) => cluster.etcdctl('del', LOCK_KEY) },
    {
      how: 'gone with its lease',
      lose: async ({ cluster }: ProxiedCluster) =>
        cluster.etcdctl('lease', 'revoke', BigInt((await readLockLease(cluster)) ?? 0).toString(16)),
    },
  ]) {
    test(`a lock that is ${how} during the run is taken again if it is free, with a warning`, async () => {
      await using proxied = await startFilled();
      const hold = holdCalls(proxied, 'Maintenance/Snapshot');
      await using job = await startJob(proxied.env());
      await hold.reached();
      await lose(proxied);
      hold.release();
      const result = await job.finished;
      const report = assertRunEnded(result, 0, 'ok');
      assertSteps(report, { compact: 'done' });
      const warning = result.lines.find(hasMessage('lock was gone and free, taking it again'));
      assert.equal(warning?.level, 'warn');
      assert.equal(await readLockLease(proxied.cluster), undefined);
    });
  }

  test('no defragmentation starts if the lock has just expired and another run has taken it', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    // The first renewal in a minute's lease is the one before the defragmentation.
    const hold = holdCalls(proxied, 'Lease/LeaseKeepAlive');
    await using job = await startJob(proxied.env({ LOCK_TTL: '60s' }));
    await hold.reached();
    await cluster.etcdctl('lease', 'revoke', BigInt((await readLockLease(cluster)) ?? 0).toString(16));
    await cluster.etcdctl('put', LOCK_KEY, 'the other', `--lease=${await grant(proxied, 600)}`);
    hold.release();
    const report = assertRunEnded(await job.finished, 5, 'partial');
    assertSteps(report, { defragment: ['refused', /now belongs to another run \(the other\)/] });
    assert.ok(!proxied.proxies[0]?.calls.includes('Maintenance/Defragment'));
  });

  test('the defragmentation of a single member completes even if it takes longer than the lease of the lock', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    const member = cluster.member(0);
    let stream: Disposable | undefined;
    proxied.before('Maintenance/Defragment', async () => {
      stream = await stallSnapshot(member); // a real defragmentation now lasts until the stream ends
    });
    await using job = await startJob(proxied.env({ LOCK_TTL: '2s' }));
    await job.waitForLine(hasMessage('member defragmenting'));
    await sleep(7_000);
    stream?.[Symbol.dispose]();
    const report = assertRunEnded(await job.finished, 0, 'ok');
    const { defragmented, unavailableSeconds = 0 } = getMember(report, 'm0');
    assert.ok(defragmented);
    assert.ok(unavailableSeconds >= 6 && unavailableSeconds < 10, `it says ${unavailableSeconds} s`);
    await assertUnlocked(cluster);
  });

  test('the lock is released after a backup that failed and after a refused step', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    proxied.before('Maintenance/Snapshot', () => ({ code: 14, message: 'a fault' }));
    const failed = assertRunEnded(await runJob(proxied.env()), 4, 'failed');
    assertSteps(failed, { backup: ['failed', /a fault/] });
    await assertUnlocked(cluster);
    assert.deepEqual(await listFiles(proxied.store), []);

    proxied.before('Maintenance/Snapshot', () => {});
    proxied.before('KV/Compact', () => ({ code: 13, message: 'another fault' }));
    const refused = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(refused, { compact: ['failed', /another fault/] });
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
    const lease = await grant(proxied, 12);
    await cluster.etcdctl('put', LOCK_KEY, 'the dead one', `--lease=${lease}`);
    await using job = await startJob(proxied.env({ LOCK_TTL: '12s' }));
    await job.waitForLine(hasMessage('lock is held, waiting for it to expire or be renewed'));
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

/** Grants a lease and returns its hexadecimal ID. */
async function grant({ cluster }: ProxiedCluster, seconds: number): Promise<string> {
  const answer = await cluster.etcdctl('lease', 'grant', String(seconds));
  return /lease ([0-9a-f]+) granted/.exec(answer)?.[1] ?? '';
}

/** A key's value and lease, without the header that changes with every response. */
const fieldsOf = (text = ''): string =>
  text
    .split('\n')
    .filter((line) => /^"(CreateRevision|Value|Lease)"/.test(line))
    .join('\n');
