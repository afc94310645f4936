import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill, fillWithHistory } from '../support/etcd/fill.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import { getReport } from '../support/run/report.ts';
import { MIB } from '../support/util/units.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** Small as the database is, it would be compacted and defragmented if its version allowed it. */
const settings = { COMPACTION_RETENTION: '5', DEFRAG_MIN_DB_SIZE: '1Mi', DEFRAG_WAIT: '0s' };

/** Of six megabytes that are written, five are history. */
const RECLAIMABLE = 3_000_000;

async function sizesOf(cluster: Cluster): Promise<number[]> {
  return (await cluster.status()).map(({ dbSize }) => dbSize);
}

test('members of 3.5 and 3.6, an upgrade in progress: backed up and compacted, not defragmented, exit 5', async () => {
  await using cluster = await startCluster({ size: 3, version: ['3.5', '3.5', '3.6'] });
  await using store = await scratchFolder('store');
  await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 30 });
  const before = await sizesOf(cluster);
  const env = { ...cluster.env, ...settings, BACKUP_STORE: `file://${store.path}` };
  const report = assertRunEnded(await runJob(env), 5, 'partial');
  assertSteps(report, {
    backup: 'done',
    compact: 'done',
    defragment: ['refused', 'etcd-upgrade-unfinished'],
  });
  assert.ok(report.members.every(({ defragmented }) => !defragmented));
  const idle = assertRunEnded(
    await runJob({ ...cluster.env, BACKUP_STORE: `${cluster.folder}/idle` }),
    0,
    'nothing-needed',
  );
  assertSteps(idle, { defragment: ['skipped', 'step-not-needed'] });
  assert.ok(idle.warningCodes.includes('etcd-upgrade-unfinished'));
  for (const [index, size] of (await sizesOf(cluster)).entries()) assert.ok(size >= (before[index] ?? 0));
  const backup = await readSingleBackup(store.path);
  await using restored = await restoreBackup(backup, { version: '3.5' });
  assert.ok((await restored.member(0).status()).revision >= backup.manifest.revision);
});

for (const [name, version, newest] of [
  ['3.5 and 3.6', ['3.5', '3.6', '3.5'], '3.6'],
  ['3.6 and 3.7', ['3.7', '3.6', '3.7'], '3.7'],
  ['3.6 with an enabled downgrade', ['3.6', '3.6', '3.6'], undefined],
] as const)
  test(`the guard ends NOSPACE on members of ${name}, and they keep the same data`, async () => {
    await using cluster = await startCluster({ size: 3, version: [...version], quotaBytes: 16 * MIB });
    if (newest === undefined) await cluster.etcdctl('downgrade', 'enable', '3.5');
    await fillWithHistory(cluster);
    const env = { ...cluster.env, BACKUP_STORE: `${cluster.folder}/store` };
    const report = getReport(assertCommandEnded(await runJob(env, { args: ['guard'] }), 0));
    assertSteps(report, { backup: 'done', defragment: 'done', disarm: 'done' });
    await cluster.etcdctl('put', 'a', 'b');

    // The upgrade continues.
    if (newest) for (const member of cluster.members) await cluster.restart(member, newest);
    assert.equal(assertRunEnded(await runJob(env), 0, 'nothing-needed').compared?.members, 3);
  });

test('etcd 3.5.4 stays at NOSPACE, and the error names the version', async () => {
  await using cluster = await startCluster({ version: '3.5.4', quotaBytes: 16 * MIB });
  await fillWithHistory(cluster);
  const report = assertRunEnded(await runJob({ ...cluster.env, BACKUP_STORE: cluster.folder }), 5, 'partial');
  assertSteps(report, { defragment: ['refused', 'etcd-version-unsafe'] });
  assertMentions(report.steps.disarm.reason, '3.5.4', 'DEFRAG_ALLOW_KNOWN_BAD_VERSIONS');
});

test('etcd 3.5.4 is backed up and compacted but not defragmented, exit 5, until the risk is accepted', async () => {
  await using cluster = await startCluster({ version: '3.5.4' });
  await using store = await scratchFolder('store');
  await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 30 });
  const [before = 0] = await sizesOf(cluster);
  const env = { ...cluster.env, ...settings, BACKUP_STORE: `file://${store.path}` };
  const refused = assertRunEnded(await runJob(env), 5, 'partial');
  assertSteps(refused, { backup: 'done', compact: 'done', defragment: ['refused', 'etcd-version-unsafe'] });
  assertMentions(refused.steps.defragment.reason, '3.5.4', '3.5.6', 'DEFRAG_ALLOW_KNOWN_BAD_VERSIONS=true');
  assert.ok(((await sizesOf(cluster))[0] ?? 0) >= before);
  await readSingleBackup(store.path);

  assertMentions(refused.steps.defragment.reason, 'DEFRAG_ENABLED=false');
  const disabled = assertRunEnded(await runJob({ ...env, DEFRAG_ENABLED: 'false' }), 0, 'ok');
  assert.ok(!disabled.warningCodes.includes('etcd-version-unsafe'));
  assert.ok(((await sizesOf(cluster))[0] ?? 0) >= before);

  const allowed = await runJob({ ...env, DEFRAG_ALLOW_KNOWN_BAD_VERSIONS: 'true' });
  const report = assertRunEnded(allowed, 0, 'ok');
  assertSteps(report, { defragment: 'done' });
  assert.ok(report.warningCodes.includes('etcd-version-unsafe'));
  assertMentions(report.warnings.join(), 'DEFRAG_ALLOW_KNOWN_BAD_VERSIONS');
  assert.ok(report.reclaimedBytes > RECLAIMABLE);
});
