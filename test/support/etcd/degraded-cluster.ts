import assert from 'node:assert/strict';
import type { Report } from '../../../src/run/report.ts';
import { assertUntouched, captureState } from './cluster-state.ts';
import type { Cluster } from './cluster.ts';
import { assertRunEnded, assertSteps } from '../run/assertions.ts';
import { readSingleBackup, restoreBackup } from '../backups/stored-backup.ts';
import { runInNewStore } from '../run/new-store.ts';

/** Settings with which a run compacts and defragments everything if the cluster is healthy. */
export const DEGRADED_SETTINGS = {
  COMPACTION_RETENTION: '5',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  DEFRAG_WAIT: '0s',
  ETCDCTL_DIAL_TIMEOUT: '4s',
  ETCDCTL_COMMAND_TIMEOUT: '8s',
};

/** Fails unless a run makes a backup that names the problem, changes nothing else and exits with 5. */
export async function assertOnlyBackedUp(
  cluster: Cluster,
  problem: RegExp,
  extra: Record<string, string> = {},
): Promise<Report> {
  const before = await captureState(cluster);
  const result = await runInNewStore({ ...cluster.env, ...DEGRADED_SETTINGS, ...extra });
  const report = assertRunEnded(result, 5, 'partial');
  assertSteps(report, {
    inspect: 'done',
    lock: 'done',
    backup: 'done',
    compact: ['refused', 'cluster-unhealthy'],
    defragment: ['refused', 'cluster-unhealthy'],
  });
  assert.equal(report.problems.length, 1, report.problems.join('; '));
  assert.match(report.problems[0] ?? '', problem);
  const backup = await readSingleBackup(result.store);
  assert.deepEqual(backup.manifest.problems, report.problems);
  await assertUntouched(cluster, before, { locked: true });
  await using restored = await restoreBackup(backup);
  const { revision } = await restored.member(0).status();
  assert.ok(revision >= before.revision, `the backup holds ${revision} of ${before.revision} revisions`);
  return report;
}
