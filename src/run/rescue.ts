import type { Config } from '../config/config.ts';
import { formatPercent } from '../util/format.ts';
import type { RunContext } from './context.ts';
import { listSettingAdvice } from './plan/advice.ts';
import { findFullestMember, formatQuotaUsage, formatUsageCommand } from './plan/quota.ts';

/** A rescue can succeed and still free too little. Call this after the final sizes were recorded. */
export function warnIfStillFull(config: Config, { isRescue, recorder }: RunContext): void {
  const { clusterStatus, membersAfter: members, steps, warnings } = recorder.state;
  // At NOSPACE, the disarm step says how full the database is.
  if (!isRescue || !clusterStatus || !members || steps.disarm?.status !== 'skipped') return;
  // The defragment step has explained why the file stays full.
  if (warnings.some(({ code }) => code === 'quota-nearly-full')) return;
  const cluster = { ...clusterStatus, members };
  const fullest = findFullestMember(cluster, config);
  const { quotaUsage } = config.guard;
  if (fullest === undefined || fullest.usage < quotaUsage) return;
  const advice = [
    `See what uses the space with ${formatUsageCommand(config)}`,
    ...listSettingAdvice(cluster, config),
  ];
  recorder.warn(
    'quota-nearly-full',
    `etcd is still nearly full: ${formatQuotaUsage(fullest)}, and GUARD_QUOTA_USAGE is ${formatPercent(quotaUsage)}. ` +
      advice.join('. '),
  );
}
