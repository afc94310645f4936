import { estimateKept } from '../../backup/capacity.ts';
import type { LossDecision } from '../../backup/loss/decide.ts';
import type { Manifest } from '../../backup/manifest.ts';
import { findOutdated } from '../../backup/prune.ts';
import { sortByFinestRule } from '../../backup/retention.ts';
import type { KeepPolicy } from '../../config/config.ts';
import { DAY_MS } from '../../util/async.ts';
import { type Run, toRepository } from '../context.ts';
import { previewRetention } from '../preview.ts';
import { countAmple, countFittingBackups, measureIfTight, sumSizes } from './measure.ts';
import { removeOld } from './room.ts';

// A disk that etcd or kubelet shares stops the store from growing, and never shrinks it.

const ONLY_NEWEST: KeepPolicy = { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };

/**
 * Deletes one scheduled backup if another like the run's verified one would use the soft reserve. Call it only if the rules have
 * deleted no scheduled backup. The previous backup stays, and so does any that is kept for another reason than the rules.
 * @returns undefined if none has to go
 */
export async function replaceOne(run: Run, own: Manifest, losses: LossDecision | undefined) {
  const { deletedFirst, hasReplaced } = run.recorder.state;
  // A held backup and a rescue backup add no scheduled one.
  if (!losses || own.hold !== undefined || own.rescue || deletedFirst?.hasScheduled || hasReplaced)
    return undefined;
  const space = await measureIfTight(run, 2);
  if (!space?.soft || space.free - own.stored.size >= space.soft.bytes) return undefined;

  const retention = { keep: ONLY_NEWEST, now: new Date(), own: own.name, losses: losses.first };
  const unprotected = new Set(
    (await findOutdated(toRepository(run), retention)).remove.map(({ name }) => name),
  );
  const scheduled = space.backups.map(({ entry }) => entry);
  const spared = [scheduled.find(({ name }) => name !== own.name)?.name, losses.baseline];
  const candidates = sortByFinestRule(scheduled, run.config.backup.keep).filter(
    ({ name }) => unprotected.has(name) && !spared.includes(name),
  );
  const result = await removeOld(run, candidates.slice(0, 1));
  run.recorder.record({ hasReplaced: result.removed.length > 0 });
  return result;
}

/**
 * Whether fewer backups fit on a shared disk than the rules keep, once a backup that is not yet published has been added, and the
 * outdated ones are gone. Its manifest records that as `isStoreShort`, for the report and the next run.
 * The state begins when the store would grow into the reserve. It ends only when the most that the rules keep would fit, because their
 * number varies from night to night. That is an estimate, so it deletes nothing.
 */
export async function predictLimit(run: Run, own: Manifest, losses: LossDecision | undefined) {
  const { store, config, cluster } = run;
  const { keep } = config.backup;
  const space = own.rescue
    ? undefined
    : await measureIfTight({ ...run, pendingBytes: own.stored.size }, countAmple(run));
  if (!space?.soft) return false;
  const { remove, hasScheduled } = await previewRetention(store, {
    config,
    cluster,
    keep,
    lost: Promise.resolve(losses),
  });
  const free = space.free + sumSizes(remove);
  const needed = hasScheduled || own.hold !== undefined ? 0 : own.stored.size;
  if (free - needed < space.soft.bytes) return true;
  const [previous] = space.backups;
  if (!previous?.isStoreShort) return false;
  // A node's disk gets only some of the runs, and the rules then keep fewer backups.
  const gapDays = Math.round((Date.parse(own.startedAt) - Date.parse(previous.startedAt)) / DAY_MS);
  const staying = space.backups.filter(({ name }) => !remove.some((entry) => entry.name === name));
  const backups = own.hold === undefined ? [own, ...staying] : staying;
  return (
    countFittingBackups({ ...space, free, next: own.stored.size, backups }) < estimateKept(keep, gapDays)
  );
}
