import assert from 'node:assert/strict';
import { after as afterAll, before as beforeAll, beforeEach, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Member } from '../support/etcd/cluster.ts';
import { recoverAndFill } from '../support/etcd/fragmented-members.ts';
import { listLoggedMembers, hasMessage } from '../support/run/log-lines.ts';
import {
  type ProxiedCluster,
  startProxiedCluster,
  beforeFirst,
  countCalls,
  findMember,
  findTransferee,
} from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked, grantLease } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { awaitOrTimeOut } from '../support/util/wait.ts';

/** The members by their role at this moment. */
async function rolesIn({ cluster }: ProxiedCluster): Promise<{ leader: Member; followers: Member[] }> {
  return { leader: await cluster.leader(), followers: await cluster.followers() };
}

describe('defragmentation of three members', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster({ size: 3 });
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  beforeEach(() => recoverAndFill(proxied));

  test('followers are defragmented first and the leader last, after handing over to a defragmented member, with DEFRAG_WAIT in between', async () => {
    const { cluster } = proxied;
    const { leader, followers } = await rolesIn(proxied);
    const result = await runJob(proxied.env({ DEFRAG_WAIT: '1500ms', DEFRAG_MOVE_LEADER: 'true' }));
    const report = assertRunEnded(result, 0, 'ok');
    const order = listLoggedMembers(result.lines, 'member defragmenting');
    assert.equal(order.length, 3);
    assert.equal(order[2], leader.name);
    assert.deepEqual(new Set(order.slice(0, 2)), new Set(followers.map(({ name }) => name)));
    const heir = await cluster.leader();
    assert.ok(followers.includes(heir), 'the leadership went to a follower');
    const moved = result.lines.find(hasMessage('leadership moved'));
    assert.deepEqual([moved?.from, moved?.to], [leader.name, heir.name]);
    for (const { name, before, after } of report.members) {
      assert.ok((after?.dbSize ?? Number.NaN) < (before?.dbSize ?? 0) / 2, `${name} is smaller`);
    }
    const at = (msg: string) =>
      result.lines.filter(hasMessage(msg)).map(({ time }) => Date.parse(String(time)));
    const ends = at('member defragmented');
    const begins = at('member defragmenting');
    assert.ok((begins[1] ?? 0) - (ends[0] ?? 0) >= 1500, 'DEFRAG_WAIT was waited');
    assert.ok((begins[2] ?? 0) - (ends[1] ?? 0) >= 1500, 'DEFRAG_WAIT was waited again');
    for (const { unavailableSeconds } of report.members) assert.ok(unavailableSeconds !== undefined);
    await assertUnlocked(cluster);
  });

  test('the leader is not defragmented if the leadership transfer fails, exit 5', async () => {
    const { cluster } = proxied;
    const { leader, followers } = await rolesIn(proxied);
    let heir: Member | undefined;
    proxied.before('Maintenance/MoveLeader', async (_name, request) => {
      // The transferee stops responding at this moment, so etcd itself aborts the transfer.
      heir = findTransferee(proxied, request);
      await heir?.pause();
    });
    const result = await runJob(proxied.env({ DEFRAG_MOVE_LEADER: 'true', ETCDCTL_COMMAND_TIMEOUT: '8s' }));
    heir?.resume();
    const report = assertRunEnded(result, 5, 'partial');
    assert.ok(heir);
    assertSteps(report, { defragment: ['refused', 'member-busy'] });
    assert.equal(getMember(report, leader.name).defragmented, false);
    for (const { name } of followers) assert.ok(getMember(report, name).defragmented);
    assert.ok(!proxied.proxy(leader.id).calls.includes('Maintenance/Defragment'));
    // The aborted transfer may still complete when that member resumes, so the leader is not checked.
    await assertUnlocked(cluster);
  });

  /** Runs the job with defragmentations that take at least two seconds. @returns its leader transfer */
  async function runSlowly(env: Record<string, string> = {}) {
    const { leader } = await rolesIn(proxied);
    beforeFirst(proxied, 'Maintenance/Defragment', () => sleep(2_000));
    const result = await runJob(proxied.env({ LOCK_TTL: '60s', ...env }));
    const { leaderTransfer } = assertRunEnded(result, 0, 'ok');
    assert.equal(listLoggedMembers(result.lines, 'member defragmenting')[2], leader.name);
    assert.equal((await proxied.cluster.leader()) !== leader, leaderTransfer !== undefined);
    return leaderTransfer;
  }

  const etcdctl = (...words: string[]) => proxied.cluster.etcdctl(...words);

  /** Runs an etcdctl command for leases once a second. Disposing of it revokes all leases. */
  function repeat(...args: string[]): AsyncDisposable {
    const stopping = new AbortController();
    const repeating = (async () => {
      while (!stopping.signal.aborted) await Promise.allSettled([etcdctl('lease', ...args), sleep(1000)]);
    })();
    return {
      async [Symbol.asyncDispose]() {
        stopping.abort();
        await repeating;
        const ids = (await etcdctl('lease', 'list')).match(/^[0-9a-f]+$/gm) ?? [];
        await Promise.allSettled(ids.map((id) => etcdctl('lease', 'revoke', id)));
      },
    };
  }

  test('by default the leader keeps its leadership if short leases are only replaced, as kube-apiserver does', async () => {
    await using _renewed = repeat('keep-alive', '--once', await grantLease(proxied.cluster, 3600));
    await using _short = repeat('grant', '5');
    assert.equal(await runSlowly(), undefined);
  });

  test('by default the leadership moves if the pause puts a renewed lease at risk', async () => {
    const id = await grantLease(proxied.cluster, 5);
    await using _renewed = repeat('keep-alive', '--once', id);
    assert.ok((await runSlowly())?.reason.includes(id.replace(/^0+/, '')));
  });

  test("by default the leadership moves if the pause puts the run's own lock at risk", async () => {
    assert.match(String((await runSlowly({ LOCK_TTL: '5s' }))?.reason), /LOCK_TTL/);
  });

  for (const way of [undefined, 'cut'] as const) {
    test(`a defragmentation slower than DEFRAG_TIMEOUT is waited for${way ? ' after its response was lost' : ''}, and no other member is touched`, async () => {
      const begun = Promise.withResolvers<[string, Disposable]>();
      proxied.before('Maintenance/Defragment', async (name) => {
        // A real defragmentation now lasts until the stream ends.
        begun.resolve([name, await stallSnapshot(findMember(proxied, name))]);
        return way;
      });
      const running = runJob(proxied.env({ DEFRAG_TIMEOUT: '5s' }));
      const [name, stream] = await awaitOrTimeOut(begun.promise, 'a defragmentation');
      await sleep(6_000);
      stream[Symbol.dispose]();
      const report = assertRunEnded(await running, 5, 'partial');
      assertSteps(report, { defragment: ['failed', 'member-slow'] });
      assert.equal(countCalls(proxied, 'Maintenance/Defragment'), 1);
      const { defragmented, unavailableSeconds = 0, before, after } = getMember(report, name);
      assert.ok(defragmented && unavailableSeconds >= 6, `${unavailableSeconds} s`);
      assert.ok((after?.dbSize ?? Number.NaN) < (before?.dbSize ?? 0));
      await assertUnlocked(proxied.cluster);
    });
  }

  // member-dies-inside.test.ts has a member that comes back.
  test('the run ends if a member dies during its defragmentation and stays down', async () => {
    beforeFirst(proxied, 'Maintenance/Defragment', (name) => findMember(proxied, name).kill());
    const result = await runJob(proxied.env({ DEFRAG_TIMEOUT: '2s' }));
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, { defragment: ['failed', 'defrag-unresponsive'] });
    const [victim, ...others] = listLoggedMembers(result.lines, 'member defragmenting');
    const { defragmented, unavailableSeconds = 0, after } = getMember(report, String(victim));
    assert.deepEqual([others, defragmented, after], [[], false, undefined]);
    assert.ok(unavailableSeconds >= 2);
    await assertUnlocked(proxied.cluster);
  });
});
