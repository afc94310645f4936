import assert from 'node:assert/strict';
import { after, beforeEach, test } from 'node:test';
import type { LostResponse } from '../support/proxies/call-proxy.ts';
import { recoverAndFill } from '../support/etcd/fragmented-members.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertMentions } from '../support/util/mentions.ts';

const SIZE = 3;
/** The idempotent calls: reads, and the writes of the lock. */
const IDEMPOTENT_CALLS = [
  'Maintenance/Status',
  'Cluster/MemberList',
  'KV/Range',
  'Lease/LeaseGrant',
  'KV/Txn',
  'KV/Put',
  'Maintenance/HashKV',
];
const WAYS: readonly LostResponse[] = ['cut', 'cancel', 'goaway'];

const proxied = await startProxiedCluster({ size: SIZE });
after(() => proxied[Symbol.asyncDispose]());
beforeEach(() => recoverAndFill(proxied));

for (const way of WAYS) {
  test(`an idempotent request is retried if its response is lost (${way}), and the run succeeds`, async () => {
    const lost = new Map<string, number>();
    for (const method of IDEMPOTENT_CALLS) {
      proxied.before(method, () => {
        const calls = (lost.get(method) ?? 0) + 1;
        lost.set(method, calls);
        // Skips the Status calls of the member discovery.
        return calls === (method === 'Maintenance/Status' ? SIZE + 1 : 1) ? way : undefined;
      });
    }
    const result = await runJob(proxied.env());
    const report = assertRunEnded(result, 0, 'ok');
    assertSteps(report, { lock: 'done', compact: 'done', defragment: 'done' });
    assert.ok(report.members.every(({ defragmented }) => defragmented));
    assert.deepEqual(report.warnings, []);
    // A second, unused lease may remain until it expires.
    assert.equal(await proxied.cluster.etcdctl('get', 'etcd-upkeep/lock'), '');
  });
}

test('if a defragmentation response is lost and the file is no smaller, the step fails without a retry', async () => {
  proxied.before('Maintenance/Defragment', () => ({ code: 1, message: 'context canceled' }));
  const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
  assertSteps(report, { defragment: ['failed', 'defrag-failed'] });
  assertMentions(report.error, 'context canceled');
  assert.ok(report.members.every(({ defragmented }) => !defragmented));
  const calls = proxied.proxies.flatMap((proxy) => proxy.calls);
  assert.equal(calls.filter((method) => method === 'Maintenance/Defragment').length, 1);
});

test('if every compaction response is lost, the compaction is reported as unfinished', async () => {
  proxied.before('KV/Compact', () => 'cancel');
  const result = await runJob(proxied.env());
  const report = assertRunEnded(result, 5, 'partial');
  assertSteps(report, { compact: ['failed', 'member-slow'], defragment: 'skipped' });
});
