import { readCatalog } from '../../backup/catalog.ts';
import { isAhead, validateInOrder } from '../../backup/validate.ts';
import { formatRows } from '../../cli/output.ts';
import type { Config } from '../../config/config.ts';
import { formatError, ignoreStoreFailure, isBug } from '../../errors.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { listAllWarnings, type Plan } from '../../run/plan/plan.ts';
import { predictRun } from '../../run/plan/predict.ts';
import { findFullestMember, formatQuotaUsage, TARGET_USAGE } from '../../run/plan/quota.ts';
import { predictShortage } from '../../run/space/warn.ts';
import { openStore } from '../../storage/open.ts';
import { withAbort } from '../../util/async.ts';
import { formatWhen, pluralize } from '../../util/format.ts';

// The last two lines of `status`, which answer an operator's first question.

type NewestBackup = { name: string; time: string } | { reason: string };

/** The members' status must not wait long for a store that is down. */
const STORE_TIMEOUT_MS = 5_000;
/** The most manifests to read. Each costs a request. */
const MAX_READ = 24;

/** Finds the cluster's newest complete backup in the first store, or says why there is none. */
export async function findNewestBackup(
  { backup, clusterName }: Config,
  clusterId: string,
  shutdown: AbortSignal,
): Promise<NewestBackup> {
  if (!backup.enabled) return { reason: 'none is taken: BACKUP_ENABLED is false' };
  const timeout = AbortSignal.timeout(STORE_TIMEOUT_MS);
  const signal = AbortSignal.any([shutdown, timeout]);
  const cluster = clusterName ?? clusterId;
  const where = backup.node === undefined ? '' : ` on ${backup.node}. Other nodes have their own backups`;
  async function search(): Promise<NewestBackup> {
    const store = await openStore(backup.store, cluster, signal);
    const entries = (await readCatalog(store)).filter((entry) => !isAhead(entry, new Date().getTime()));
    for await (const found of validateInOrder({ store, cluster, clusterId }, entries.slice(0, MAX_READ)))
      if (found.ok) return { name: found.entry.name, time: found.manifest.startedAt };
    return { reason: `none of this cluster in ${store.location}${where}` };
  }
  return withAbort(search(), signal).catch((error: unknown) => {
    shutdown.throwIfAborted();
    if (timeout.aborted)
      return { reason: `unknown: the store did not respond within ${STORE_TIMEOUT_MS / 1000} s` };
    if (isBug(error)) throw error;
    return { reason: `unknown: ${formatError(error)}` };
  });
}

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
}

const act = (reason: string): Verdict => ({ needsAction: true, reason });

/** Names the most urgent of the plan's findings, or a usage of which a run would warn. */
export function chooseVerdict(cluster: ClusterStatus, plan: Plan, config: Config, isFull: boolean): Verdict {
  const { steps } = predictRun(cluster, plan, config);
  const [problem] = plan.problems;
  if (problem) return act(`fix the first problem above (etcd-upkeep help ${problem.code})`);
  if (isFull) return act('the next backup does not fit into the store (etcd-upkeep help store-full)');
  if (steps.disarm.do) return act('etcd refuses writes, so start a run (etcd-upkeep help etcd-nospace)');
  if (steps.disarm.code === 'step-disabled') return act(steps.disarm.reason);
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
  const newest = 'name' in backup ? formatWhen(backup.time) : backup.reason;
  const action = verdict.needsAction ? 'Action needed' : 'No action needed';
  return formatRows([[`Newest backup: ${newest}`], [`${action}: ${verdict.reason}`]], width);
}
