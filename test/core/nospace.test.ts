import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { fill } from '../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, QUOTA, startFullCluster } from '../support/etcd/full-cluster.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { MIB } from '../support/util/units.ts';

describe('NOSPACE', { concurrency: 2 }, () => {
  test('at NOSPACE a run compacts, defragments and disarms the alarm, and writes work again', async () => {
    await using proxied = await startFullCluster();
    const { cluster } = proxied;
    await assert.rejects(cluster.etcdctl('put', 'a', 'b'), /database space exceeded/);
    const result = await runJob(proxied.env(QUOTA_RULE_ONLY));
    const report = assertRunEnded(result, 0, 'ok');
    assert.ok(report.warnings.some((text) => /NOSPACE alarm on m0 .*refuses all writes/.test(text)));
    assertSteps(report, {
      lock: 'done',
      backup: 'done',
      compact: 'done',
      defragment: 'done',
      disarm: ['done', /NOSPACE disarmed, and a write works/],
    });
    assert.ok((getMember(report, 'm0').after?.dbSize ?? QUOTA) < QUOTA / 4);
    assert.ok(report.reclaimedBytes > QUOTA / 2);
    assert.equal(await cluster.etcdctl('alarm', 'list'), '');
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
    assert.deepEqual(
      (await readSingleBackup(proxied.store)).manifest.problems,
      [],
      'a full cluster is not a sick one',
    );
    await assertUnlocked(cluster);
  });

  test('with the defaults, a run at NOSPACE also compacts history within COMPACTION_RETENTION', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: 96 * MIB });
    const { cluster } = proxied;
    const write = () => fill(cluster, { keys: 1, valueBytes: 32_768, overwrites: 3_100 });
    await assert.rejects(write(), /database space exceeded/);
    // On a busy machine etcd leaves free pages, and a defragmentation alone would be enough. So fill these, too.
    await cluster.etcdctl('defrag');
    await cluster.etcdctl('alarm', 'disarm');
    await assert.rejects(write(), /database space exceeded/);
    const defaults = { ...cluster.env, BACKUP_STORE: `file://${proxied.store}` };

    const off = await runJob({ ...defaults, COMPACTION_SHORTEN_WHEN_FULL: 'false' });
    const full = assertRunEnded(off, 5, 'partial');
    assertSteps(full, {
      compact: ['skipped', /is within the 10000 revisions/],
      disarm: ['refused', /Most of it is history \(.*do not delete anything/],
    });
    await assert.rejects(cluster.etcdctl('put', 'a', 'b'), /database space exceeded/);

    const report = assertRunEnded(await runJob(defaults), 0, 'ok');
    assertSteps(report, { compact: ['done', /keeping 100 revisions/], defragment: 'done', disarm: 'done' });
    assert.deepEqual([report.compaction?.window, report.compaction?.windowFrom], [100, 'NOSPACE']);
    assert.ok(report.warnings.some((text) => /keeps only 100 revisions/.test(text)));
    assert.ok((getMember(report, 'm0').after?.dbSize ?? QUOTA) < QUOTA / 2);
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
  });

  test('live data that fills the quota keeps the alarm on, exit code 5, and the report says what to do', async () => {
    await using proxied = await startFullCluster({}, { keys: 400, overwrites: 0 });
    const { cluster } = proxied;
    const report = assertRunEnded(await runJob(proxied.env(QUOTA_RULE_ONLY)), 5, 'partial');
    assertSteps(report, {
      backup: 'done',
      disarm: [
        'refused',
        /NOSPACE was not disarmed: .*m0 .* still uses \d+ of 16777216 bytes.*Delete what is not needed, or raise --quota-backend-bytes/,
      ],
    });
    assert.match(await cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);
    await assert.rejects(cluster.etcdctl('put', 'a', 'b'), /database space exceeded/);
  });
});
