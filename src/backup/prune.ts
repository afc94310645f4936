import { randomInt } from 'node:crypto';
import { Failure, isFailure } from '../errors.ts';
import type { Store } from '../storage/store.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently } from '../util/async.ts';
import {
  type CatalogEntry,
  explainIncomplete,
  isComplete,
  isOrphan,
  listBackupFiles,
  readListing,
} from './catalog.ts';
import { type BackupKind, classifyBackup, decideRetention } from './keep.ts';
import { disprovesLineage, isBeforeRestore } from './lineage.ts';
import { validateManifest, getHoldReason, type OwnRepository, type ValidatedBackup } from './validate.ts';
import { keepsAll, selectKept, type Retention, selectForRemoval, selectRemnants } from './retention.ts';

/** Limits the requests of one run to a store, however many files it has. */
export interface Limits {
  /** How many backups, and how many remnants, one run may remove; the rest is left to later runs. */
  removals: number;
  /** How many backups may turn out to be foreign before nothing is deleted. */
  foreign: number;
}

export const LIMITS: Limits = { removals: 500, foreign: 1000 };

export interface Outdated {
  /** The backups that no rule keeps. The manifest of each shows that it belongs to this cluster. */
  remove: CatalogEntry[];
  /** Whether one of them is a scheduled backup, and not a rescue backup or a remnant. */
  hasScheduled: boolean;
  /**
   * The number of kept backups, including held and future ones. Only the manifests of those that a rule counts were read.
   */
  kept: number;
  /**
   * The backups that BACKUP_HOLD keeps, with the reason. No rule counts them. Those that no rule reached are not listed.
   */
  held: { name: string; reason: string }[];
  /** The rescue backups that are kept. No rule counts them. */
  rescues: CatalogEntry[];
  /** The backups dated after this run's clock. They are kept, and no rule counts them. */
  future: string[];
  /**
   * Files that look like backups but are not complete backups of this cluster, sorted by name. No rule counts them, and
   * only this cluster's remnants are removed.
   */
  ignored: { name: string; reason: string; isArchived?: true }[];
  /** The number of further outdated backups that are left to later runs. */
  left: number;
  /** Releases and archives whose backups are gone. */
  stale: CatalogEntry[];
  /** Set if a predecessor may still exist. Its backups are then among `ignored`. */
  isLineageInDoubt?: true;
}

/**
 * Finds the backups that no rule keeps. It lists the store once, and reads the manifests of the backups that a rule counts
 * (a foreign or a held one must not take their place) and of those to be removed.
 * @throws Failure `backup` if the store cannot be listed, or has too many foreign backups
 */
export async function findOutdated(
  repository: OwnRepository,
  retention: Retention,
  limits: Limits = LIMITS,
): Promise<Outdated> {
  const listing = await readListing(repository.store);
  const validate = (entry: CatalogEntry) => validateManifest(repository, entry);
  return findOutdatedInListing({ listing, validate }, repository, retention, limits);
}

/** The backups that retention decides on. A preview adds those that a run would store first. */
interface Contents {
  /** Newest first. */
  listing: readonly CatalogEntry[];
  validate: (entry: CatalogEntry) => Promise<ValidatedBackup>;
}

/** Like `findOutdated`, for the given contents. */
export async function findOutdatedInListing(
  { listing, validate }: Contents,
  repository: OwnRepository,
  retention: Retention,
  limits: Limits = LIMITS,
): Promise<Outdated> {
  const catalog = listing.filter((entry) => !isOrphan(entry));
  const search: Search = {
    repository,
    validate,
    retention,
    limits,
    findings: new Map(),
    isLineageInDoubt: false,
  };

  // Read the manifests that the decision depends on.
  const complete = catalog.filter(isComplete);
  await checkLineage(search, catalog);
  const countable = await findCountable(search, complete);
  const { remove: candidates, future } = selectForRemoval(countable, retention);
  const { found, left } = await findRemovable(search, candidates);
  const remnants = takeFromRandomStart(catalog.filter(isRemnant), limits.removals);
  const oldRemnants = await filterScheduled(search, selectRemnants(countable, remnants, retention));

  // A backup whose manifest was not read is never removed.
  const getKind = (entry: CatalogEntry): BackupKind => search.findings.get(entry)?.kind ?? 'scheduled';
  const decision = decideRetention(complete, getKind, retention, repository.lineage);
  const stays = (entry: CatalogEntry): boolean => decision.get(entry)?.length !== 0;
  const { hold: held = [], rescue: rescues = [] } = Object.groupBy(complete, getKind);
  const remove = [
    ...found.filter((entry) => !stays(entry)),
    ...(retention.isRescue ? [] : oldRemnants),
    ...rescues.filter((entry) => !stays(entry)).slice(0, limits.removals),
  ];

  return {
    remove,
    hasScheduled: !found.every(stays),
    kept: complete.filter((entry) => stays(entry) && getKind(entry) !== 'ignored').length,
    rescues: rescues.filter(stays),
    held: held.map((entry) => ({ name: entry.name, reason: search.findings.get(entry)?.reason ?? '' })),
    future: future.map(({ name }) => name),
    ignored: listIgnored(catalog, search),
    left,
    stale: listing.filter(isOrphan).slice(0, limits.removals),
    ...(search.isLineageInDoubt && { isLineageInDoubt: true }),
  };
}

