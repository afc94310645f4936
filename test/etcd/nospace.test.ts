import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { fill, fillWithHistory } from '../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, QUOTA, startFullCluster } from '../support/etcd/full-cluster.ts';
import { listLoggedMembers, hasMessage } from '../support/run/log-lines.ts';
import { startProxiedCluster, beforeFirst } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember, getReport } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { MIB } from '../support/util/units.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';

const unlimitedThird = (index: number) => (index === 2 ? ['--quota-backend-bytes=-1'] : []);

describe('NOSPACE', () => {
  test('the alarm stays with ALARM_DISARM=false, and without a backup unless that is confirmed', async () => {
    await using proxied = await startFullCluster();
    const { cluster } = proxied;
    const report = assertRunEnded(
      await runJob(proxied.env({ ...QUOTA_RULE_ONLY, ALARM_DISARM: 'false' })),
      0,
      'ok',
    );
    assertSteps(report, { defragment: 'done', disarm: ['skipped', 'step-disabled'] });
    const off = { BACKUP_ENABLED: 'false', COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' };
    const unconfirmed = getReport(await runJob(proxied.env(off)));
    assertSteps(unconfirmed, { disarm: ['skipped', 'step-disabled'] });
    assertMentions(unconfirmed.steps.disarm.reason, 'BACKUP_SKIP_CONFIRMED');
    assert.match(await cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);
    assertRunEnded(await runJob(proxied.env({ ...off, BACKUP_SKIP_CONFIRMED: 'true' })), 0, 'ok');
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
  });

  test('if the settings keep enough history, the advice is to compact it, although live data is the larger part', async () => {
    await using proxied = await startProxiedCluster();
    await fill(proxied.cluster, { keys: 170, valueBytes: 65_536 });
    await fill(proxied.cluster, { keys: 4, valueBytes: 65_536, overwrites: 19 });
    await setAlarm(proxied.cluster, 'NOSPACE');
    const env = {
      ...QUOTA_RULE_ONLY,
      QUOTA_BYTES: '16Mi',
      COMPACTION_RETENTION: '10000',
      COMPACTION_SHORTEN_WHEN_FULL: 'false',
    };
    const { error, usage } = assertRunEnded(await runJob(proxied.env(env)), 5, 'partial', 'etcd-still-full');
    assert.ok(usage && usage.total.historyBytes < usage.total.liveBytes);
    assertMentions(error, 'COMPACTION_SHORTEN_WHEN_FULL=true');
    assertRunEnded(await runJob(proxied.env({ ...env, COMPACTION_SHORTEN_WHEN_FULL: 'true' })), 0, 'ok');
  });

  test("QUOTA_BYTES overrides the member's quota: from 98 % of it nothing is disarmed", async () => {
    await using proxied = await startFullCluster();
    const { cluster } = proxied;
    const report = assertRunEnded(await runJob(proxied.env({ QUOTA_BYTES: '100Ki' })), 5, 'partial');
    assertSteps(report, { defragment: 'done', disarm: ['refused', 'etcd-still-full'] });
    assertMentions(report.steps.disarm.reason, 'QUOTA_BYTES', '0.1 MiB');
    assert.match(await cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);

    const again = assertRunEnded(await runJob(proxied.env({ QUOTA_BYTES: '1Gi' })), 0, 'ok');
    assertSteps(again, { disarm: 'done' });
    assert.equal(await cluster.etcdctl('alarm', 'list'), '');
  });

  test('three members, one without a quota: every one is freed, then the alarms are disarmed', async () => {
    await using proxied = await startFullCluster({ size: 3, extraArgs: unlimitedThird });
    const { cluster } = proxied;
    const result = await runJob(proxied.env(QUOTA_RULE_ONLY));
    const report = assertRunEnded(result, 0, 'ok');
    assertSteps(report, { disarm: 'done' });
    const freed = listLoggedMembers(result.lines, 'member defragmented');
    assert.deepEqual(new Set(freed), new Set(['m0', 'm1']), 'the third has no quota to reach');
    assert.equal(getMember(report, 'm2').defragmented, false);
    assert.equal(await cluster.etcdctl('alarm', 'list'), '');
    for (const member of cluster.members) assert.match(await member.etcdctl('put', 'a', 'b'), /OK/);
    assert.ok(result.lines.some(hasMessage('alarm NOSPACE disarmed, the cluster takes writes again')));
    await assertUnlocked(cluster);
  });

  test('a database that fills up during the backup is freed after a second backup', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    const { cluster } = proxied;
    beforeFirst(proxied, 'Maintenance/Snapshot', () => fillWithHistory(cluster));
    const report = assertRunEnded(await runJob(proxied.env(QUOTA_RULE_ONLY)), 0, 'ok');
    assertSteps(report, { lock: 'done', disarm: 'done' });
    assert.ok(report.firstBackup);
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
  });

  test('with the defaults, a database at 85 % of its quota is freed before it is full', async () => {
    // The size of the file depends on how often etcd commits. So the quota follows from the size, and etcd has none to hit.
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, { keys: 1, valueBytes: 32_768, overwrites: 2_600, compressible: true });
    await waitForStableSize(cluster);
    const { dbSizeInUse } = await cluster.member(0).status();
    const QUOTA_BYTES = String(Math.round(dbSizeInUse / 0.85));
    const report = assertRunEnded(await runInNewStore({ ...cluster.env, QUOTA_BYTES }), 0, 'ok');
    assertSteps(report, { compact: 'done', defragment: 'done' });
    assert.partialDeepStrictEqual(report.compaction, { window: 1000, windowFrom: 'DEFRAG_QUOTA_USAGE' });
    assert.ok((getMember(report, 'm0').after?.dbSize ?? Number.NaN) < dbSizeInUse / 2);
  });

  test('a database that fills up during the backup is freed by the same run if the backup has enough history', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await fill(cluster, { keys: 1, valueBytes: 32_768, overwrites: 280 });
    beforeFirst(proxied, 'Maintenance/Snapshot', async () => {
      await fill(cluster, { keys: 1, valueBytes: 32_768, overwrites: 200 });
      await waitForStableSize(cluster);
      await setAlarm(cluster, 'NOSPACE');
    });
    const env = { ...QUOTA_RULE_ONLY, QUOTA_BYTES: String(QUOTA), COMPACTION_RETENTION: '10000' };
    const report = assertRunEnded(await runJob(proxied.env(env)), 0, 'ok');
    assertSteps(report, { compact: 'done', defragment: 'done', disarm: 'done' });
    assert.equal(report.compaction?.windowFrom, 'NOSPACE');
    assert.ok(report.warningCodes.includes('retention-adjusted'));
  });

  test('one key of 1 MiB that is rewritten until a quota of 8 MiB is reached leaves room afterwards', async () => {
    await using cluster = await startCluster({ quotaBytes: 8 * MIB });
    const put = () => cluster.etcdctlWithInput('x'.repeat(MIB), 'put', 'key');
    const fillUp = () =>
      assert.rejects(async () => {
        for (;;) await put();
      }, /database space exceeded/);
    await fillUp();
    const off = getReport(await runInNewStore({ ...cluster.env, COMPACTION_SHORTEN_WHEN_FULL: 'false' }));
    assertMentions([off.steps.disarm.reason, ...off.warnings].join(), 'COMPACTION_SHORTEN_WHEN_FULL=true');
    await fillUp();

    const report = assertRunEnded(await runInNewStore(cluster.env), 0, 'ok');
    assertSteps(report, { compact: 'done', defragment: 'done', disarm: 'done' });
    assert.equal(report.compaction?.window, 0);
    assert.ok(report.warningCodes.includes('retention-adjusted'));
    // The file has the value that is left, and the copies of its page from writes of the lock. Each further write copies
    // a page with up to five values, so only a few are certain to fit.
    const { dbSize } = await cluster.member(0).status();
    assert.ok(dbSize < 5 * MIB, `${dbSize} bytes`);
    for (let write = 0; write < 2; write += 1) assert.match(await put(), /OK/);
  });

  test('a manually compacted database is still defragmented, although its size in use is stale', async () => {
    await using proxied = await startFullCluster();
    const { cluster } = proxied;
    const { revision } = await cluster.member(0).status();
    await cluster.etcdctl('compaction', String(revision), '--physical');
    const report = assertRunEnded(await runJob(proxied.env(QUOTA_RULE_ONLY)), 0, 'ok');
    assertSteps(report, { compact: ['skipped', 'step-not-needed'], defragment: 'done', disarm: 'done' });
  });

  test('a quota that no member reports is an assumption: it blocks no disarm, and is in no metric, manifest or forecast', async () => {
    await using proxied = await startFullCluster(untoldQuota);
    await using folder = await scratchFolder('metrics');
    const metrics = join(folder.path, 'metrics.prom');
    const result = await runJob(proxied.env({ ...QUOTA_RULE_ONLY, METRICS_TEXTFILE: metrics }));
    const report = assertRunEnded(result, 0, 'ok');
    assertSteps(report, { defragment: 'done', disarm: 'done' });
    assert.ok(report.warningCodes.includes('quota-unknown'));
    assert.equal(getMember(report, 'm0').quotaBytes, undefined);
    assert.equal(report.forecast, undefined);
    const text = await readFile(metrics, 'utf8');
    assert.match(text, /etcd_upkeep_member_db_size_bytes/);
    assert.doesNotMatch(text, /^etcd_upkeep_\w*quota/m);
    assert.equal((await readSingleBackup(proxied.store)).manifest.database?.quota, undefined);
    assert.equal(await proxied.cluster.etcdctl('alarm', 'list'), '');
  });

  test('if NOSPACE returns and no member reports a quota: exit 5, and the report says to set the quota', async () => {
    await using proxied = await startProxiedCluster(untoldQuota);
    const raise = () => setAlarm(proxied.cluster, 'NOSPACE');
    await raise();
    // Raises the alarm again at the write that tests the disarm, as if the quota were full again.
    proxied.before('Lease/LeaseGrant', raise);
    const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(report, { backup: 'done', disarm: ['failed', 'etcd-still-full'] });
    assertMentions(report.steps.disarm.reason, 'QUOTA_BYTES', 'm0');
    assert.match(await proxied.cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);
  });
});

