import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { type ClusterState, captureState } from '../support/etcd/cluster-state.ts';
import { fill } from '../support/etcd/fill.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { holdCalls, type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { assertUnlocked, LOCK_KEY, readLockLease } from '../support/run/lock.ts';
import { listFiles } from '../support/backups/stored-backup.ts';

const HISTORY = { keys: 20, valueBytes: 16_384, overwrites: 5 };

async function startFilled(options: ClusterOptions = {}): Promise<ProxiedCluster> {
  const proxied = await startProxiedCluster(options);
  await fill(proxied.cluster, HISTORY);
  return proxied;
}

/** The calls that change or copy a cluster. */
const WORK = ['Maintenance/Snapshot', 'KV/Compact', 'Maintenance/Defragment', 'Maintenance/MoveLeader'];

describe('the lock', { concurrency: 3 }, () => {
  test('a second run exits with 6 and does nothing if the lock holder is alive', async () => {
    await using proxied = await startFilled();
    const { cluster, store } = proxied;
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    await using first = await startJob(proxied.env({ LOCK_TTL: '6s' }));
    await hold.reached();
    const before = await captureState(cluster);
    const result = await runJob(proxied.env({ LOCK_TTL: '6s' }));
    const report = assertRunEnded(result, 6, 'busy');
    assertSteps(report, {
      lock: ['refused', /another run holds the lock etcd-upkeep\/lock .*that run is still renewing/],
    });
    const missed = ['skipped', /not reached: the run ended at lock/] as const;
    assertSteps(report, {
      backup: missed,
      prune: missed,
      compact: missed,
      defragment: missed,
      disarm: missed,
    });
    assert.deepEqual(callsOf(proxied), ['Maintenance/Snapshot'], 'only the first run has done anything');
    const now = await captureState(cluster);
    assert.equal(now.revision, before.revision);
    assert.deepEqual(hashesOf(now), hashesOf(before));
    assert.deepEqual(await listFiles(store), []);
    hold.release();
    assertSteps(assertRunEnded(await first.finished, 0, 'ok'), { backup: 'done' });
    assert.equal((await listFiles(store)).length, 2);
    await assertUnlocked(cluster);
  });

  test('a run that is retried immediately after SIGKILL waits for the lease to expire, then completes', async () => {
    await using proxied = await startFilled();
    const { cluster, store } = proxied;
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    await using dead = await startJob(proxied.env({ LOCK_TTL: '6s' }));
    await hold.reached();
    dead.kill('SIGKILL');
    assert.equal((await dead.finished).signal, 'SIGKILL');
    hold.release();
    assert.ok(await readLockLease(cluster), 'the dead run still holds the lock');
    const result = await runJob(proxied.env({ LOCK_TTL: '6s' }));
    const report = assertRunEnded(result, 0, 'ok');
    assert.ok(result.lines.some(hasMessage('lock is held, waiting for it to expire or be renewed')));
    assertSteps(report, { lock: 'done', compact: 'done', defragment: 'done' });
    assert.equal((await listFiles(store)).length, 2);
    await assertUnlocked(cluster);
  });

  test('a run stops with exit code 5 if another run takes its lock, and leaves that lock alone', async () => {
    await using proxied = await startFilled();
    const { cluster } = proxied;
    const hold = holdCalls(proxied, 'Maintenance/Snapshot');
    await using job = await startJob(proxied.env());
    await hold.reached();
    const lease = await grant(proxied, 600);
    await cluster.etcdctl('put', LOCK_KEY, 'the other', `--lease=${lease}`);
    const traces = await captureState(cluster);
    hold.release();
    const report = assertRunEnded(await job.finished, 5, 'partial');
    assertSteps(report, {
      backup: 'done',
      compact: ['refused', /now belongs to another run \(the other\)/],
      defragment: ['skipped', /not reached: the run ended at compact/],
    });
    assert.deepEqual(callsOf(proxied), ['Maintenance/Snapshot']);
    // The other run's lock must stay, but the general check would count it as a leftover.
    const now = await captureState(cluster);
    assert.deepEqual(hashesOf(now), hashesOf(traces), 'no history and no key is gone');
    assert.match(await cluster.etcdctl('get', LOCK_KEY), /the other/);
  });
});

/** The calls with which a run changed or copied the cluster, in order. */
const callsOf = ({ proxies }: ProxiedCluster): string[] =>
  proxies.flatMap(({ calls }) => calls.filter((call) => WORK.includes(call)));

/** Grants a lease and returns its hexadecimal ID. */
async function grant({ cluster }: ProxiedCluster, seconds: number): Promise<string> {
  const answer = await cluster.etcdctl('lease', 'grant', String(seconds));
  return /lease ([0-9a-f]+) granted/.exec(answer)?.[1] ?? '';
}

const hashesOf = ({ members }: ClusterState) => [...members.values()].map(({ hash }) => hash);
