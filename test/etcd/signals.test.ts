import assert from 'node:assert/strict';
import { after as afterAll, afterEach, before as beforeAll, beforeEach, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { STEP_NAMES } from '../../src/run/plan/steps.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { listLoggedMembers, hasMessage } from '../support/run/log-lines.ts';
import { holdCalls, type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertSteps } from '../support/run/assertions.ts';
import { startJob } from '../support/process/run-job.ts';
import { assertUnlocked, LOCK_KEY, readLockLease } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { assertEndsPromptly, assertNotReached } from '../support/run/signalled-run.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { startTcpProxy } from '../support/proxies/tcp-proxy.ts';

describe('a run that is terminated', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster({ size: 3 });
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  beforeEach(() => fill(proxied.cluster, { keys: 20, valueBytes: 16_384, overwrites: 5 }));
  afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));

  const files = () => listFiles(proxied.store);

  test('a signal during the inspection ends the run with nothing done', async () => {
    const held = holdCalls(proxied, 'Maintenance/HashKV');
    await using job = await startJob(proxied.env());
    await held.reached();
    const report = await assertEndsPromptly(job, 'SIGTERM');
    assertSteps(report, { inspect: 'failed' });
    assertNotReached(report, 'inspect');
    assert.deepEqual(await files(), []);
    await assertUnlocked(proxied.cluster);
  });

  test("a signal during the wait for another run's lock leaves that lock alone", async () => {
    const granted = await proxied.cluster.etcdctl('lease', 'grant', '600');
    const lease = /lease ([0-9a-f]+) granted/.exec(granted)?.[1] ?? '';
    await proxied.cluster.etcdctl('put', LOCK_KEY, 'the other', `--lease=${lease}`);
    await using job = await startJob(proxied.env({ LOCK_TTL: '60s' }));
    await job.waitForLine(hasMessage('lock is held, waiting for it to expire or be renewed'));
    const report = await assertEndsPromptly(job, 'SIGINT');
    assertSteps(report, { lock: ['failed', /ended by SIGINT/] });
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
    assertSteps(report, { defragment: ['failed', /ended by SIGINT/] });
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
    assertSteps(report, { defragment: ['failed', /ended by SIGTERM/] });
    assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), []);
    await assertUnlocked(proxied.cluster);
  });

  test('a signal during the leadership transfer leaves the leader alone', async () => {
    const held = holdCalls(proxied, 'Maintenance/MoveLeader');
    const leader = await proxied.cluster.leader();
    await using job = await startJob(proxied.env({ DEFRAG_MOVE_LEADER: 'true' }));
    await held.reached();
    const report = await assertEndsPromptly(job, 'SIGTERM');
    assertSteps(report, { defragment: ['failed', /ended by SIGTERM/] });
    assert.equal(getMember(report, leader.name).defragmented, false);
    assert.equal(listLoggedMembers(job.lines, 'member defragmenting').length, 2);
    await assertUnlocked(proxied.cluster);
  });
});

describe('a run that is terminated during network I/O', () => {
  test('a signal while an endpoint hangs ends the run before it has seen the cluster', async () => {
    await using cluster = await startCluster();
    await using proxy = await startTcpProxy(cluster.member(0).clientUrl);
    await using store = await scratchFolder('store');
    proxy.hang();
    await using job = await startJob({
      ETCDCTL_ENDPOINTS: proxy.url,
      ETCDCTL_DIAL_TIMEOUT: '60s',
      BACKUP_STORE: `file://${store.path}`,
    });
    await job.waitForLine(hasMessage('run started'));
    while (proxy.connections === 0) await sleep(20);
    const report = await assertEndsPromptly(job, 'SIGTERM');
    for (const name of STEP_NAMES) assert.notEqual(report.steps[name].status, 'done');
    assert.deepEqual(report.members, []);
    assert.deepEqual(await listFiles(store.path), []);
  });

  for (const [compression, signal] of [
    ['zstd', 'SIGTERM'],
    ['none', 'SIGINT'],
  ] as const) {
    test(`a signal in the middle of the backup (${compression}) leaves no partial backup`, async () => {
      const proxies: Awaited<ReturnType<typeof startTcpProxy>>[] = [];
      await using stack = new AsyncDisposableStack();
      await using cluster = await startCluster({
        advertise: async ({ clientUrl }) => {
          const proxy = stack.use(await startTcpProxy(clientUrl));
          proxies.push(proxy);
          return proxy.url;
        },
      });
      await fill(cluster, { keys: 200, valueBytes: 65_536 });
      await using store = await scratchFolder('store');
      const [proxy] = proxies;
      assert.ok(proxy);
      await using job = await startJob({
        ...cluster.env,
        BACKUP_STORE: `file://${store.path}`,
        BACKUP_COMPRESSION: compression,
      });
      await job.waitForLine((line) => line.step === 'lock');
      proxy.throttle(2_000_000);
      const from = proxy.bytesFromServer;
      while (proxy.bytesFromServer < from + 3_000_000) await sleep(20);
      assert.match(String(await listFiles(store.path)), /\.part$/, 'it is being written');
      const report = await assertEndsPromptly(job, signal);
      assertSteps(report, { backup: ['failed', /ended by/] });
      assertNotReached(report, 'backup');
      assert.equal(report.backup, undefined);
      assert.deepEqual(await listFiles(store.path), []);
      await assertUnlocked(cluster);
    });
  }

  test('a signal while the backup is read back leaves no partial backup', async () => {
    await using cluster = await startCluster();
    await fill(cluster, { keys: 1600, valueBytes: 65_536 });
    await using store = await scratchFolder('store');
    await using job = await startJob({
      ...cluster.env,
      BACKUP_STORE: `file://${store.path}`,
      BACKUP_COMPRESSION: 'zstd',
    });
    await job.waitForLine(hasMessage('backup written, reading it back'));
    const report = await assertEndsPromptly(job, 'SIGTERM');
    assertSteps(report, { backup: ['failed', /ended by SIGTERM/] });
    assert.equal(report.backup, undefined);
    assert.deepEqual(await listFiles(store.path), []);
    await assertUnlocked(cluster);
  });
});
