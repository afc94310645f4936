import { estimateKept } from '../../backup/capacity.ts';
import { adviseOnInheritance } from '../../backup/retention.ts';
import { type Diagnostic, ignoreStoreFailure, withCode } from '../../errors.ts';
import { FREE_UP_SPACE } from '../../storage/store.ts';
import { DAY_MS } from '../../util/async.ts';
import { formatBytes, pluralize } from '../../util/format.ts';
import type { Run } from '../context.ts';
import type { BackupGuarantee } from '../gate.ts';
import { withStoreLimit } from '../preview.ts';
import {
  countAmple,
  countFittingBackups,
  measureIfTight,
  NOTICE_BACKUPS,
  type Space,
  type Target,
} from './measure.ts';
import { describeReserve, type Reserve } from './reserve.ts';
import { findNewestTrusted, selectForRoom } from './room.ts';

// What an operator is told about a first store that is too small for its retention rules.

/** A pod's path does not exist on its node, and the next run can be on another one. */
export function describeStore({ store, config }: Pick<Target, 'store' | 'config'>): string {
  const { node, hostPath } = config.backup;
  return node && hostPath ? `${store.location} (in ${hostPath} on the node ${node})` : store.location;
}

const ON_SHARED_DISK =
  'Free up space on that disk, move the backups to another one, or lower the rules: docs/stores.md#a-full-directory';

function advise({ config: { backup }, isRescue }: Target, space: Space): string {
  const fitting = countFittingBackups(space);
  // The schedule can have a second store that inherits the rules, and that this run does not know.
  if (space.soft || fitting === 0 || isRescue || backup.isCopyTurnedOff) return FREE_UP_SPACE;
  return (
    `Enlarge the volume, or ${adviseOnInheritance(backup)}set BACKUP_KEEP_LAST=${fitting} and the other BACKUP_KEEP_* to 0 ` +
    '(in the chart: backup.keepLast and so on)'
  );
}

/** Without an estimate, a compressed backup can fit into any space above the reserve. */
const isExpectedToFail = ({ free, hard, next, nextAtMost }: Space): boolean =>
  free < hard.bytes + (next === undefined ? 0 : nextAtMost);

/** Why the next backup does not fit, and what to do. */
export function describeShortage(target: Target, space: Space, hasFailed = false): string {
  const { free, hard, nextAtMost, dbSize } = space;
  const [needed, neededAtMost] = [hard.bytes + nextAtMost, hard.bytes + dbSize];
  const { last, ...others } = target.config.backup.keep;
  // Retention can keep more than its rules, for example after a restore.
  const isFollowed =
    last > 0 && last <= countFittingBackups(space) && Object.values(others).every((count) => count === 0);
  const canKeepFewer = !isFollowed && findNewestTrusted(target, space) !== undefined;
  const isCertain = hasFailed || isExpectedToFail(space);
  const size =
    free < needed && needed < neededAtMost
      ? `about ${formatBytes(needed)}`
      : `up to ${formatBytes(neededAtMost)}`;
  // The error of a failed backup begins with the node.
  const where = hasFailed ? target.store.location : describeStore(target);
  return (
    `${isCertain ? 'not' : 'possibly not'} enough space in ${where} for the next backup: ${formatBytes(free)} free, ${size} needed (${describeReserve(hard)}). ` +
    (canKeepFewer ? advise(target, space) : FREE_UP_SPACE)
  );
}

/** Why a run's backup is expected to fail, even after that run has deleted old backups. */
export async function predictShortage(target: Target): Promise<string | undefined> {
  const space = await measureIfTight(target, 1);
  if (space === undefined || !isExpectedToFail(space)) return undefined;
  return (await selectForRoom(target, space)).length === 0 ? describeShortage(target, space) : undefined;
}

/** Warns if the next backup does not fit, or if the store cannot keep as many as the rules. */
export async function findSpaceWarning(target: Target): Promise<Diagnostic | undefined> {
  const space = await measureIfTight(target, countAmple(target));
  return space && predictWarning(target, space);
}

const describeRules = (kept: number): string => `the rules keep ${kept === 0 ? 'all' : `about ${kept}`}`;

async function predictWarning(target: Target, space: Space): Promise<Diagnostic | undefined> {
  const { free, hard, soft, nextAtMost, backups } = space;
  if (free < hard.bytes + nextAtMost && (await selectForRoom(target, space)).length === 0)
    return withCode('store-full', describeShortage(target, space));

  const [kept, fitting] = [estimateKept(target.config.backup.keep), countFittingBackups(space)];
  if (fitting >= (kept || backups.length + NOTICE_BACKUPS)) return undefined;
  const result = soft && kept > 0 ? 'replace backups that the rules keep' : 'fail';
  return withCode(
    'store-full',
    `${describeStore(target)} will fill up, and runs will then ${result}: it has room for ${pluralize(fitting, 'backup')}, but ` +
      `${describeRules(kept)} (${describeReserve(soft ?? hard)}). ${soft ? ON_SHARED_DISK : advise(target, space)}`,
  );
}

const toWeek = (time: string | Date): number => Math.floor(new Date(time).getTime() / (7 * DAY_MS));

/** Reports that a shared disk has room for fewer backups than the rules keep. */
function reportLimit(run: Target & Pick<Run, 'recorder'>, space: Space, soft: Reserve): void {
  const { free, backups } = space;
  const { hasReplaced = false, backup: own } = run.recorder.state;
  const estimate = estimateKept(run.config.backup.keep);
  const wanted = estimate && Math.max(estimate, backups.length + Number(hasReplaced));
  const used = free < soft.bytes ? `, and ${formatBytes(soft.bytes - free)} of that are used` : '';
  const previous = backups.find(({ name }) => name !== own?.name);
  const isNew = !previous?.isStoreShort || toWeek(previous.startedAt) !== toWeek(new Date());
  run.recorder.record({ limitedBySpace: { backups: backups.length, wanted, isNew } });
  run.recorder.warnFirst(
    'store-full',
    `${describeStore(run)} has room for ${pluralize(countFittingBackups(space), 'backup')}, but ${describeRules(wanted)}: ` +
      `${describeReserve(soft)}${used}. ${ON_SHARED_DISK}`,
  );
}

/** Adds the warning about space to the report of a run or a dry run. */
export async function warnOfSmallStore(
  run: Target & Pick<Run, 'recorder'>,
  own?: BackupGuarantee,
): Promise<void> {
  const { enabled, timeoutMs } = run.config.backup;
  if (!enabled) return;
  const warning = await withStoreLimit(timeoutMs, run.store, async (store) => {
    const target = { ...run, store };
    const space = await measureIfTight(target, countAmple(target));
    // The prediction can be wrong: other files grow, and old backups stay while the data is in doubt.
    const isInReserve = !run.isRescue && space?.soft !== undefined && space.free < space.soft.bytes;
    const isLimited =
      own?.kind === 'verified' &&
      (own.manifest.isStoreShort || run.recorder.state.hasReplaced || isInReserve);
    if (!space?.soft || !isLimited) return space && predictWarning(target, space);
    reportLimit(target, space, space.soft);
    return undefined;
  }).catch(ignoreStoreFailure);
  if (warning !== undefined) run.recorder.warn(warning.code, warning.message);
}
