import { readCatalog } from '../../backup/catalog.ts';
import { findLastRescue } from '../../backup/last-rescue.ts';
import { formatProgram } from '../../backup/loss/advice.ts';
import type { Rescue } from '../../backup/loss/formats.ts';
import { type BackupState, type BackupTarget, formatNewest, type NewestBackup } from '../../check/backups.ts';
import { formatRows, formatWithCode } from '../../cli/output.ts';
import type { Code } from '../../codes.ts';
import type { Config } from '../../config/config.ts';
import { ignoreStoreFailure } from '../../errors.ts';
import { ignoreEtcdError } from '../../etcd/errors.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { toRepository } from '../../run/context.ts';
import { readOwnRecords } from '../../run/knowledge.ts';
import { listAllWarnings, type Plan } from '../../run/plan/plan.ts';
import { predictRun } from '../../run/plan/predict.ts';
import {
  adviseOnQuota,
  findFullestMember,
  formatQuotaUsage,
  formatUsageCommand,
  getWarningUsage,
  TARGET_USAGE,
} from '../../run/plan/quota.ts';
import { predictShortage } from '../../run/space/warn.ts';
import { openStore } from '../../storage/open.ts';
import type { Store } from '../../storage/store.ts';
import { DAY_MS, withAbort } from '../../util/async.ts';
import { formatWhen, pluralize } from '../../util/format.ts';
import { describeDrill, type LastDrill } from './drill.ts';

// The last lines of `status`, which answer an operator's first question.

/** The members' status must not wait long for a store that is down. */
export const STORE_TIMEOUT_MS = 5_000;

/** @returns undefined if backups are off, or the store fails or is slow. `assessBackups` reports that */
async function tryInStore<T>(
  { config, cluster, signal: shutdown }: BackupTarget,
  read: (store: Store) => Promise<T>,
): Promise<T | undefined> {
  if (!config.backup.enabled) return undefined;
  const signal = AbortSignal.any([shutdown, AbortSignal.timeout(STORE_TIMEOUT_MS)]);
  const reading = openStore(config.backup.store, config.clusterName ?? cluster.id, signal).then(read);
  return withAbort(reading, signal).catch((error: unknown) => {
    shutdown.throwIfAborted();
    return signal.aborted ? undefined : ignoreStoreFailure(error);
  });
}

/** Whether a run expects that its backup does not fit. False if the store does not say. */
export const isStoreFull = async (target: BackupTarget): Promise<boolean> =>
  target.config.backup.store.kind === 'file' &&
  (await tryInStore(target, (store) => predictShortage({ ...target, store }))) !== undefined;

/** The last rescue of the past day, on any node. */
export const readRecentRescue = (target: BackupTarget): Promise<Rescue | undefined> =>
  tryInStore(target, async (store) => {
    const records = (await readOwnRecords(target).catch(ignoreEtcdError)) ?? [];
    const [entries, now] = [await readCatalog(store), new Date().getTime()];
    return findLastRescue(toRepository({ ...target, store }), entries, records, { since: now - DAY_MS, now });
  });

interface Verdict {
  needsAction: boolean;
  reason: string;
  /** Set if the backups need the action. */
  code?: Code;
}

const DRILL_FAILED =
  'the last drill failed. See why with kubectl etcd-upkeep runs, fix that (docs/drill.md#drill-failures), and start another drill';

const act = (reason: string): Verdict => ({ needsAction: true, reason });

/** Names the most urgent problem of the cluster or its backups, or a usage of which a run would warn. */
export function chooseVerdict(
  cluster: ClusterStatus,
  plan: Plan,
  config: Config,
  backups: BackupState & { isFull: boolean; lastDrill?: LastDrill | undefined },
): Verdict {
  const { steps } = predictRun(cluster, plan, config);
  const [problem] = plan.problems;
  if (problem) return act(`fix the first problem above (etcd-upkeep help ${problem.code})`);
  if (backups.isFull) return act('the next backup does not fit into the store (etcd-upkeep help store-full)');
  if (steps.disarm.do) return act('etcd refuses writes, so start a run (etcd-upkeep help etcd-nospace)');
  if (steps.disarm.code === 'step-disabled') return act(steps.disarm.reason);
  const [backupProblem] = backups.problems;
  if (backupProblem) return { ...act(backupProblem.message), code: backupProblem.code };
  const { lastDrill: drill } = backups;
  if (drill?.result === 'failed') return { ...act(DRILL_FAILED), ...(drill.code && { code: drill.code }) };
  for (const [name, step] of Object.entries(steps))
    if (!step.do && step.status === 'refused')
      return act(`a run would refuse the ${name} step (etcd-upkeep help ${step.code})`);
  const fullest = findFullestMember(cluster, config);
  if (fullest !== undefined && fullest.usage >= TARGET_USAGE)
    return act(`${formatQuotaUsage(fullest)}, so start a run, and follow its advice`);
  // A run pauses each member, and the guard starts one if that helps.
  if (fullest !== undefined && fullest.usage >= getWarningUsage(config))
    return act(
      `${formatQuotaUsage(fullest)}. See what uses the space with ${formatUsageCommand(config)}. If etcd needs that space, ${adviseOnQuota(config)}`,
    );
  const warnings = listAllWarnings(plan).length;
  const but = warnings === 0 ? '' : `, but read the ${pluralize(warnings, 'warning')} above`;
  return { needsAction: false, reason: `etcd is healthy${but}` };
}

const CAUSES = new Map([
  ['nospace', 'etcd had refused writes (NOSPACE)'],
  ['write-loop', 'a write loop was about to fill etcd, which still accepted writes after the backup'],
  ['nearly-full', 'etcd was nearly full, and still accepted writes after the backup'],
]);

function describeRescue({ name, startedAt, node, cause = '' }: Rescue, config: Config): string {
  const where = node === undefined ? '' : `, on the node ${node}`;
  const why = CAUSES.has(cause) ? `: ${CAUSES.get(cause)}` : '';
  return `${formatWhen(startedAt)}${where}${why}. See what filled it with ${formatProgram(config)} usage ${name}`;
}

interface Answer {
  newestBackup: NewestBackup;
  lastRescue: Rescue | undefined;
  lastDrill: LastDrill | undefined;
  verdict: Verdict;
}

export function formatAnswer(
  { newestBackup, lastRescue, lastDrill, verdict }: Answer,
  config: Config,
  width?: number,
): string {
  const action = verdict.needsAction ? 'Action needed' : 'No action needed';
  return formatRows(
    [
      ...(lastRescue ? [[`Last rescue: ${describeRescue(lastRescue, config)}`]] : []),
      ...(lastDrill ? [[`Last drill: ${describeDrill(lastDrill)}`]] : []),
      [`Newest backup: ${formatNewest(newestBackup)}`],
      [`${action}: ${formatWithCode(verdict.reason, verdict.code)}`],
    ],
    width,
  );
}
