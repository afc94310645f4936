import { RAISE_QUOTA } from '../../etcd/types.ts';
import { isKubeApiserverCompacting } from '../../run/plan/compact.ts';
import { formatQuotaUsage, formatUsageCommand } from '../../run/plan/quota.ts';
import { DAY_MS } from '../../util/async.ts';
import { formatMebibytes } from '../../util/format.ts';
import type { Action } from './action.ts';
import { addGrowth, findGrownUsage, hasGrown, type Situation } from './next.ts';

// The 24-hour rule. kube-apiserver's compaction frees pages every five minutes, and new writes reuse them. So a defragmented file
// soon has its old size again, and another pause on the same day must free much more than those pages. The rule withholds only
// the pause: a compaction lets a burst reuse pages too. A defragmentation at NOSPACE has no record, nor normally one with less
// than 32 MiB in use, so those do not count.

/** A steady file varies by less than this part of its quota. */
const GROWTH = 0.02;

/** The action that replaces a run that would free enough otherwise; undefined if it may defragment. */
export function decideOnSteadyFile({ state, seen, policy }: Situation, wanted: Action): Action | undefined {
  if (wanted.name !== 'run' || wanted.gain === undefined || seen.assessment === undefined) return undefined;
  const { total, compactable, history, text } = wanted.gain;
  const { cluster, fullest } = seen.assessment;
  const { member, status, quotaBytes, usage } = fullest;
  // The absolute value keeps a clock that was ahead from prolonging the day.
  const isDefragmented = cluster.pauses?.some(
    ({ memberId, at }) => memberId === member.id && Math.abs(seen.date.getTime() - Date.parse(at)) < DAY_MS,
  );
  const neededBytes = 2 * (quotaBytes - status.dbSize);
  if (total >= neededBytes || !isDefragmented || !isKubeApiserverCompacting(cluster)) return undefined;

  const room = quotaBytes - status.dbSizeInUse;
  // Each byte of new history lowers the needed gain by two, and adds one to the gain. It also takes one from the room.
  const toRun = (neededBytes - total) / 3;
  const toNextDecision = history < room ? Math.min(toRun, (room - history) / 2) : toRun;
  const isWorthCompacting = history >= room && compactable >= policy.defrag.minReclaimBytes;
  const waitsForGrowth = isWorthCompacting && !hasGrown(state, seen.facts, usage);
  const reassessUsage = waitsForGrowth
    ? findGrownUsage(state, seen.facts)
    : Math.max(addGrowth(usage), usage + Math.min(GROWTH, toNextDecision / quotaBytes));
  if (isWorthCompacting && !waitsForGrowth) {
    const sizes = `about ${formatMebibytes(history)} of history leave ${formatMebibytes(room)} for writes`;
    const reason = `${formatQuotaUsage(fullest)}, and ${sizes}. The run only compacts, because of the 24-hour rule`;
    const noDefrag = 'no second defragmentation within 24 hours, because new writes reuse the freed pages';
    return { name: 'compact', orders: { ...wanted.orders, noDefrag }, reason, reassessUsage };
  }
  return {
    name: 'warn',
    reason:
      `${text}, but a second defragmentation within 24 hours must free ${formatMebibytes(neededBytes)}, twice the room ` +
      'below the quota, because new writes reuse free pages anyway',
    // If a burst has ended, a run frees the space for good.
    fallbackStep:
      'Before you delete objects, start a run. If the file soon regains its size, ' +
      `see what uses the space with ${formatUsageCommand(policy)}, or ${RAISE_QUOTA}.`,
    reassessUsage,
  };
}
