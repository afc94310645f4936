import assert from 'node:assert/strict';
import { after as afterAll, afterEach, before as beforeAll, beforeEach, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { fill } from '../support/etcd/fill.ts';
import { listLoggedMembers, hasMessage, isWaitingForLock } from '../support/run/log-lines.ts';
import { holdCalls, type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertSteps } from '../support/run/assertions.ts';
import { startJob } from '../support/process/run-job.ts';
import { assertUnlocked, readLockLease, putLock } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { assertEndsPromptly, assertNotReached } from '../support/run/signalled-run.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { waitUntil } from '../support/util/wait.ts';

describe('a run that is terminated', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster({ size: 3 });
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  beforeEach(() => fill(proxied.cluster, { keys: 20, valueBytes: 16_384, overwrites: 5 }));
  afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));

  const files = () => listFiles(proxied.store);

  test("a signal during the wait for another run's lock leaves that lock alone", async () => {
    const lease = await putLock(proxied.cluster, 'the other', 600);
    await using job = await startJob(proxied.env({ LOCK_TTL: '10m' }));
    await job.waitForLine(isWaitingForLock);
    const report = await assertEndsPromptly(job, 'SIGINT');
    assertSteps(report, { lock: ['failed', 'interrupted'] });
    assertNotReached(report, 'lock');
    assert.deepEqual(await files(), []);
    assert.ok(await readLockLease(proxied.cluster), "the other's lock is still there");
    await proxied.cluster.etcdctl('lease', 'revoke', lease);
  });

  test('after a signal in the wait between two members, no other member is touched', async () => {
    await using job = await startJob(proxied.env({ DEFRAG_WAIT: '1h' }));
    await job.waitForLine(hasMessage('member defragmented'));
    await sleep(500);
    const report = await assertEndsPromptly(job, 'SIGINT');
    assertSteps(report, { defragment: ['failed', 'interrupted'] });
    const [first] = listLoggedMembers(job.lines, 'member defragmenting');
    assert.ok(getMember(report, String(first)).defragmented);
    assert.equal(report.members.filter((member) => member.defragmented).length, 1);
    await assertUnlocked(proxied.cluster);
  });

  test('after a signal in the wait for a snapshot stream to end, no member is touched', async () => {
    const streams = await Promise.all(proxied.cluster.members.map((member) => stallSnapshot(member)));
    await using job = await startJob(proxied.env());
    await job.waitForLine((line) => line.step === 'compact');
    await sleep(1_000);
    const report = await assertEndsPromptly(job, 'SIGTERM');
    for (const stream of streams) stream[Symbol.dispose]();
    assertSteps(report, { defragment: ['failed', 'interrupted'] });
    assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), []);
    await assertUnlocked(proxied.cluster);
  });

  test('a signal during the leadership transfer leaves the leader alone', async () => {
    const held = holdCalls(proxied, 'Maintenance/MoveLeader');
    const leader = await proxied.cluster.leader();
    await using job = await startJob(proxied.env({ DEFRAG_MOVE_LEADER: 'true' }));
    await held.reached();
    const report = await assertEndsPromptly(job, 'SIGTERM');
    assertSteps(report, { defragment: ['failed', 'interrupted'] });
    assert.equal(getMember(report, leader.name).defragmented, false);
    assert.equal(listLoggedMembers(job.lines, 'member defragmenting').length, 2);
    await assertUnlocked(proxied.cluster);
  });
});

describe('a run that is terminated during network I/O', () => {
  test('a signal while an endpoint hangs ends the run before it has seen the cluster', async () => {
    await using proxied = await startTcpProxiedCluster({ size: 1 });
    const [proxy = assert.fail()] = proxied.proxies;
    proxy.hang();
    await using job = await startJob({ ...proxied.cluster.env, ETCDCTL_DIAL_TIMEOUT: '1h' });
    await waitUntil('the run has connected', () => proxy.connections > 0);
    const report = await assertEndsPromptly(job, 'SIGTERM');
    assertSteps(report, { inspect: ['failed', 'interrupted'] });
    assertNotReached(report, 'inspect');
    assert.deepEqual(report.members, []);
  });

  test('a signal in the middle of the backup leaves no partial backup', async () => {
    await using proxied = await startTcpProxiedCluster({ size: 1 });
    const { cluster } = proxied;
    await fill(cluster, { keys: 100, valueBytes: 65_536 });
    await using store = await scratchFolder('store');
    proxied.proxies[0]?.throttle(1_000_000);
    await using job = await startJob({ ...cluster.env, BACKUP_STORE: `file://${store.path}` });
    await waitForTemporaryFile(store.path, 1);
    const report = await assertEndsPromptly(job, 'SIGINT');
    assertSteps(report, { backup: ['failed', 'interrupted'] });
    assertNotReached(report, 'backup');
    assert.deepEqual([report.backup, await listFiles(store.path)], [undefined, []]);
    await assertUnlocked(cluster);
  });
});