/** Reads the manifests since the restore first: they decide whether the predecessors' backups count as this cluster's. */
async function checkLineage(search: Search, catalog: readonly CatalogEntry[]): Promise<void> {
  const { repository, retention, limits } = search;
  const { lineage } = repository;
  if (lineage === undefined || lineage.predecessors.length === 0 || keepsAll(retention)) return;
  const complete = catalog.filter((entry) => isComplete(entry) && entry.name !== retention.own);
  const since = complete.filter((entry) => !isBeforeRestore(entry, lineage));
  if (since.length === complete.length) return;
  const validate = async (entry: CatalogEntry): Promise<ValidatedBackup> => {
    const validated = await search.validate(entry);
    if (validated.ok) return validated;
    const { storeError, manifest } = validated;
    if (storeError || (manifest && disprovesLineage(entry, manifest, lineage, retention.now)))
      search.isLineageInDoubt = true;
    return validated;
  };
  await filterScheduled({ ...search, validate }, since.slice(0, limits.foreign));
}

const isRemnant = ({ storedSize }: CatalogEntry): boolean => storedSize === undefined;

/** What a backup's manifest has shown. */
interface Finding {
  kind: BackupKind;
  /** Why the backup is held or ignored. */
  reason?: string | undefined;
  isArchived?: boolean;
}

interface Search extends Pick<Contents, 'validate'> {
  repository: OwnRepository;
  retention: Retention;
  limits: Limits;
  findings: Map<CatalogEntry, Finding>;
  isLineageInDoubt: boolean;
}

/**
 * Reads manifests until each backup that a rule counts is known to be a scheduled backup of this cluster.
 * @returns all backups except those known to be held, foreign or rescue backups
 */
async function findCountable(
  search: Search,
  complete: readonly CatalogEntry[],
): Promise<readonly CatalogEntry[]> {
  const { retention, limits, findings } = search;
  const isLeftOut = (entry: CatalogEntry): boolean =>
    (findings.get(entry)?.kind ?? 'scheduled') !== 'scheduled';

  // The run's own backup was read back a moment ago.
  const own = complete.find(({ name }) => name === retention.own);
  if (own !== undefined && retention.hold !== undefined)
    findings.set(own, { kind: 'hold', reason: retention.hold });
  else if (own !== undefined) findings.set(own, { kind: retention.isRescue ? 'rescue' : 'scheduled' });

  // Another backup gets the place of one that is left out.
  for (;;) {
    const { hold = [], rescue = [], ignored = [] } = Object.groupBy(findings, ([, { kind }]) => kind);
    if (ignored.length > limits.foreign) throw tooManyForeignError(search, ignored[0]);
    const unread = [...selectKept(complete, retention, isLeftOut)].filter((entry) => !findings.has(entry));
    if (unread.length === 0) return complete.filter((entry) => !isLeftOut(entry));
    await filterScheduled(search, withNeighbours(unread, complete, hold.length + rescue.length));
  }
}

/**
 * Adds the next `reach` backups on both sides of each. Held and rescue backups often follow one another, and finding them one
 * by one would take a request to the store after the other.
 */
function withNeighbours(
  some: readonly CatalogEntry[],
  sorted: readonly CatalogEntry[],
  reach: number,
): readonly CatalogEntry[] {
  if (reach === 0) return some;
  const wanted = new Set(some);
  const near = sorted.flatMap((entry, index) =>
    wanted.has(entry) ? sorted.slice(Math.max(0, index - reach), index + reach + 1) : [],
  );
  return [...new Set(near)];
}

