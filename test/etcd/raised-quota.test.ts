import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fillWithLiveData } from '../support/etcd/fill.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { assertCheck } from '../support/run/check.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { getReport } from '../support/run/report.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { MIB } from '../support/util/units.ts';

// Live data fills etcd, QUOTA_BYTES is set, and the operator raises etcd's quota as the run advises.

const [OLD, RAISED] = [8 * MIB, 32 * MIB];
const NAMES = ['QUOTA_BYTES', 'etcd.quotaBytes'];

async function startFullCluster(options: ClusterOptions = {}) {
  // etcd commits each write at once, so it refuses as early as it ever does.
  const cluster = await startCluster({ ...options, quotaBytes: OLD, extraArgs: ['--backend-batch-limit=1'] });
  await fillWithLiveData(cluster);
  return Object.assign(cluster, {
    run: (env: Record<string, string>) => runInNewStore({ ...cluster.env, ...env }),
    async setQuota(bytes: number, member = cluster.member(0)): Promise<void> {
      await member.stop();
      await member.start({ extraArgs: [`--quota-backend-bytes=${bytes}`] });
    },
  });
}

const SETTING = { QUOTA_BYTES: String(OLD) };

for (const [version, quota] of [
  ['3.6', RAISED],
  ['3.5', RAISED],
  ['3.6', -1],
] as const)
  test(`etcd ${version} reports the quota ${quota}: the refusal names the setting, and an empty value ends NOSPACE`, async () => {
    await using cluster = await startFullCluster({ version });
    const before = assertRunEnded(await cluster.run(SETTING), 5, 'partial', 'etcd-still-full');
    assertMentions(before.error, '--quota-backend-bytes', 'kubeadm-config', ...NAMES);
    assert.ok(!before.warningCodes.includes('config-suspicious'));

    await cluster.setQuota(quota);
    const values = [OLD, ...(quota > 0 ? [quota] : [])].map((bytes) => `${bytes / MIB}.0 MiB`);
    const { error, warnings, warningCodes } = assertRunEnded(await cluster.run(SETTING), 5, 'partial');
    assertMentions(error, ...NAMES, ...values);
    assert.doesNotMatch(error ?? '', /--quota-backend-bytes|Delete/);
    assertMentions(warnings[warningCodes.indexOf('config-suspicious')], ...NAMES, ...values);

    const { store, ...repaired } = await cluster.run({ QUOTA_BYTES: '' });
    assertSteps(assertRunEnded(repaired, 0, 'ok'), { disarm: 'done' });
    await cluster.etcdctl('put', 'key', 'value');
    const env = { ...cluster.env, BACKUP_STORE: store };
    if (quota > 0) await assertCheck({ ...env, QUOTA_BYTES: String(quota) }, 0);
    await assertCheck({ ...env, QUOTA_BYTES: '1Gi' }, 0, 'warning cluster: config-suspicious');
    await assertCheck({ ...env, QUOTA_BYTES: '1Gi', QUOTA_PREFER_REPORTED: 'true' }, 0);
  });

test('with an empty value, NOSPACE stays until the quota of every member is raised', async () => {
  await using cluster = await startFullCluster({ size: 3 });
  const env = { QUOTA_BYTES: '', DEFRAG_WAIT: '0s' };
  await cluster.setQuota(RAISED);
  assertMentions(
    assertRunEnded(await cluster.run(env), 5, 'partial', 'etcd-still-full').error,
    'every member',
  );
  for (const member of cluster.members.slice(1)) await cluster.setQuota(RAISED, member);
  assertRunEnded(await cluster.run(env), 0, 'ok');
  await cluster.etcdctl('put', 'key', 'value');
});

for (const QUOTA_PREFER_REPORTED of ['false', 'true'])
  test(`a member reports no quota, QUOTA_PREFER_REPORTED=${QUOTA_PREFER_REPORTED}: the advice is to raise both`, async () => {
    await using cluster = await startFullCluster({ version: '3.5', httpElsewhere: true });
    const { error, warningCodes } = getReport(await cluster.run({ ...SETTING, QUOTA_PREFER_REPORTED }));
    assertMentions(error, '--quota-backend-bytes', ...NAMES);
    assert.ok(!warningCodes.includes('config-suspicious'));
    await cluster.setQuota(RAISED);
    assertRunEnded(await cluster.run({ QUOTA_BYTES: String(RAISED), QUOTA_PREFER_REPORTED }), 0, 'ok');
    await cluster.etcdctl('put', 'key', 'value');
  });
