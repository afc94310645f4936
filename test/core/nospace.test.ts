import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fillWithLiveData } from '../support/etcd/fill.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { QUOTA_RULE_ONLY, QUOTA, startFullCluster } from '../support/etcd/full-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { assertMentions } from '../support/util/mentions.ts';

test('at NOSPACE a run compacts, defragments and disarms the alarm, and writes work again', async () => {
  await using proxied = await startFullCluster();
  const { cluster } = proxied;
  await assert.rejects(cluster.etcdctl('put', 'a', 'b'), /database space exceeded/);
  const result = await runJob(proxied.env(QUOTA_RULE_ONLY));
  const report = assertRunEnded(result, 0, 'ok');
  assert.ok(report.warningCodes.includes('etcd-nospace'));
  assertSteps(report, { lock: 'done', backup: 'done', compact: 'done', defragment: 'done', disarm: 'done' });
  assert.ok((getMember(report, 'm0').after?.dbSize ?? QUOTA) < QUOTA / 4);
  assert.ok(report.reclaimedBytes > QUOTA / 2);
  assert.equal(await cluster.etcdctl('alarm', 'list'), '');
  assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
  assert.deepEqual((await readSingleBackup(proxied.store)).manifest.problems, []);
  await assertUnlocked(cluster);
});

test('live data that fills the quota keeps the alarm on, exit code 5, and the report says what to do', async () => {
  await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
  await fillWithLiveData(proxied.cluster);
  const { cluster } = proxied;
  const report = assertRunEnded(await runJob(proxied.env(QUOTA_RULE_ONLY)), 5, 'partial');
  assertSteps(report, { backup: 'done', disarm: ['refused', 'etcd-still-full'] });
  assertMentions(report.error, 'm0', `${QUOTA / 2 ** 20}.0 MiB`, '--quota-backend-bytes');
  assert.match(await cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);
  await assert.rejects(cluster.etcdctl('put', 'a', 'b'), /database space exceeded/);
});
