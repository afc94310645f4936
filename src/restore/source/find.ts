import { dirname, resolve } from 'node:path';
import { type CatalogEntry, isComplete, compareNewestFirst, parseBackupName } from '../../backup/catalog.ts';
import { listLossHolds, type LossFacts } from '../../backup/loss.ts';
import { validateInOrder } from '../../backup/validate.ts';
import { TRAILER_BYTES } from '../../backup/verify.ts';
import { writeChunks } from '../../backup/write.ts';
import type { Environment } from '../../config/environment.ts';
import { loadIdentities, loadRecoverySettings, loadStoreSettings } from '../../config/settings.ts';
import { isFailure } from '../../errors.ts';
import { describeAlarms } from '../data/member-data.ts';
import { type Snapshot, writeNewFile } from '../data/snapshot.ts';
import { openSnapshotFile } from '../data/snapshot-file.ts';
import { checkFree, exists } from '../host/files.ts';
import type { CommandContext } from '../../cli/output.ts';
import { noteLoss, pickManifest, suggestCopy, unusableBackupError } from '../../repository/pick.ts';
import { verifyBackup } from '../../repository/read.ts';
import { resolveFile, unknownSourceError } from '../../repository/source.ts';
import {
  type ListedRepository,
  openRepository,
  searchStores,
  withStoreTimeout,
} from '../../repository/open.ts';

const NOTHING_CHANGED = ', so nothing was changed';

/** Finds what to restore. A name without a slash is the name of a backup, unless such a file exists. */
export async function findSnapshot(which: string, context: CommandContext): Promise<Snapshot> {
  const snapshot = await openSource(which, context);
  return {
    ...snapshot,
    async fetch(target, signal, options) {
      const file = await snapshot.fetch(target, signal, options);
      const alarms = options?.reportAlarms ? await describeAlarms(file) : undefined;
      if (alarms !== undefined) context.note(alarms);
      return file;
    },
  };
}

async function openSource(which: string, context: CommandContext): Promise<Snapshot> {
  const { env, note } = context;
  const isFile = which !== 'latest' && (which.includes('/') || (await exists(which)));
  if (!isFile && which !== 'latest' && parseBackupName(which) === undefined) throw unknownSourceError(which);
  if (!isFile) return openBackup(which, env, context);
  const source = await resolveFile(resolve(which), context);
  return source.kind === 'file'
    ? openSnapshotFile(source.path, { loadIdentities: () => loadIdentities(env), note })
    : openBackup(source.which, source.context.env, context);
}

async function openBackup(which: string, env: Environment, context: CommandContext): Promise<Snapshot> {
  const { note } = context;
  const settings = loadRecoverySettings(env);
  const first = await openRepository(settings, context);
  const source = (await findOnlyCopy(first, which, note)) ?? first;
  const { repository, entry, manifest } = await pickManifest(source, which, note, NOTHING_CHANGED);
  if (which !== 'latest') noteLoss(entry, [repository], note);
  const { name, cluster, startedAt, etcdVersion, raw, problems } = manifest;
  for (const problem of problems) note(`when the backup was taken, the cluster was unhealthy: ${problem}`);
  const bytes = raw.size + TRAILER_BYTES;
  const write = async (append: (chunk: Uint8Array) => Promise<void>): Promise<void> => {
    await verifyBackup(manifest, { repository, settings, context }, (chunks) => writeChunks(chunks, append));
  };
  return {
    name,
    bytes,
    isLocal: false,
    backup: {
      cluster: cluster.name,
      clusterId: cluster.id,
      takenAt: startedAt,
      etcdVersion,
      location: repository.store.location,
    },
    readFiles: async () =>
      (await import('../../backup/files.ts')).readArchive(repository.store, manifest, settings.identities),
    async fetch(target, _signal, options) {
      await checkFree(dirname(target), bytes);
      try {
        await writeNewFile(target, write, options);
      } catch (error) {
        suggestCopy(repository, error, note);
        throw unusableBackupError(name, error, NOTHING_CHANGED);
      }
      return target;
    },
  };
}

/** Returns the second store if the named backup is complete only there. */
async function findOnlyCopy(
  first: ListedRepository,
  name: string,
  note: CommandContext['note'],
): Promise<ListedRepository | undefined> {
  const hasBackup = ({ entries }: ListedRepository): boolean =>
    entries.some((entry) => entry.name === name && isComplete(entry));
  if (first.findCopy === undefined || parseBackupName(name) === undefined || hasBackup(first))
    return undefined;
  try {
    const copy = await withStoreTimeout(first.findCopy);
    if (copy.kind === 'nothing' || !hasBackup(copy.repository)) return undefined;
    note(`${name} is read from the second store, ${copy.repository.store.location}`);
    return copy.repository;
  } catch (error) {
    if (!isFailure(error, 'backup') && !isFailure(error, 'configuration')) throw error;
    note(`the second store cannot be used: ${error.message}`);
    return undefined;
  }
}

export interface RestorableBackup {
  name: string;
  takenAt: string;
  revision: number;
  clusterId: string;
  store: 'first' | 'copy' | 'both';
  /** The size of the unpacked snapshot. */
  bytes: number;
  /** Whether a store holds it because data may have been lost after it. */
  isBeforeLoss: boolean;
  facts: LossFacts;
}

/**
 * Lists the backups of both stores, newest first. It reads one manifest per backup, and no data file.
 * @throws Failure if no store can be read
 */
export async function listRestorableBackups(context: CommandContext): Promise<RestorableBackup[]> {
  const found = new Map<string, { entry: CatalogEntry; backup: Omit<RestorableBackup, 'isBeforeLoss'> }>();
  const held = new Set<string>();
  for (const { which, backups } of await searchStores(loadStoreSettings(context.env), context)) {
    if (backups === undefined) continue;
    const complete = backups.entries.filter(isComplete);
    for (const { name } of complete) {
      const known = found.get(name);
      if (known !== undefined) known.backup.store = 'both';
    }
    for (const { name } of listLossHolds(complete)) held.add(name);
    const unread = complete.filter(({ name }) => !found.has(name));
    try {
      await withStoreTimeout(async (timeout) => {
        for await (const one of validateInOrder(
          { ...backups, store: backups.store.withSignal(timeout) },
          unread,
        )) {
          if (!one.ok) continue;
          const { name, startedAt: takenAt, revision, cluster, raw } = one.manifest;
          const { usage: _usage, ...facts } = one.manifest; // too large to keep for thousands of backups
          const backup = { name, takenAt, revision, clusterId: cluster.id, store: which, facts };
          found.set(name, { entry: one.entry, backup: { ...backup, bytes: raw.size + TRAILER_BYTES } });
        }
      });
    } catch (error) {
      if (!isFailure(error, 'backup')) throw error;
      context.note(`not all backups in ${backups.store.location} are listed: ${error.message}`);
    }
  }
  return [...found.values()]
    .toSorted((a, b) => compareNewestFirst(a.entry, b.entry))
    .map(({ backup }) => ({ ...backup, isBeforeLoss: held.has(backup.name) }));
}
