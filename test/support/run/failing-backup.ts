import assert from 'node:assert/strict';
import type { Code } from '../../../src/codes.ts';
import { assertUntouched, captureState } from '../etcd/cluster-state.ts';
import type { Cluster } from '../etcd/cluster.ts';
import { assertRunEnded, assertSteps } from './assertions.ts';
import { type Job, type JobResult, type LogLine, startJob, runJob } from '../process/run-job.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { listFiles } from '../backups/stored-backup.ts';
import { LOW_THRESHOLDS } from './settings.ts';

export interface FailedBackup {
  result: JobResult;
  code: Code | undefined;
  /** Why the backup failed, as the report says. */
  reason: string;
  /** How long the backup took. */
  ms: number;
}

/**
 * Runs the job while `during` breaks its backup. Fails unless the run exits with 4, leaves no file in the store and
 * changes nothing in the cluster, which is read after `repair`.
 */
export async function assertBackupFails(
  cluster: Cluster,
  env: Record<string, string> = {},
  during?: (job: Job, store: string) => Promise<void>,
  repair: () => Promise<void> = async () => {},
): Promise<FailedBackup> {
  await using store = await scratchFolder('store');
  const traces = await captureState(cluster);
  const all = {
    ...cluster.env,
    ...LOW_THRESHOLDS,
    ETCDCTL_COMMAND_TIMEOUT: '10s',
    BACKUP_STORE: `file://${store.path}`,
    ...env,
  };
  await using job = during && (await startJob(all));
  if (job) await during?.(job, store.path);
  const result = await (job?.finished ?? runJob(all));
  const report = assertRunEnded(result, 4, 'failed');
  assertSteps(report, {
    backup: 'failed',
    prune: 'skipped',
    compact: 'skipped',
    defragment: 'skipped',
    disarm: 'skipped',
  });
  assert.deepEqual(await listFiles(store.path), []);
  await repair();
  await assertUntouched(cluster, traces, { locked: true });
  return {
    result,
    code: report.errorCode,
    reason: report.steps.backup.reason,
    ms: report.steps.backup.durationMs,
  };
}

/** Whether the line says that the run retries the backup from another member. */
export const isBackupRetry = ({ msg }: LogLine): boolean => msg === 'backup broke off, begun once more';
