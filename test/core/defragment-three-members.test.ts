import assert from 'node:assert/strict';
import { after, beforeEach, test } from 'node:test';
import { pino } from 'pino';
import { loadEtcd } from '../../src/config/settings.ts';
import { discover } from '../../src/etcd/cluster/discover.ts';
import { awaitApproval } from '../../src/etcd/cluster/recheck.ts';
import type { Verdict } from '../../src/etcd/types.ts';
import type { Member } from '../support/etcd/cluster.ts';
import { fakeThreeMembers } from '../support/etcd/cluster-status.ts';
import { recoverAndFill } from '../support/etcd/fragmented-members.ts';
import { listLoggedMembers } from '../support/run/log-lines.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';

const proxied = await startProxiedCluster({ size: 3 });
const { cluster } = proxied;
after(() => proxied[Symbol.asyncDispose]());
beforeEach(() => recoverAndFill(proxied));

test('the leader is defragmented last, even if the leadership changes between two members', async () => {
  const leader = await cluster.leader();
  let newLeader: Member | undefined;
  proxied.before('Maintenance/Defragment', async (name) => {
    if (newLeader !== undefined) return;
    newLeader = (await cluster.followers()).find((member) => member.name !== name);
    assert.ok(newLeader);
    await cluster.moveLeaderTo(newLeader);
  });
  const result = await runJob(proxied.env({ DEFRAG_MOVE_LEADER: 'true' }));
  const report = assertRunEnded(result, 0, 'ok');
  const order = listLoggedMembers(result.lines, 'member defragmenting');
  assert.deepEqual(order.slice(1), [leader.name, newLeader?.name]);
  assert.ok(report.members.every((member) => member.defragmented));
  assert.notEqual((await cluster.leader()).name, newLeader?.name);
});

test('the next member waits until the cluster has been healthy for all of DEFRAG_WAIT, without a relapse', async () => {
  const waitMs = 800;
  const [starts, checks, failures]: [number[], number[], number[]] = [[], [], []];
  proxied.before('Maintenance/Defragment', () => void starts.push(performance.now()));
  // After the first defragmentation, one health check passes. Then the checks fail for as long as DEFRAG_WAIT.
  proxied.before('Cluster/MemberList', () => {
    const now = performance.now();
    if (starts.length === 0 || checks.push(now) === 1 || now > (failures[0] ?? now) + waitMs)
      return undefined;
    failures.push(now);
    return { code: 2, message: 'a relapse' };
  });
  const env = { DEFRAG_WAIT: `${waitMs}ms`, DEFRAG_MOVE_LEADER: 'false', COMPACTION_ENABLED: 'false' };
  assertRunEnded(await runJob(proxied.env(env)), 0, 'ok');
  const healthyMs = Number(starts[1]) - Number(failures.at(-1));
  assert.ok(healthyMs >= waitMs, `healthy for ${healthyMs} ms`);
});

// The test above depends on the time between two requests. This one shows a relapse that is ignored on a busy machine too.
test('after a relapse, one healthy check is not enough', async () => {
  const { signal } = new AbortController();
  using client = await discover(loadEtcd(cluster.env), signal);
  const log = pino({ level: 'silent' });
  const steadyMs = 300;
  let [checks, relapseEnd, healthyChecks] = [0, Infinity, 0];
  const decide = (): Verdict => {
    const now = performance.now();
    if ((checks += 1) === 1) return { kind: 'go' };
    relapseEnd = Math.min(relapseEnd, now + steadyMs);
    if (now < relapseEnd) return { kind: 'not-now', code: 'cluster-unhealthy', reason: 'a relapse' };
    healthyChecks += 1;
    return { kind: 'go' };
  };
  await awaitApproval(
    { client, planned: fakeThreeMembers(), decide, log, signal },
    { steadyMs, timeoutMs: 60_000 },
  );
  assert.ok(healthyChecks > 1);
});

test('a member that becomes unhealthy before its turn ends the run, and no other member is defragmented', async () => {
  let victim: Member | undefined;
  proxied.before('Maintenance/Defragment', async (name) => {
    victim ??= (await cluster.followers()).find((member) => member.name !== name);
    await victim?.kill();
  });
  const result = await runJob(proxied.env({ DEFRAG_TIMEOUT: '3s' }));
  const report = assertRunEnded(result, 5, 'partial', 'member-unreachable');
  assert.ok(victim);
  assertSteps(report, { defragment: ['refused', 'member-unreachable'] });
  const touched = listLoggedMembers(result.lines, 'member defragmenting');
  assert.equal(touched.length, 1);
  assert.notEqual(touched[0], victim.name);
  assert.ok(getMember(report, String(touched[0])).defragmented, 'what was done is not denied');
  await assertUnlocked(cluster);
});