/** Reads the manifests that were not read yet. @returns this cluster's scheduled backups among the entries */
async function filterScheduled(search: Search, entries: readonly CatalogEntry[]): Promise<CatalogEntry[]> {
  const { validate, findings } = search;
  const unread = entries.filter((entry) => !findings.has(entry));
  await mapConcurrently(unread, DEFAULT_CONCURRENCY, async (entry) => {
    findings.set(entry, toFinding(search, await validate(entry)));
  });
  return entries.filter((entry) => findings.get(entry)?.kind === 'scheduled');
}

function toFinding({ repository, retention, isLineageInDoubt }: Search, validated: ValidatedBackup): Finding {
  if (!validated.ok)
    return { kind: 'ignored', reason: validated.problem, isArchived: validated.fault === 'archived' };

  const { entry, manifest } = validated;
  const { id } = manifest.cluster;
  if (isLineageInDoubt && id !== repository.clusterId)
    return {
      kind: 'ignored',
      reason: `it is a backup of the cluster ID ${id}, which may have taken backups since the restore`,
    };

  return {
    kind: classifyBackup(entry, manifest, retention),
    reason: getHoldReason(manifest, entry, retention.losses?.held),
  };
}

/** How many manifests are read for each backup that one run may remove: the others may be held or foreign. */
const READS_PER_REMOVAL = 4;

/** Finds as many outdated backups as one run may remove. @returns those, and the number of backups that were not checked */
async function findRemovable(
  search: Search,
  outdated: readonly CatalogEntry[],
): Promise<{ found: CatalogEntry[]; left: number }> {
  const { removals } = search.limits;
  const candidates = takeFromRandomStart(outdated, removals * READS_PER_REMOVAL);
  const found: CatalogEntry[] = [];
  let read = 0;
  while (found.length < removals && read < candidates.length) {
    const next = candidates.slice(read, read + removals - found.length);
    found.push(...(await filterScheduled(search, next)));
    read += next.length;
  }
  return { found, left: outdated.length - read };
}

/** Takes successive items from a random start: if it were always the oldest, those that stay could block every run. */
function takeFromRandomStart<T>(all: readonly T[], count: number): T[] {
  if (all.length <= count) return [...all];
  const start = randomInt(all.length);
  return [...all.slice(start), ...all.slice(0, start)].slice(0, count);
}

function listIgnored(catalog: readonly CatalogEntry[], { findings }: Search): Outdated['ignored'] {
  const ignored = catalog.flatMap((entry) => {
    const finding = findings.get(entry);
    const reason = finding?.kind === 'ignored' ? finding.reason : explainIncomplete(entry);
    if (reason === undefined) return [];
    const [name = entry.name] = listBackupFiles(entry);
    return [
      {
        name,
        reason: finding?.kind === 'hold' ? `${reason} (held: ${finding.reason})` : reason,
        ...(finding?.isArchived && { isArchived: true as const }),
      },
    ];
  });
  return ignored.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

function tooManyForeignError({ repository, limits }: Search, example?: [CatalogEntry, Finding]): Failure {
  const { store, cluster, clusterId } = repository;
  const [entry, finding] = example ?? [];
  return new Failure(
    'backup',
    'store-file-unexpected',
    `nothing was deleted in ${store.location}: more than ${limits.foreign} backups there do not belong to ${cluster} ` +
      `(${clusterId}), for example ${entry?.name}: ${finding?.reason}. Move them away, or give this cluster its own CLUSTER_NAME`,
  );
}

interface Pruned {
  /** Backups of which nothing is left. */
  removed: string[];
  /** Backups of which something could not be removed, with the store's error. */
  failures: { name: string; error: Failure }[];
}

/**
 * Removes backups, a few at a time. If one cannot be removed, the others still are.
 * @param options.keepReleases leaves the release files until `copyReleases` has sent them to the second store. Otherwise the
 *   copy would stay held forever
 */
export async function removeBackups(
  store: Store,
  backups: readonly CatalogEntry[],
  { keepReleases = false }: { keepReleases?: boolean } = {},
): Promise<Pruned> {
  const pruned: Pruned = { removed: [], failures: [] };
  await mapConcurrently(backups, DEFAULT_CONCURRENCY, async (entry) => {
    const files = listBackupFiles(
      keepReleases ? { ...entry, isReleased: false, isDismissed: undefined } : entry,
    );
    try {
      // Only the snapshot's lock counts. The other files are written later, so their locks end later.
      if (!isRemnant(entry)) await store.requireUnlocked?.(entry.name);
      // In order, and only up to a failure: a data file must never be left without its manifest.
      for (const file of files) await store.remove(file);
      pruned.removed.push(entry.name);
    } catch (error) {
      if (!isFailure(error, 'backup')) throw error;
      pruned.failures.push({ name: entry.name, error });
    }
  });
  return pruned;
}
