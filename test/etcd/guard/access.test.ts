import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runJob } from '../../support/process/run-job.ts';
import { MIB } from '../../support/util/units.ts';
import {
  runCommand,
  assertCommandEnded,
  runJson,
  assertCommandRefused,
} from '../../support/process/run-command.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const auth = { user: 'root', password: 'päss:word' };
const args = ['guard'];

for (const version of ['3.4', '3.5', '3.7'] as const) {
  test(`the guard reads the quota of etcd ${version} with TLS and a password, and reports a wrong one`, async () => {
    await using cluster = await startCluster({
      size: version === '3.5' ? 3 : 1,
      version,
      tls: true,
      auth,
      quotaBytes: 64 * MIB,
    });
    const { lines } = assertCommandEnded(await runJob(cluster.env, { args }), 0);
    assert.deepEqual([lines.length, lines[0]?.msg], [1, 'no run is needed']);
    assertMentions(String(lines[0]?.reason), '64.0 MiB');
    await assertCommandRefused(args, { ...cluster.env, ETCDCTL_PASSWORD: 'wrong' }, 2, 'etcd-access-denied');
    await Promise.all(cluster.members.map((member) => member.kill()));
    await assertCommandRefused(args, cluster.env, 3, 'etcd-unreachable', 'ECONNREFUSED');
  });
}

test('a check fails without a quorum, also on the node of the last member', async () => {
  await using cluster = await startCluster({ size: 3 });
  const [survivor, dead] = [cluster.member(0), cluster.member(1)];
  await Promise.all([dead.kill(), cluster.member(2).kill()]);
  for (const { clientUrl, dataDir } of [survivor, dead]) {
    const env = { ETCDCTL_ENDPOINTS: clientUrl, ETCD_DATA_DIR: dataDir, ETCDCTL_COMMAND_TIMEOUT: '1s' };
    await assertCommandRefused(args, { ...cluster.env, ...env }, 3, 'etcd-unreachable');
  }
});

test('with QUOTA_PREFER_REPORTED, QUOTA_BYTES counts only for a member that reports no quota, and only if its file fits', async () => {
  // As on k3s and RKE2, there are no metrics on the client URL.
  const options = { httpElsewhere: true, quotaBytes: 64 * MIB };
  await using silent = await startCluster({ ...options, version: '3.5' });
  await using reporting = await startCluster(options);
  for (const [cluster, fallback, quota, mention] of [
    [silent, '32Mi', { kind: 'known', bytes: 32 * MIB }, '32.0 MiB'],
    [silent, '8Ki', { kind: 'assumed', bytes: 2048 * MIB }, 'QUOTA_BYTES'],
    [reporting, '32Mi', { kind: 'known', bytes: 64 * MIB }, '64.0 MiB'],
  ] as const) {
    const env = { ...cluster.env, QUOTA_BYTES: fallback, QUOTA_PREFER_REPORTED: 'true' };
    assert.deepEqual((await runJson(['status'], env)).members[0].quota, quota);
    assertMentions((await runCommand(args, env)).stdout, mention);
  }
});
