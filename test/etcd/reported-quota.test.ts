import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { runJson, runCommand } from '../support/process/run-command.ts';
import { MIB } from '../support/util/units.ts';

test('with QUOTA_PREFER_REPORTED, QUOTA_BYTES counts only for a member that reports no quota, and only if its file fits', async () => {
  // As on k3s and RKE2, there are no metrics on the client URL.
  const options = { httpElsewhere: true, quotaBytes: 64 * MIB };
  await using silent = await startCluster({ ...options, version: '3.5' });
  await using reporting = await startCluster(options);
  for (const [cluster, fallback, quota, finding] of [
    [silent, '32Mi', { kind: 'known', bytes: 32 * MIB }, /of its quota of 32\.0 MiB/],
    [silent, '8Ki', { kind: 'assumed', bytes: 2048 * MIB }, /no member reports its quota/],
    [reporting, '32Mi', { kind: 'known', bytes: 64 * MIB }, /of its quota of 64\.0 MiB/],
  ] as const) {
    const env = { ...cluster.env, QUOTA_BYTES: fallback, QUOTA_PREFER_REPORTED: 'true' };
    assert.deepEqual((await runJson(['status'], env)).members[0].quota, quota);
    assert.match((await runCommand(['guard'], env)).stdout, finding);
  }
});
