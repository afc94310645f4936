import { isId } from '../../etcd/restore-keys.ts';
import { isStoreError, type Store } from '../../storage/store.ts';
import { getAt, getString, tryParseJson } from '../../util/json.ts';
import {
  type CatalogEntry,
  isComplete,
  listLossHolds,
  readListing,
  toDismissalName,
  toHoldName,
  toReleaseName,
} from '../catalog.ts';
import { type Repository, type ValidatedBackup, validateBackup } from '../validate.ts';
import { areRelated, toFacts } from './compare.ts';
import { toLoss } from './decide.ts';
import { type BackupFacts, FALL, type HoldFacts, type Loss } from './formats.ts';
import { compareNames, isOlder, type StoreKnowledge } from './knowledge.ts';

// Reads what the loss check needs to know of a store. Usually that is the listing and one manifest.

/** How many of the newest manifests are read at most. */
const MAX_READ = 50;

export interface Wanted {
  /** The store's listing, if the caller has just read it. */
  listing?: readonly CatalogEntry[];
  /** A backup of the cluster in question. By default, it is the store's newest one. */
  reference?: BackupFacts | undefined;
  /** The losses that other sources know of. */
  losses?: readonly Loss[] | undefined;
  /** The other store's backups. The one that followed each is read too. */
  after?: readonly BackupFacts[] | undefined;
  /** Whether to fail if the store does not deliver the newest manifest. If the next run fails too, it skips that backup. */
  isStrict?: boolean;
  /** Backups that the caller has validated. Their manifests are not read again. */
  alreadyRead?: readonly ValidatedBackup[];
}

/** @throws Failure `backup` */
export async function readStoreKnowledge(
  { store, cluster }: Repository,
  wanted: Wanted = {},
): Promise<StoreKnowledge> {
  const { after = [], alreadyRead, isStrict = false } = wanted;
  let { reference } = wanted;
  const listing = wanted.listing ?? (await readListing(store));
  const now = new Date();
  const complete = listing.filter((entry) => isComplete(entry) && entry.at <= now);
  const backups = new Map<string, BackupFacts>();
  const losses: Loss[] = [];
  let newestLosses: readonly Loss[] | undefined;

  async function read(entry: CatalogEntry): Promise<BackupFacts | undefined> {
    const validated =
      alreadyRead?.find((one) => one.entry.name === entry.name) ??
      (await validateBackup({ store, cluster }, entry));
    if (!validated.ok) {
      if (validated.storeError && isStrict && backups.size === 0) throw validated.storeError;
      return undefined;
    }
    const { comparison, keepsHistory, uncompared } = validated.manifest;
    const facts = toFacts(validated.manifest);
    // Earlier versions compared a backup with the previous one in its store, and recorded only that compaction has to wait.
    const previous = complete[complete.indexOf(entry) + 1];
    if (!comparison && !uncompared && previous) facts.baseline = previous.name;
    if (!comparison && keepsHistory && backups.size === 0)
      losses.push(...listLossHolds(listing).map((held) => toLoss(held, false)));

    reference ??= facts;
    newestLosses ??= comparison?.losses;
    if (areRelated(facts, reference)) losses.push(...(comparison?.losses ?? []));
    backups.set(entry.name, facts);
    return facts;
  }

  for (const entry of complete.slice(0, MAX_READ)) {
    const facts = await read(entry);
    if (facts && !facts.uncompared && facts.cluster.id === reference?.cluster.id) break;
  }
  const hasOwn = [...backups.values()].some((facts) => reference && areRelated(facts, reference));
  const otherLosses = hasOwn ? [] : (newestLosses ?? []);

  const open = [...losses, ...otherLosses, ...(wanted.losses ?? [])].filter(({ state }) => state !== 'ended');
  const names = new Set([
    ...open.map(({ backup }) => backup),
    ...listLossHolds(listing).map(({ name }) => name),
    ...after.map((other) => complete.findLast(({ name }) => isOlder(other.name, name))?.name),
    reference?.lineage?.backup,
  ]);
  const passedOn = [...losses]; // older manifests may list a loss whose end is no longer recorded
  for (const entry of complete) if (names.has(entry.name) && !backups.has(entry.name)) await read(entry);

  const released = listing.filter(({ name }) => names.has(name) || backups.has(name));
  return {
    listing,
    backups: [...backups.values()].toSorted((a, b) => compareNames(b.name, a.name)),
    losses: passedOn,
    otherLosses,
    releasedUpTo: await readReleaseTimes(store, released),
    holds: await readHolds(store, listLossHolds(listing)),
  };
}

/** Reads a hold or a release. It counts even if its contents cannot be read. */
async function readMarker(store: Store, file: string): Promise<unknown> {
  const text = await store.readText(file).catch((error: unknown) => {
    if (!isStoreError(error, 'archived') && !isStoreError(error, 'too-large')) throw error;
  });
  return tryParseJson(text ?? '');
}

export async function readHolds(
  store: Store,
  entries: readonly CatalogEntry[],
): Promise<Map<string, HoldFacts>> {
  const found = new Map<string, HoldFacts>();
  for (const { name } of entries) {
    const hold = await readMarker(store, toHoldName(name));
    const raisedBy = getString(hold, 'raisedBy');
    const fall = FALL.safeParse(getAt(hold, 'fall')).data;
    found.set(name, { ...(isId(raisedBy) && { raisedBy }), ...(fall && { fall }) });
  }
  return found;
}

async function readReleaseTimes(
  store: Store,
  entries: readonly CatalogEntry[],
): Promise<Map<string, number>> {
  const found = new Map<string, number>();
  for (const { name, isReleased, isDismissed } of entries) {
    const files = [
      ...(isReleased ? [toReleaseName(name)] : []),
      ...(isDismissed ? [toDismissalName(name)] : []),
    ];
    for (const file of files) {
      const release = await readMarker(store, file);
      // `noticedAt` makes a release independent of the clock of the machine that wrote it.
      const times = ['releasedAt', 'noticedAt'].map((field) => Date.parse(getString(release, field)) || 0);
      found.set(name, Math.max(found.get(name) ?? 0, Math.max(...times) || Infinity));
    }
  }
  return found;
}

type ReadStore = (wanted: Wanted) => Promise<StoreKnowledge>;

/** Reads two stores if no backup is being taken. The cluster is then that of the first store's newest backup. */
export async function readBothStores(
  readFirst: ReadStore,
  readCopy: ReadStore,
): Promise<Record<'first' | 'copy', StoreKnowledge>> {
  const { listing, backups, losses } = await readFirst({});
  const copy = await readCopy({ reference: backups[0], losses, after: backups });
  return { copy, first: await readFirst({ listing, losses: copy.losses, after: copy.backups }) };
}
