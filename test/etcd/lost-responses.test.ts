import assert from 'node:assert/strict';
import { after as afterAll, before as beforeAll, beforeEach, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { LostResponse } from '../support/proxies/call-proxy.ts';
import type { Member } from '../support/etcd/cluster.ts';
import { recoverAndFill } from '../support/etcd/fragmented-members.ts';
import { startFullCluster } from '../support/etcd/full-cluster.ts';
import { listLoggedMembers, hasMessage } from '../support/run/log-lines.ts';
import { type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { stallSnapshot } from '../support/proxies/stalled-snapshot.ts';
import { awaitOrTimeOut } from '../support/util/wait.ts';

const SIZE = 3;
const WAYS: readonly LostResponse[] = ['cut', 'cancel', 'goaway'];
/** The wording of the report for each way to lose a response. */
const HOW_TOLD = { cut: /dropped|connection failed/, cancel: /cancelled/, goaway: /refused more requests/ };

describe('a lost response', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster({ size: SIZE });
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  beforeEach(() => recoverAndFill(proxied));

  const memberNamed = (name: string): Member => {
    const found = proxied.cluster.members.find((member) => member.name === name);
    assert.ok(found);
    return found;
  };

  for (const way of WAYS) {
    test(`if a defragmentation response is lost (${way}), the smaller file counts as success, and the other members follow`, async () => {
      let first: string | undefined;
      proxied.before('Maintenance/Defragment', (name) => {
        first ??= name;
        return name === first ? way : undefined;
      });
      const result = await runJob(proxied.env());
      const report = assertRunEnded(result, 0, 'ok');
      assertSteps(report, { defragment: ['done', /3 of 3 members defragmented/] });
      const { defragmented, reason, before, after } = getMember(report, String(first));
      assert.ok(defragmented);
      assert.match(reason, /its file went from [\d.]+ MiB to [\d.]+ MiB, although its response was lost/);
      assert.ok((after?.dbSize ?? Number.NaN) < (before?.dbSize ?? 0) / 2);
      await assertUnlocked(proxied.cluster);
    });

    test(`if the response of a running defragmentation is lost (${way}), no other member is touched until this one responds`, async () => {
      const begun = Promise.withResolvers<Member>();
      let stream: Disposable | undefined;
      proxied.before('Maintenance/Defragment', async (name) => {
        if (stream !== undefined) return undefined;
        stream = await stallSnapshot(memberNamed(name));
        begun.resolve(memberNamed(name));
        return way;
      });
      await using job = await startJob(proxied.env({ DEFRAG_TIMEOUT: '3s', ETCDCTL_COMMAND_TIMEOUT: '1s' }));
      const member = await awaitOrTimeOut(begun.promise, 'a defragmentation');
      // Longer than DEFRAG_TIMEOUT, which must not limit the wait after a lost response.
      await sleep(5_000);
      assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), [member.name]);
      assert.ok(job.lines.some(hasMessage('member does not answer yet, waiting for it')));
      stream?.[Symbol.dispose]();
      const report = assertRunEnded(await job.finished, 5, 'partial');
      assertSteps(report, { defragment: ['failed', /it was defragmented, but took [\d.]+ s, longer than/] });
      assert.ok(getMember(report, member.name).defragmented);
      assert.deepEqual(listLoggedMembers(job.lines, 'member defragmenting'), [member.name]);
      await assertUnlocked(proxied.cluster);
    });

    test(`if a compaction response is lost (${way}), the request is retried and succeeds`, async () => {
      let lost = 0;
      proxied.before('KV/Compact', () => {
        lost += 1;
        return lost === 1 ? way : undefined;
      });
      const result = await runJob(proxied.env({ DEFRAG_ENABLED: 'false' }));
      const report = assertRunEnded(result, 0, 'ok');
      assertSteps(report, { compact: ['done', /compacted to \d+/] });
      const told = result.lines.find(hasMessage('answer of a compaction lost, asking again'));
      assert.match(String(told?.reason), HOW_TOLD[way]);
      await assertUnlocked(proxied.cluster);
    });
  }

  test('if a MoveLeader response is lost, the run checks which member leads', async () => {
    const leader = await proxied.cluster.leader();
    proxied.before('Maintenance/MoveLeader', async (_name, request) => {
      // The transfer completes before its response is lost.
      const heir = proxied.cluster.members.find(({ id }) => id === targetOf(request));
      assert.ok(heir);
      await proxied.cluster.moveLeaderTo(heir);
      return { code: 1, message: 'context canceled' };
    });
    const result = await runJob(proxied.env({ DEFRAG_MOVE_LEADER: 'true' }));
    const report = assertRunEnded(result, 0, 'ok');
    assertSteps(report, { defragment: ['done', /3 of 3/] });
    assert.equal(listLoggedMembers(result.lines, 'member defragmenting')[2], leader.name);
  });

  test('a hash request that exceeds its deadline is not retried, to spare the member', async () => {
    proxied.before('Maintenance/HashKV', () => ({ code: 4, message: 'context deadline exceeded' }));
    const report = assertRunEnded(await runJob(proxied.env()), 0, 'ok');
    assert.match(report.warnings.join('; '), /hashes could not be compared: .* returned no hash at revision/);
    const asked = proxied.proxies.flatMap(({ calls }) => calls.filter((it) => it === 'Maintenance/HashKV'));
    assert.equal(asked.length, 1);
  });

  test('a refused defragmentation is reported as a refusal, not as a lost response', async () => {
    proxied.before('Maintenance/Defragment', () => ({ code: 7, message: 'etcdserver: permission denied' }));
    const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(report, {
      defragment: ['failed', /etcd did not defragment it: etcdserver: permission denied/],
    });
  });
});

test('if a disarm response is lost, the run checks the alarm list', async () => {
  await using proxied = await startFullCluster();
  const { cluster } = proxied;
  proxied.before('Maintenance/Alarm', (_name, request) => (isDisarm(request) ? 'cancel' : undefined));
  const report = assertRunEnded(await runJob(proxied.env()), 0, 'ok');
  assertSteps(report, { disarm: ['done', /NOSPACE disarmed, and a write works/] });
  assert.equal(await cluster.etcdctl('alarm', 'list'), '');
});

/** The first field of an Alarm request is its action: 2 deactivates; a request that only reads leaves it out. */
const isDisarm = (request: Buffer): boolean => request[5] === 0x08 && request[6] === 2;

/** The one field of a MoveLeader request, a varint, in hexadecimal. */
function targetOf(request: Buffer): string {
  const varint = request.subarray(6);
  return [...varint].reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 0x7f), 0n).toString(16);
}
