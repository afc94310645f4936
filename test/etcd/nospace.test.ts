import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { fill } from '../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, fillToQuota, QUOTA, startFullCluster } from '../support/etcd/full-cluster.ts';
import { listLoggedMembers, hasMessage } from '../support/run/log-lines.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember, getReport } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { MIB } from '../support/util/units.ts';

const unlimitedThird = (index: number) => (index === 2 ? ['--quota-backend-bytes=-1'] : []);

describe('NOSPACE', { concurrency: 2 }, () => {
  test('the alarm stays with ALARM_DISARM=false, and without a backup unless that is confirmed', async () => {
    await using proxied = await startFullCluster();
    const { cluster } = proxied;
    const report = assertRunEnded(
      await runJob(proxied.env({ ...QUOTA_RULE_ONLY, ALARM_DISARM: 'false' })),
      0,
      'ok',
    );
    assertSteps(report, {
      defragment: 'done',
      disarm: ['skipped', /ALARM_DISARM is false/],
    });
    const off = { BACKUP_ENABLED: 'false', COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' };
    const unconfirmed = getReport(await runJob(proxied.env(off)));
    assertSteps(unconfirmed, { disarm: ['skipped', /BACKUP_SKIP_CONFIRMED/] });
    assert.match(await cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);
    assertRunEnded(await runJob(proxied.env({ ...off, BACKUP_SKIP_CONFIRMED: 'true' })), 0, 'ok');
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
  });

  test("QUOTA_BYTES overrides the member's quota: above 90 % of it nothing is disarmed", async () => {
    await using proxied = await startFullCluster();
    const { cluster } = proxied;
    const report = assertRunEnded(await runJob(proxied.env({ QUOTA_BYTES: '100Ki' })), 5, 'partial');
    assertSteps(report, { defragment: 'done', disarm: ['refused', /still uses \d+ of 102400 bytes/] });
    assert.match(await cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);

    const again = assertRunEnded(await runJob(proxied.env({ QUOTA_BYTES: '1Gi' })), 0, 'ok');
    assertSteps(again, { disarm: 'done' });
    assert.equal(await cluster.etcdctl('alarm', 'list'), '');
  });

  test('three members, one without a quota: every one is freed, then the alarms are disarmed', async () => {
    await using proxied = await startFullCluster({ size: 3, extraArgs: unlimitedThird });
    const { cluster } = proxied;
    const alarmed = (await cluster.etcdctl('alarm', 'list')).trim().split('\n').length;
    assert.ok(alarmed >= 1);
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

  test('a database that fills up during the backup is reported, and freed by the next run', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    const { cluster } = proxied;
    proxied.before('Maintenance/Snapshot', () => fillToQuota(proxied));
    const report = assertRunEnded(await runJob(proxied.env(QUOTA_RULE_ONLY)), 5, 'partial');
    assertSteps(report, {
      lock: 'done',
      disarm: ['refused', /NOSPACE was not disarmed: .*still uses.*written during this run: run again/],
    });
    proxied.before('Maintenance/Snapshot', () => {});
    assertSteps(assertRunEnded(await runJob(proxied.env(QUOTA_RULE_ONLY)), 0, 'ok'), { disarm: 'done' });
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
  });

  test('with the defaults, a database at 85 % of its quota is freed before it is full', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: 96 * MIB });
    const { cluster } = proxied;
    await fill(cluster, { keys: 1, valueBytes: 32_768, overwrites: 2_600 });
    const defaults = { ...cluster.env, BACKUP_STORE: `file://${proxied.store}` };
    const report = assertRunEnded(await runJob(defaults), 0, 'ok');
    assertSteps(report, { compact: ['done', /keeping 1000 revisions/], defragment: 'done' });
    assert.equal(report.compaction?.windowFrom, 'DEFRAG_QUOTA_USAGE');
    assert.ok((getMember(report, 'm0').after?.dbSize ?? Number.NaN) < 48 * MIB);
  });

  test('with the defaults, a database that fills up while the backup runs is freed by the same run', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: 96 * MIB });
    const { cluster } = proxied;
    await fill(cluster, { keys: 1, valueBytes: 32_768, overwrites: 1_900 });
    proxied.before('Maintenance/Snapshot', () =>
      assert.rejects(fill(cluster, { keys: 1, valueBytes: 32_768, overwrites: 3_000 }), /space exceeded/),
    );
    const defaults = { ...cluster.env, BACKUP_STORE: `file://${proxied.store}` };
    const result = await runJob(defaults);
    const plan = result.lines.find(hasMessage('plan'));
    assert.match(String(plan?.['compact']), /^nothing to do: .* within the 10000 revisions/);
    const report = assertRunEnded(result, 0, 'ok');
    assertSteps(report, { compact: ['done', /keeping 100 revisions/], defragment: 'done', disarm: 'done' });
    assert.ok(report.warnings.some((text) => /keeps only 100 revisions/.test(text)));
  });

  for (const { mebibytes, writes } of [
    { mebibytes: 16, writes: 4 },
    { mebibytes: 8, writes: 2 },
  ]) {
    test(`one key of 1 MiB that is rewritten until a quota of ${mebibytes} MiB is reached leaves room afterwards`, async () => {
      await using proxied = await startProxiedCluster({ quotaBytes: mebibytes * MIB });
      const { cluster } = proxied;
      const put = () => cluster.etcdctlWithInput('x'.repeat(MIB), 'put', 'key');
      await assert.rejects(async () => {
        for (;;) await put();
      }, /database space exceeded/);
      const defaults = { ...cluster.env, BACKUP_STORE: `file://${proxied.store}` };

      const off = getReport(await runJob({ ...defaults, COMPACTION_SHORTEN_WHEN_FULL: 'false' }));
      assert.match(
        [off.steps.disarm.reason, ...off.warnings].join('\n'),
        /Most of it is history.*lower COMPACTION_RETENTION or set COMPACTION_SHORTEN_WHEN_FULL=true/,
      );
      await assert.rejects(async () => {
        for (;;) await put();
      }, /database space exceeded/);

      const report = assertRunEnded(await runJob(defaults), 0, 'ok');
      assertSteps(report, { compact: ['done', /keeping 0 revisions/], defragment: 'done', disarm: 'done' });
      assert.ok(report.warnings.some((text) => /so the compaction keeps 0. The backup contains/.test(text)));
      // The file has the value that is left, and the copies of its page from writes of the lock. Each further write copies
      // a page with up to five values, so only a few are certain to fit.
      const { dbSize } = await cluster.member(0).status();
      assert.ok(dbSize < 5 * MIB, `${dbSize} bytes`);
      for (let write = 0; write < writes; write += 1) assert.match(await put(), /OK/);
    });
  }

  test('a manually compacted database is still defragmented, although its size in use is stale', async () => {
    await using proxied = await startFullCluster({ size: 3 });
    const { cluster } = proxied;
    const { revision } = await cluster.member(0).status();
    await cluster.etcdctl('compaction', String(revision), '--physical');
    const report = assertRunEnded(await runJob(proxied.env(QUOTA_RULE_ONLY)), 0, 'ok');
    assertSteps(report, {
      compact: ['skipped', /nothing new/],
      defragment: ['done', /3 of 3/],
      disarm: 'done',
    });
  });

  test('a quota that no member reports is an assumption: it blocks no disarm, and is in no metric, manifest or forecast', async () => {
    await using proxied = await startFullCluster(untoldQuota);
    await using folder = await scratchFolder('metrics');
    const metrics = join(folder.path, 'metrics.prom');
    const result = await runJob(proxied.env({ ...QUOTA_RULE_ONLY, METRICS_TEXTFILE: metrics }));
    const report = assertRunEnded(result, 0, 'ok');
    assertSteps(report, {
      defragment: ['done', /1 of 1/],
      disarm: ['done', /NOSPACE disarmed, and a write works/],
    });
    assert.ok(report.warnings.some((text) => /the quota of m0 .* could not be read.*QUOTA_BYTES/.test(text)));
    assert.equal(getMember(report, 'm0').quotaBytes, undefined);
    assert.equal(report.forecast, undefined);
    const text = await readFile(metrics, 'utf8');
    assert.match(text, /etcd_upkeep_member_db_size_bytes/);
    assert.doesNotMatch(text, /quota/);
    assert.equal((await readSingleBackup(proxied.store)).manifest.database?.quota, undefined);
    assert.equal(await proxied.cluster.etcdctl('alarm', 'list'), '');
  });

  test('if NOSPACE returns and no member reports a quota: exit 5, and the report says to set the quota', async () => {
    await using proxied = await startProxiedCluster(untoldQuota);
    const raise = async () => {
      const { id, httpUrl } = proxied.cluster.member(0);
      const body = { action: 'ACTIVATE', memberID: BigInt(`0x${id}`).toString(), alarm: 'NOSPACE' };
      await callGateway(httpUrl, {}, 'maintenance/alarm', { body });
    };
    await raise();
    // Raises the alarm again at the write that tests the disarm, as if the quota were full again.
    proxied.before('Lease/LeaseGrant', raise);
    const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(report, {
      backup: 'done',
      disarm: ['failed', /NOSPACE.*back.*Delete what is not needed.*QUOTA_BYTES .*: m0/],
    });
    assert.match(await proxied.cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);
  });
});

/** Before 3.6.6 only `/metrics` reports the quota, and this moves it away from the client URL. */
const untoldQuota: ClusterOptions = { version: '3.5', httpElsewhere: true };
