import { isWorthStreaming } from '../etcd/cluster/consistency.ts';
import { type ClusterStatus, isCurrent, isDeferred } from '../etcd/types.ts';
import type { Run } from './context.ts';
import { expectsChange } from './plan/predict.ts';
import { takeTurns } from './turns.ts';

// When a run compares a large database. It streams each member at most once: the backup is the stream of its source.

/**
 * Streams the members other than the backup's source, unless the hashes of a compaction are enough. The backup then finishes the
 * comparison, before it is published.
 */
export async function compareBeforeBackup(run: Run): Promise<void> {
  const { comparison, config } = run;
  if (!isCurrent(run.cluster.hashes) && expectsChange(run.cluster, run.plan, config)) comparison.defer();
  await takeTurns(run);
  if (!isDeferred(run.cluster.hashes)) return;
  const source = run.plan.sources[0]?.member;
  await streamMissing(run, run.cluster, source?.id);
  // HashKV of files that no stream has loaded is slow, and must not use up BACKUP_TIMEOUT.
  if (source === undefined || !isWorthStreaming(run.cluster)) await comparison.finish();
}

/** Compares the current data if the plan expected no change, and a step needs one after all. */
export async function compareBeforeChange(run: Run, now: ClusterStatus): Promise<void> {
  await streamMissing(run, now);
  await run.comparison.finish();
}

/** The streams together get as much time as the backup. The chart's deadlines rely on that. */
async function streamMissing(
  { comparison, config, recorder }: Run,
  cluster: ClusterStatus,
  exceptId?: string,
): Promise<void> {
  if (!isWorthStreaming(cluster)) return;
  const limit = AbortSignal.timeout(config.backup.timeoutMs);
  for (const member of comparison.listMissing().filter(({ id }) => id !== exceptId)) {
    recorder.showProgress(`comparing ${member.name}`);
    await comparison.stream(member, limit);
  }
}
