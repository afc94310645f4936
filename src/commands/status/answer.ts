import { type BackupState, formatNewest, type NewestBackup } from '../../check/backups.ts';
import { formatRows, formatWithCode } from '../../cli/output.ts';
import type { Code } from '../../codes.ts';
import type { Config } from '../../config/config.ts';
import { ignoreStoreFailure } from '../../errors.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { listAllWarnings, type Plan } from '../../run/plan/plan.ts';
import { predictRun } from '../../run/plan/predict.ts';
import { findFullestMember, formatQuotaUsage, TARGET_USAGE } from '../../run/plan/quota.ts';
import { predictShortage } from '../../run/space/warn.ts';
import { openStore } from '../../storage/open.ts';
import { withAbort } from '../../util/async.ts';
import { pluralize } from '../../util/format.ts';

// The last two lines of `status`, which answer an operator's first question.

/** The members' status must not wait long for a store that is down. */
export const STORE_TIMEOUT_MS = 5_000;

/** Whether a run expects that its backup does not fit. False if the store does not say. */
export async function isStoreFull(
  config: Config,
  cluster: ClusterStatus,
  shutdown: AbortSignal,
): Promise<boolean> {
  if (!config.backup.enabled || config.backup.store.kind !== 'file') return false;
  const signal = AbortSignal.any([shutdown, AbortSignal.timeout(STORE_TIMEOUT_MS)]);
  const predict = async (): Promise<string | undefined> =>
    predictShortage({
      store: await openStore(config.backup.store, config.clusterName ?? cluster.id, signal),
      config,
      cluster,
    });
  const shortage = await withAbort(predict(), signal).catch((error: unknown) => {
    shutdown.throwIfAborted();
    return signal.aborted ? undefined : ignoreStoreFailure(error);
  });
  return shortage !== undefined;
}

interface Verdict {
  needsAction: boolean;
  reason: string;
  /** Set if the backups need the action. */
  code?: Code;
}

const act = (reason: string): Verdict => ({ needsAction: true, reason });

/** Names the most urgent problem of the cluster or its backups, or a usage of which a run would warn. */
export function chooseVerdict(
  cluster: ClusterStatus,
  plan: Plan,
  config: Config,
  backups: BackupState & { isFull: boolean },
): Verdict {
  const { steps } = predictRun(cluster, plan, config);
  const [problem] = plan.problems;
  if (problem) return act(`fix the first problem above (etcd-upkeep help ${problem.code})`);
  if (backups.isFull) return act('the next backup does not fit into the store (etcd-upkeep help store-full)');
  if (steps.disarm.do) return act('etcd refuses writes, so start a run (etcd-upkeep help etcd-nospace)');
  if (steps.disarm.code === 'step-disabled') return act(steps.disarm.reason);
  const [backupProblem] = backups.problems;
  if (backupProblem) return { ...act(backupProblem.message), code: backupProblem.code };
  for (const [name, step] of Object.entries(steps))
    if (!step.do && step.status === 'refused')
      return act(`a run would refuse the ${name} step (etcd-upkeep help ${step.code})`);
  const fullest = findFullestMember(cluster, config);
  if (fullest !== undefined && fullest.usage >= TARGET_USAGE)
    return act(`${formatQuotaUsage(fullest)}, so start a run, and follow its advice`);
  const warnings = listAllWarnings(plan).length;
  const but = warnings === 0 ? '' : `, but read the ${pluralize(warnings, 'warning')} above`;
  return { needsAction: false, reason: `etcd is healthy${but}` };
}

export function formatAnswer(
  { newestBackup: backup, verdict }: { newestBackup: NewestBackup; verdict: Verdict },
  width?: number,
): string {
  const action = verdict.needsAction ? 'Action needed' : 'No action needed';
  return formatRows(
    [
      [`Newest backup: ${formatNewest(backup)}`],
      [`${action}: ${formatWithCode(verdict.reason, verdict.code)}`],
    ],
    width,
  );
}
