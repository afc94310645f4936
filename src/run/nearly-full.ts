import type { Config } from '../config/config.ts';
import { formatPercent } from '../util/format.ts';
import type { RunContext } from './context.ts';
import { isStopped } from './facts.ts';
import { explainDeletion, listSettingAdvice } from './plan/advice.ts';
import {
  adviseOnQuota,
  findFullestMember,
  formatQuotaUsage,
  formatUsageCommand,
  TARGET_USAGE,
} from './plan/quota.ts';

/** Warns of a file that stays nearly full, unless a step has done so. Call this after the final sizes were recorded. */
export function warnIfStillFull(config: Config, { isRescue, recorder }: RunContext): void {
  const { clusterStatus, membersAfter: members, ended, steps, warnings } = recorder.state;
  if (config.isBackupOnly || !clusterStatus || !members) return;
  if (warnings.some(({ code }) => code === 'quota-nearly-full')) return;
  const cluster = { ...clusterStatus, members };
  const fullest = findFullestMember(cluster, config);
  const { quotaUsage } = config.guard;
  // A rescue can succeed and still free too little.
  const isAboveGuard = isRescue && steps.disarm?.status === 'skipped' && (fullest?.usage ?? 0) >= quotaUsage;
  if (fullest === undefined || (fullest.usage < TARGET_USAGE && !isAboveGuard)) return;
  const isUnfinished = ended !== undefined || [steps.compact, steps.defragment, steps.disarm].some(isStopped);
  const advice = isUnfinished
    ? ["Follow the advice of this run's error first"]
    : [
        `See what uses the space with ${formatUsageCommand(config)}`,
        ...listSettingAdvice(cluster, config),
        `If it is live data, delete objects, or ${adviseOnQuota(config)}`,
        explainDeletion(cluster),
      ];
  const threshold = isAboveGuard ? `, and GUARD_QUOTA_USAGE is ${formatPercent(quotaUsage)}` : '';
  recorder.warn(
    'quota-nearly-full',
    `etcd is still nearly full: ${formatQuotaUsage(fullest)}${threshold}. ${advice.join('. ')}`,
  );
}
