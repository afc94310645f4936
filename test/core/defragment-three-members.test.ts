import assert from 'node:assert/strict';
import { after as afterAll, before as beforeAll, beforeEach, describe, test } from 'node:test';
import type { Member } from '../support/etcd/cluster.ts';
import { recoverAndFill } from '../support/etcd/fragmented-members.ts';
import { listLoggedMembers } from '../support/run/log-lines.ts';
import { type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';

describe('defragmentation of three members', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster({ size: 3 });
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  beforeEach(() => recoverAndFill(proxied));

  test('the leader is defragmented last, even if the leadership changes between two members', async () => {
    const { cluster } = proxied;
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

  test('a member that becomes unhealthy before its turn ends the run, and no other member is defragmented', async () => {
    const { cluster } = proxied;
    let victim: Member | undefined;
    proxied.before('Maintenance/Defragment', async (name) => {
      victim ??= (await cluster.followers()).find((member) => member.name !== name);
      await victim?.kill();
    });
    const result = await runJob(proxied.env({ DEFRAG_TIMEOUT: '3s' }));
    const report = assertRunEnded(result, 5, 'partial');
    assert.ok(victim);
    assertSteps(report, {
      defragment: ['refused', /the cluster is unhealthy: member m\d .*\. No other member was defragmented/],
    });
    const touched = listLoggedMembers(result.lines, 'member defragmenting');
    assert.equal(touched.length, 1);
    assert.notEqual(touched[0], victim.name);
    assert.ok(getMember(report, String(touched[0])).defragmented, 'what was done is not denied');
    await assertUnlocked(cluster);
  });
});
