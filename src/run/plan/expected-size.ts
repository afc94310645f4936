import type { Member, MemberStatus, Quota } from '../../etcd/types.ts';
import { formatMebibytes, formatPercent } from '../../util/format.ts';
import { MAX_USAGE } from './quota.ts';

// The expected size is that of a file after a defragmentation. etcd packs the pages again, so it can be well above or below the size
// in use. It is the same for all members, because they have the same records. src/run/measure.ts measures it.

/** bbolt does not split a leaf of up to four records, so a defragmentation can exceed the size in use by half. */
export const computeWorstSize = (members: readonly Member[]): number =>
  1.5 * Math.max(0, ...members.map(({ status }) => status?.dbSizeInUse ?? 0));

/** A gain beyond the free pages counts from this part of the file. A smaller one may be an error of the model. */
export const MIN_PACKING_GAIN = 0.05;

/** The bytes that a defragmentation would return. Without an expected size, those are the free pages. */
export function computeGain({ dbSize, dbSizeInUse }: MemberStatus, expected = dbSizeInUse): number {
  const isSlightlyLess = expected < dbSizeInUse && dbSizeInUse - expected < MIN_PACKING_GAIN * dbSize;
  return Math.max(0, dbSize - (isSlightlyLess ? dbSizeInUse : expected));
}

/** Whether a defragmentation would grow the file to its quota. An assumed quota counts unless the file is already larger. */
export const reachesQuota = ({ dbSize }: MemberStatus, quota: Quota, expected: number): boolean =>
  (quota.kind === 'known' || (quota.kind === 'assumed' && dbSize < quota.bytes)) &&
  expected > Math.max(dbSize, MAX_USAGE * quota.bytes);

export function describeGrowth({ dbSize }: MemberStatus, quota: Quota, expected: number): string {
  const usage =
    quota.kind === 'none'
      ? ''
      : ` (${formatPercent(expected / quota.bytes)} of the ${quota.kind === 'assumed' ? 'assumed ' : ''}quota)`;
  return `grow the file from ${formatMebibytes(dbSize)} to about ${formatMebibytes(expected)}${usage}`;
}