/** Before 3.6.6 only `/metrics` reports the quota, and this moves it away from the client URL. */
const untoldQuota: ClusterOptions = { version: '3.5', httpElsewhere: true };

test('with the defaults, a run at NOSPACE also compacts history within COMPACTION_RETENTION', async () => {
  await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
  const { cluster } = proxied;
  await fillWithHistory(cluster, 32_768);
  const defaults = { ...cluster.env, BACKUP_STORE: `file://${proxied.store}` };

  const off = await runJob({ ...defaults, COMPACTION_SHORTEN_WHEN_FULL: 'false' });
  const full = assertRunEnded(off, 5, 'partial');
  assertSteps(full, { compact: ['skipped', 'step-not-needed'], disarm: ['refused', 'etcd-still-full'] });
  assertMentions(full.error, 'COMPACTION_SHORTEN_WHEN_FULL=true');
  await assert.rejects(cluster.etcdctl('put', 'a', 'b'), /database space exceeded/);

  const report = assertRunEnded(await runJob(defaults), 0, 'ok');
  assertSteps(report, { compact: 'done', defragment: 'done', disarm: 'done' });
  assert.deepEqual([report.compaction?.window, report.compaction?.windowFrom], [100, 'NOSPACE']);
  assert.ok(report.warningCodes.includes('retention-adjusted'));
  assert.ok((getMember(report, 'm0').after?.dbSize ?? QUOTA) < QUOTA / 2);
  assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
});
