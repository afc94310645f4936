import { Failure, isFailure } from '../../errors.ts';
import { isStoreError, type Store } from '../../storage/store.ts';
import { stringifyJson } from '../../util/format.ts';
import { type CatalogEntry, hasLossHold, toDismissalName, toHoldName, toReleaseName } from '../catalog.ts';
import type { LossDecision } from './decide.ts';
import type { HoldFacts } from './formats.ts';

// Writes the result of `decideLosses` into a store, so that it also binds a process that knows less.

/**
 * Creates a store's missing holds, and ends its surplus ones. A BACKUP_HOLD stays.
 * @returns the backups whose holds have ended
 * @throws Failure `backup` if a backup could not be held
 */
export async function writeHolds(
  store: Store,
  listing: readonly CatalogEntry[],
  decision: LossDecision,
  which: 'first' | 'copy',
): Promise<string[]> {
  const { held, surplus } = decision[which];
  for (const entry of listing.filter((one) => held.includes(one.name) && !hasLossHold(one)))
    await holdBackup(store, entry, decision.alarms.find(({ backup }) => backup === entry.name) ?? {});

  // A bucket may keep the file for a while. The next run tries again.
  const removals = await Promise.allSettled(surplus.map((name) => store.remove(toHoldName(name))));
  return surplus.filter((_, index) => removals[index]?.status === 'fulfilled');
}

async function holdBackup(store: Store, entry: CatalogEntry, hold: Hold): Promise<void> {
  const { name, isReleased, isDismissed, isBeforeLoss } = entry;
  try {
    // These ended an earlier hold, and would end this one too.
    if (isReleased) await store.remove(toReleaseName(name));
    if (isDismissed) await store.remove(toDismissalName(name));
    if (!isBeforeLoss) await writeHoldFile(store, name, hold);
  } catch (error) {
    if (!isFailure(error, 'backup')) throw error;
    const problem = `${name} could not be held, although ${hold.reason ?? 'data may have been lost'} after it: ${error.message}`;
    throw new Failure('backup', error.errorCode, problem, { cause: error });
  }
}

interface Hold extends HoldFacts {
  /** Only for a person who finds the file. */
  reason?: string;
}

export const writeHoldFile = (store: Store, name: string, { reason, raisedBy, fall }: Hold): Promise<void> =>
  writeMarker(store, toHoldName(name), `${stringifyJson({ format: 1, name, reason, raisedBy, fall }, 2)}\n`);

/** Writes a hold or a release, unless another process was faster. */
export async function writeMarker(store: Store, file: string, text: string): Promise<void> {
  try {
    await store.writeText(file, text);
  } catch (error) {
    if (!isStoreError(error, 'taken')) throw error;
  }
}
