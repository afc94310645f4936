import assert from 'node:assert/strict';
import { after as afterAll, afterEach, before as beforeAll, beforeEach, describe, test } from 'node:test';
import { fill } from '../support/etcd/fill.ts';
import { listLoggedMembers } from '../support/run/log-lines.ts';
import { holdCalls, type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertSteps } from '../support/run/assertions.ts';
import { startJob } from '../support/process/run-job.ts';
import { assertUnlocked, LOCK_KEY } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { assertEndsPromptly, assertNotReached } from '../support/run/signalled-run.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { awaitOrTimeOut } from '../support/util/wait.ts';

describe('a run that is terminated', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster({ size: 3 });
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  beforeEach(() => fill(proxied.cluster, { keys: 20, valueBytes: 16_384, overwrites: 5 }));
  afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));

  const files = () => listFiles(proxied.store);

  test('a signal before the first byte of the backup leaves no file', async () => {
    const held = holdCalls(proxied, 'Maintenance/Snapshot');
    await using job = await startJob(proxied.env());
    await held.reached();
    const report = await assertEndsPromptly(job, 'SIGTERM');
    assertSteps(report, { backup: ['failed', /ended by SIGTERM/] });
    assertNotReached(report, 'backup');
    assert.deepEqual(await files(), []);
    await assertUnlocked(proxied.cluster);
  });

  test('a signal during compaction keeps the backup, and the report names the interrupted step', async () => {
    const held = holdCalls(proxied, 'KV/Compact');
    await using job = await startJob(proxied.env());
    await held.reached();
    const report = await assertEndsPromptly(job, 'SIGINT');
    assertSteps(report, { backup: 'done', compact: ['failed', /ended by SIGINT/] });
    assertNotReached(report, 'compact');
    assert.equal((await files()).length, 2, 'the backup and its manifest');
    await assertUnlocked(proxied.cluster);
  });

  test('after a signal during defragmentation the member finishes on its own, as the report says', async () => {
    const begun = Promise.withResolvers<string>();
    let stream: Disposable | undefined;
    proxied.before('Maintenance/Defragment', async (name) => {
      const member = proxied.cluster.members.find((it) => it.name === name);
      assert.ok(member);
      stream = await stallSnapshot(member); // a real defragmentation now lasts until the stream ends
      setTimeout(() => begun.resolve(name), 500);
    });
    await using job = await startJob(proxied.env());
    const name = await awaitOrTimeOut(begun.promise, 'a defragmentation');
    const report = await assertEndsPromptly(job, 'SIGTERM');
    assertSteps(report, { defragment: ['failed', /ended by SIGTERM/] });
    assertNotReached(report, 'defragment');
    const { defragmented, reason, before: sizes } = getMember(report, name);
    assert.equal(defragmented, false);
    assert.match(reason, /the run has ended, but the member is still defragmenting/);
    assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), [name]);
    await assertUnlockedThrough(proxied, name);
    stream?.[Symbol.dispose]();
    const member = proxied.cluster.members.find((it) => it.name === name);
    const { dbSize } = (await member?.status(20_000)) ?? {};
    assert.ok((dbSize ?? Number.NaN) < (sizes?.dbSize ?? 0), 'etcd finished what it was asked for');
  });
});

/** Checks the lock through a member that is not busy. */
async function assertUnlockedThrough({ cluster }: ProxiedCluster, busy: string): Promise<void> {
  const other = cluster.members.find(({ name }) => name !== busy);
  assert.equal(await other?.etcdctl('get', LOCK_KEY), '');
}
