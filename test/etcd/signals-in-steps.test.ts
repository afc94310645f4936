import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { STEP_NAMES, type StepName } from '../../src/run/plan/steps.ts';
import { fill } from '../support/etcd/fill.ts';
import { hasMessage, listLoggedMembers } from '../support/run/log-lines.ts';
import { holdCalls, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { type Job, startJob } from '../support/process/run-job.ts';
import { assertUnlocked, LOCK_KEY } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { awaitOrTimeOut, waitUntil } from '../support/util/wait.ts';
import type { Member } from '../support/etcd/cluster.ts';

const proxied = await startProxiedCluster({ size: 3 });
const { cluster, store } = proxied;
after(() => proxied[Symbol.asyncDispose]());
afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));
await fill(cluster, { keys: 20, valueBytes: 16_384, overwrites: 5 });

/** Sends a signal while a step waits for a response that never comes. */
async function assertAborts(job: Job, signal: 'SIGTERM' | 'SIGINT', step: StepName) {
  job.kill(signal);
  const result = await job.finished;
  const report = assertRunEnded(result, signal === 'SIGTERM' ? 143 : 130, 'aborted', 'interrupted');
  assertSteps(report, { [step]: ['failed', 'interrupted'] });
  for (const later of STEP_NAMES.slice(STEP_NAMES.indexOf(step) + 1))
    assertSteps(report, { [later]: ['skipped', 'step-not-reached'] });
  assert.equal(JSON.parse(result.terminationMessage ?? '{}').outcome, 'aborted');
  assert.ok(result.lines.some(hasMessage('ending the run')));
  return report;
}

for (const [signal, step, method, files] of [
  ['SIGTERM', 'backup', 'Maintenance/Snapshot', 0],
  ['SIGINT', 'compact', 'KV/Compact', 2],
] as const)
  test(`${signal} during the ${step} step releases the lock, and leaves ${files} files in the store`, async () => {
    const held = holdCalls(proxied, method);
    await using job = await startJob(proxied.env());
    await held.reached();
    await assertAborts(job, signal, step);
    assert.equal((await listFiles(store)).length, files);
    await assertUnlocked(cluster);
  });

test('after a signal during defragmentation the member finishes on its own', async () => {
  const stalled = Promise.withResolvers<[Member, Disposable]>();
  proxied.before('Maintenance/Defragment', async (name) => {
    const member = cluster.members.find((one) => one.name === name) ?? assert.fail(name);
    // A defragmentation now lasts until this stream ends.
    stalled.resolve([member, await stallSnapshot(member)]);
  });
  await using job = await startJob(proxied.env());
  const [member, stream] = await awaitOrTimeOut(stalled.promise, 'a defragmentation');
  await waitUntil('its start', async () => (await member.log()).includes('starting defragment'));
  const { defragmented, code, before } = getMember(
    await assertAborts(job, 'SIGTERM', 'defragment'),
    member.name,
  );
  assert.deepEqual([defragmented, code], [false, 'interrupted']);
  assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), [member.name]);
  assert.equal(await cluster.members.find((other) => other !== member)?.etcdctl('get', LOCK_KEY), '');
  stream[Symbol.dispose]();
  await waitUntil(
    'a smaller file',
    async () => (await member.status(60_000)).dbSize < Number(before?.dbSize),
  );
});
