import assert from 'node:assert/strict';
import { after as afterAll, before as beforeAll, beforeEach, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Member } from '../support/etcd/cluster.ts';
import { recoverAndFill } from '../support/etcd/fragmented-members.ts';
import { listLoggedMembers, hasMessage } from '../support/run/log-lines.ts';
import { type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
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
    assertSteps(report, { defragment: ['done', /3 of 3 members defragmented/] });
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
      const target = targetOf(request);
      heir = followers.find(({ id }) => id === target);
      await heir?.pause();
    });
    const result = await runJob(proxied.env({ DEFRAG_MOVE_LEADER: 'true', ETCDCTL_COMMAND_TIMEOUT: '8s' }));
    heir?.resume();
    const report = assertRunEnded(result, 5, 'partial');
    assert.ok(heir);
    assertSteps(report, {
      defragment: ['refused', /the leader was not defragmented: m\d .* did not take the leadership/],
    });
    assert.equal(getMember(report, leader.name).defragmented, false);
    for (const { name } of followers) assert.ok(getMember(report, name).defragmented);
    assert.ok(!proxied.proxy(leader.id).calls.includes('Maintenance/Defragment'));
    // The aborted transfer may still complete when that member resumes, so the leader is not checked.
    await assertUnlocked(cluster);
  });

  /** Runs the job with defragmentations that take at least two seconds. @returns its leader transfer */
  async function runSlowly(env: Record<string, string> = {}) {
    const { leader } = await rolesIn(proxied);
    let isDelayed = false;
    proxied.before('Maintenance/Defragment', async () => {
      if (!isDelayed) await sleep(2_000);
      isDelayed = true;
    });
    const result = await runJob(proxied.env({ LOCK_TTL: '60s', ...env }));
    const { leaderTransfer } = assertRunEnded(result, 0, 'ok');
    assert.equal(listLoggedMembers(result.lines, 'member defragmenting')[2], leader.name);
    assert.equal((await proxied.cluster.leader()) !== leader, leaderTransfer !== undefined);
    return leaderTransfer;
  }

  const etcdctl = (...words: string[]) => proxied.cluster.etcdctl(...words);
  const grantLease = async (seconds: number): Promise<string> =>
    String((await etcdctl('lease', 'grant', String(seconds))).split(' ')[1]);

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
    await using _renewed = repeat('keep-alive', '--once', await grantLease(3600));
    await using _short = repeat('grant', '5');
    assert.equal(await runSlowly(), undefined);
  });

  test('by default the leadership moves if the pause puts a renewed lease at risk', async () => {
    const id = await grantLease(5);
    await using _renewed = repeat('keep-alive', '--once', id);
    assert.ok((await runSlowly())?.reason.includes(id.replace(/^0+/, '')));
  });

  test("by default the leadership moves if the pause puts the run's own lock at risk", async () => {
    assert.match(String((await runSlowly({ LOCK_TTL: '5s' }))?.reason), /LOCK_TTL/);
  });

  test('with DEFRAG_MOVE_LEADER=false the leader is defragmented last and keeps its leadership', async () => {
    const { cluster } = proxied;
    const { leader } = await rolesIn(proxied);
    const result = await runJob(proxied.env({ DEFRAG_MOVE_LEADER: 'false' }));
    assertRunEnded(result, 0, 'ok');
    assert.equal(listLoggedMembers(result.lines, 'member defragmenting')[2], leader.name);
    assert.equal(await cluster.leader(), leader);
    assert.ok(proxied.proxies.every(({ calls }) => !calls.includes('Maintenance/MoveLeader')));
  });

  test('a defragmentation slower than DEFRAG_TIMEOUT is waited for, and no other member is touched', async () => {
    const { cluster } = proxied;
    const slow = slowDefragmentation(proxied);
    await using job = await startJob(proxied.env({ DEFRAG_TIMEOUT: '3s', ETCDCTL_COMMAND_TIMEOUT: '2s' }));
    const member = await slow.begun;
    await sleep(5_000);
    assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), [member.name]);
    slow.release();
    const result = await job.finished;
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, {
      defragment: [
        'failed',
        /it was defragmented, but took .* s, longer than DEFRAG_TIMEOUT \(3 s\).*No other member was defragmented/,
      ],
    });
    assert.deepEqual(listLoggedMembers(result.lines, 'member defragmenting'), [member.name]);
    const { defragmented, unavailableSeconds = 0, before, after } = getMember(report, member.name);
    assert.ok(defragmented);
    assert.ok(unavailableSeconds >= 5 && unavailableSeconds < 9, `it says ${unavailableSeconds} s`);
    assert.ok((after?.dbSize ?? 0) < (before?.dbSize ?? 0));
    for (const other of report.members) if (other.name !== member.name) assert.ok(!other.defragmented);
    await assertUnlocked(cluster);
  });

  test('the run ends if a member dies during its defragmentation and stays down', async () => {
    const { cluster } = proxied;
    let victim: Member | undefined;
    proxied.before('Maintenance/Defragment', async (name) => {
      victim = cluster.members.find((member) => member.name === name);
      await victim?.kill();
    });
    const result = await runJob(proxied.env({ DEFRAG_TIMEOUT: '3s' }));
    const report = assertRunEnded(result, 5, 'partial');
    assert.ok(victim);
    assertSteps(report, {
      defragment: ['failed', /it has not responded since its defragmentation started .*Check its log/],
    });
    assert.deepEqual(listLoggedMembers(result.lines, 'member defragmenting'), [victim.name]);
    const { defragmented, unavailableSeconds = 0, after } = getMember(report, victim.name);
    assert.equal(defragmented, false);
    assert.ok(unavailableSeconds >= 3);
    assert.equal(after, undefined, 'nothing is claimed of a member that was not seen again');
    await assertUnlocked(cluster);
  });

  test('a member that dies during its defragmentation and comes back is not reported as defragmented', async () => {
    const { cluster } = proxied;
    let victim: Member | undefined;
    proxied.before('Maintenance/Defragment', async (name) => {
      victim = cluster.members.find((member) => member.name === name);
      await victim?.kill();
      void victim?.start();
    });
    const result = await runJob(proxied.env());
    const report = assertRunEnded(result, 5, 'partial');
    assert.ok(victim);
    assertSteps(report, {
      defragment: [
        'failed',
        /the result of its defragmentation is unknown: its response was lost .*its file is no smaller.*No other member was defragmented/,
      ],
    });
    assert.deepEqual(listLoggedMembers(result.lines, 'member defragmenting'), [victim.name]);
    assert.equal(getMember(report, victim.name).defragmented, false);
    await cluster.waitHealthy();
    await assertUnlocked(cluster);
  });
});

/** Holds the first defragmentation open with a snapshot stream, as a slow disk would, until it is released. */
function slowDefragmentation({ cluster, before }: ProxiedCluster): {
  begun: Promise<Member>;
  release: () => void;
} {
  const begun = Promise.withResolvers<Member>();
  let stream: Disposable | undefined;
  before('Maintenance/Defragment', async (name) => {
    if (stream !== undefined) return;
    const member = cluster.members.find((it) => it.name === name);
    assert.ok(member);
    stream = await stallSnapshot(member);
    begun.resolve(member);
  });
  return {
    begun: awaitOrTimeOut(begun.promise, 'a defragmentation'),
    release: () => stream?.[Symbol.dispose](),
  };
}

/** The one field of a MoveLeader request, a varint, in hexadecimal. */
function targetOf(request: Buffer): string {
  const varint = request.subarray(6);
  return [...varint].reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 0x7f), 0n).toString(16);
}
