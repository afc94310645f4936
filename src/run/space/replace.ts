import type { LossDecision } from '../../backup/loss/decide.ts';
import type { Manifest } from '../../backup/manifest.ts';
import { findOutdated } from '../../backup/prune.ts';
import { sortByFinestRule } from '../../backup/retention.ts';
import type { KeepPolicy } from '../../config/config.ts';
import { type Run, toRepository } from '../context.ts';
import { previewRetention } from '../preview.ts';
import { measureIfTight, sumSizes } from './measure.ts';
import { removeOld } from './room.ts';

// A disk that etcd or kubelet shares stops the store from growing, and never shrinks it.

const ONLY_NEWEST: KeepPolicy = { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };

/**
 * Deletes one scheduled backup if another like the run's verified one would use the soft reserve. Call it only if the rules have
 * deleted no scheduled backup. The previous backup stays, and so does any that is kept for another reason than the rules.
 * @returns whether it has deleted one
 */
export async function replaceOne(run: Run, own: Manifest, losses: LossDecision | undefined) {
  const { deletedFirst, hasReplaced } = run.recorder.state;
  // A held backup and a rescue backup add no scheduled one.
  if (!losses || own.hold !== undefined || own.rescue || deletedFirst?.hasScheduled || hasReplaced)
    return false;
  const space = await measureIfTight(run, 2);
  if (!space?.soft || space.free - own.stored.size >= space.soft.bytes) return false;

  const retention = { keep: ONLY_NEWEST, now: new Date(), own: own.name, losses: losses.first };
  const unprotected = new Set(
    (await findOutdated(toRepository(run), retention)).remove.map(({ name }) => name),
  );
  const scheduled = space.backups.map(({ entry }) => entry);
  const spared = [scheduled.find(({ name }) => name !== own.name)?.name, losses.baseline];
  const candidates = sortByFinestRule(scheduled, run.config.backup.keep).filter(
    ({ name }) => unprotected.has(name) && !spared.includes(name),
  );
  const { removed } = await removeOld(run, candidates.slice(0, 1));
  run.recorder.record({ hasReplaced: removed.length > 0 });
  return removed.length > 0;
}

/** Predicts, for the manifest of a backup that is not yet published, whether its run will report `limitedBySpace`. */
export async function predictLimit(run: Run, own: Manifest, losses: LossDecision | undefined) {
  const { store, config, cluster } = run;
  const space = own.rescue ? undefined : await measureIfTight(run, 2);
  if (!space?.soft) return false;
  const planned = { config, cluster, keep: config.backup.keep, lost: Promise.resolve(losses) };
  const { remove, hasScheduled } = await previewRetention(store, planned);
  const needed = hasScheduled || own.hold !== undefined ? 0 : own.stored.size;
  return space.free + sumSizes(remove) - needed < space.soft.bytes;
}
