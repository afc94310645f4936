import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Report } from '../../src/run/report.ts';
import { changeStoredValue } from '../support/etcd/change-stored-value.ts';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { listFiles, restoreBackup } from '../support/backups/stored-backup.ts';
import type { EtcdVersion } from '../support/tools/tools.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { assertMentions } from '../support/util/mentions.ts';

const VALUE = 'the value that is the same everywhere';
const ROTTEN = 'the value that is the s_me everywhere';
const WORSE = 'the value that is the s_me everywh_re';

const settings = {
  BACKUP_KEEP_LAST: '1',
  BACKUP_COMPRESSION: 'none',
  CLUSTER_NAME: 'test',
  COMPACTION_RETENTION: '5',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  DEFRAG_WAIT: '0s',
};

/** Starts three members, and takes a backup while they are healthy. */
async function startBackedUp(version: EtcdVersion) {
  const cluster = await startCluster({ size: 3, version });
  await fill(cluster, { keys: 20, valueBytes: 500, overwrites: 10 });
  await cluster.etcdctl('put', '/registry/marker', VALUE);
  const root = join(cluster.folder, 'store');
  const env = { ...cluster.env, ...settings, BACKUP_STORE: `file://${root}` };
  const first = assertRunEnded(await runJob({ ...env, ...BACKUP_ONLY }), 0, 'nothing-needed').backup;
  assert.ok(first);
  const firstName = first.name;

  /** Asserts exit 5, a new backup next to the unpruned old one, and an unchanged cluster. */
  async function assertOnlyBackedUp({ locked }: { locked: boolean }): Promise<Report> {
    const before = await captureState(cluster);
    const report = assertRunEnded(await runJob(env), 5, 'partial');
    const refused = ['refused', 'cluster-unhealthy'] as const;
    assertSteps(report, { backup: 'done', prune: refused, compact: refused, defragment: refused });
    assert.deepEqual(report.problemCodes, ['members-differ']);
    assert.ok((await listFiles(root)).includes(`test/${firstName}`));
    await assertUntouched(cluster, before, { locked });
    return report;
  }

  /** The member that a run prefers as its source, and must avoid once it is corrupt. */
  const preferred = cluster.members.find(({ id }) => id === first.member.id) ?? assert.fail();
  return {
    cluster,
    env,
    root,
    preferred,
    assertOnlyBackedUp,
    [Symbol.asyncDispose]: cluster[Symbol.asyncDispose],
  };
}

for (const [version, role] of [
  ['3.4', 'the preferred follower'],
  ['3.7', 'the leader'],
] as const) {
  test(`if ${role} of etcd ${version} holds other data, the majority is backed up and nothing is pruned`, async () => {
    await using testbed = await startBackedUp(version);
    const { cluster } = testbed;
    const odd = role === 'the leader' ? await cluster.leader() : testbed.preferred;
    await changeStoredValue(odd, VALUE, ROTTEN);
    if (role === 'the leader') await cluster.moveLeaderTo(odd);
    await cluster.waitHealthy();
    const { problems, backup } = await testbed.assertOnlyBackedUp({ locked: true });
    assertMentions(problems[0], odd.id);
    await using restored = await restoreBackup({ file: `${testbed.root}/test/${backup?.name}` }, { version });
    assert.equal((await readKeys(restored)).get('/registry/marker')?.value, VALUE);
  });
}

test('members that all hold different data are still backed up, and CONSISTENCY_CHECK=false misses it', async () => {
  await using testbed = await startBackedUp('3.6');
  const { cluster } = testbed;
  await changeStoredValue(cluster.member(1), VALUE, ROTTEN);
  await changeStoredValue(cluster.member(2), VALUE, WORSE);
  await cluster.waitHealthy();
  await testbed.assertOnlyBackedUp({ locked: true });
  const result = await runJob({ ...testbed.env, CONSISTENCY_CHECK: 'false', DEFRAG_ENABLED: 'false' });
  assertRunEnded(result, 0, 'ok');
  assert.equal(result.lines.find(hasMessage('plan'))?.consistency, 'not-checked');
});

test('if a CORRUPT alarm names one member, another one is backed up without a lock, and the alarm stays', async () => {
  await using testbed = await startBackedUp('3.5');
  const { cluster, preferred } = testbed;
  await setAlarm(cluster, 'CORRUPT', preferred);
  const report = await testbed.assertOnlyBackedUp({ locked: false });
  assertSteps(report, { lock: ['skipped', 'lock-unavailable'] });
  assertMentions(report.problems[0], 'CORRUPT', preferred.id);
  assert.ok(report.warningCodes.includes('lock-unavailable'));
  assert.notEqual(report.backup?.member.id, preferred.id);
  assert.match(await cluster.etcdctl('alarm', 'list'), /CORRUPT/);
});
