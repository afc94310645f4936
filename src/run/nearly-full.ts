import type { ClusterStatus } from '../etcd/types.ts';
import { formatPercent } from '../util/format.ts';
import type { RunContext } from './context.ts';
import { isStopped } from './facts.ts';
import { adviseOnRecentDeletion, explainDeletion, listSettingAdvice } from './plan/advice.ts';
import type { RunConfig } from './plan/decision.ts';
import {
  adviseOnQuota,
  findFullestMember,
  formatQuotaUsage,
  formatUsageCommand,
  getWarningUsage,
  NEARLY_FULL_USAGE,
  TARGET_USAGE,
} from './plan/quota.ts';
import type { Report } from './report.ts';
import type { RunState } from './state.ts';
import { splitAdvice } from './summary.ts';

/** Whether an error has kept the run from freeing space. */
const isUnfinished = (error: unknown, { compact, defragment, disarm }: RunState['steps']): boolean =>
  error !== undefined || [compact, defragment, disarm].some(isStopped);

/** The advice of the warning `quota-nearly-full`; undefined if there is none, or if the run's error must be fixed first. */
export function findNearlyFullAdvice({ error, steps, warnings, warningCodes }: Report): string | undefined {
  const warning = warnings[warningCodes.indexOf('quota-nearly-full')];
  return warning === undefined || isUnfinished(error, steps) ? undefined : splitAdvice(warning)[1];
}

const adviseOnOldValues = ({ compactRevKey }: ClusterStatus): string =>
  compactRevKey.kind === 'known'
    ? 'slow down the clients that write the most'
    : 'start a run with COMPACTION_RETENTION=0';

/** Warns of a file that stays nearly full, unless a step has done so. Call this after the final sizes were recorded. */
export function warnIfStillFull(config: RunConfig, { recorder }: RunContext): void {
  const { clusterStatus, membersAfter: members, ended, steps, usage, warnings } = recorder.state;
  if (config.isBackupOnly || !clusterStatus || !members) return;
  if (warnings.some(({ code }) => code === 'quota-nearly-full')) return;
  const cluster = { ...clusterStatus, members };
  const fullest = findFullestMember(cluster, config);
  if (fullest === undefined || fullest.usage < getWarningUsage(config)) return;
  const { quotaUsage } = config.guard;
  const isByGuard = quotaUsage > 0 && fullest.usage < TARGET_USAGE;
  const threshold = isByGuard ? `, and GUARD_QUOTA_USAGE is ${formatPercent(quotaUsage)}` : '';
  const warn = (problem: string, advice: string): void =>
    recorder.warn('quota-nearly-full', `${problem}. ${advice}`);
  const stillFull = `etcd is still nearly full: ${formatQuotaUsage(fullest)}${threshold}`;
  if (isUnfinished(ended, steps)) return warn(stillFull, "Follow the advice of this run's error first");
  if (config.orders?.noDefrag && steps.disarm?.status === 'skipped')
    return warn(
      `${config.orders.noDefrag}: ${formatQuotaUsage(fullest)}`,
      `See which keys are written most with ${formatUsageCommand(config)}, and slow down their clients. If this load is normal, ${adviseOnQuota(config)}`,
    );
  const seeUsage = `See what uses the space with ${formatUsageCommand(config)}`;
  // A lowered threshold is no reason to delete anything, and only the guard's runs defragment from its own.
  const hasRoom = fullest.usage < Math.max(NEARLY_FULL_USAGE, config.defrag.quotaUsage);
  if (isByGuard && hasRoom && config.orders?.defragUsage === undefined)
    return warn(stillFull, `${seeUsage}. If this size is normal, raise GUARD_QUOTA_USAGE`);
  const onLiveData = [
    seeUsage,
    ...listSettingAdvice(cluster, config),
    `If it is history, ${adviseOnOldValues(cluster)}`,
    `If it is live data, delete objects, or ${adviseOnQuota(config)}`,
    explainDeletion(cluster),
  ];
  warn(stillFull, adviseOnRecentDeletion(cluster, clusterStatus, config, usage) ?? onLiveData.join('. '));
}
