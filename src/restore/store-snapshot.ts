import { open } from 'node:fs/promises';
import { compareNewestFirst, formatBackupName, isComplete } from '../backup/catalog.ts';
import type { Manifest } from '../backup/manifest.ts';
import { createEncoding, storeFiles, writeManifest, writeVerified } from '../backup/publish.ts';
import { readRange } from '../backup/unpack.ts';
import { validateInOrder } from '../backup/validate.ts';
import { createStructureVerifier, TRAILER_BYTES } from '../backup/verify.ts';
import { checkSpace } from '../backup/write.ts';
import { openDatabase } from '../bolt/database.ts';
import { createKeyIds, createMemoryBudget, withKeyIds } from '../bolt/keys.ts';
import { createLeafReader, estimateLeafReaderBytes } from '../bolt/leaves.ts';
import { MAX_STRUCTURE_BYTES, type Structure } from '../bolt/structure.ts';
import { USAGE_KEY_BYTES } from '../bolt/usage/columns.ts';
import { createUsageCounter } from '../bolt/usage/counter.ts';
import type { CommandContext } from '../cli/output.ts';
import { loadWriteSettings, type WriteSettings } from '../config/settings.ts';
import { Failure, isFailure } from '../errors.ts';
import { type SearchedStore, searchStores, withStoreTimeout } from '../repository/open.ts';
import { allowSubstitute } from '../repository/unmounted.ts';
import { openStore } from '../storage/open.ts';
import type { PendingFile, Store } from '../storage/store.ts';
import { createMonotonicClock, withTimeout } from '../util/async.ts';
import { type BorrowedChunk, viewBytes } from '../util/streams.ts';

// Turns the database of a recovered member into a backup.

/** The member whose data the snapshot holds. IDs are in hex. */
interface SnapshotOrigin extends Pick<Manifest, 'member' | 'etcdVersion' | 'raftTerm' | 'raftAppliedIndex'> {
  clusterId: string;
}

const RECOVERED = 'it had no quorum, and this backup was recovered from the data of one member';
const NOT_COUNTED = 'the keys of this backup were not counted: there are too many for the memory limit';

/**
 * Stores a snapshot file as a backup of the cluster, in the first store that accepts it. It prunes nothing.
 * @returns the name of the backup
 * @throws Failure if no store accepts it
 */
export async function storeSnapshot(
  file: string,
  source: SnapshotOrigin,
  context: CommandContext,
): Promise<string> {
  const configured = loadWriteSettings(context.env);
  // Like a run, this may write to the substitute of an unmounted store.
  const stores = await searchStores(configured, allowSubstitute(context));
  const existing = stores.find(({ backups }) => backups !== undefined)?.backups?.cluster;
  const cluster = existing ?? configured.clusterName ?? source.clusterId;
  const recipients = configured.recipients.length > 0 ? configured.recipients : await findRecipients(stores);
  // The files contain private keys, and are only stored encrypted.
  const files = recipients.length > 0 ? configured.files : [];
  const task = { file, source, cluster, settings: { ...configured, recipients, files }, context };
  // A first store without backups is gone, or is only the default directory. The second store is then the one in use.
  const candidates = stores.toSorted((a, b) => Number(hasBackups(b)) - Number(hasBackups(a)));
  let failure = new Failure('backup', 'store-not-found', 'no store is available');
  for (const [index, { config }] of candidates.entries()) {
    if (index > 0) context.note(`${failure.message}. Trying the other store`);
    if (config.kind !== 'file' && existing === undefined && configured.clusterName === undefined) {
      failure = new Failure(
        'configuration',
        'config-invalid',
        'CLUSTER_NAME is required to store the first backup in a bucket',
      );
      continue;
    }
    const timedOut = (): Failure =>
      new Failure(
        'backup',
        'backup-timeout',
        `storing the backup took longer than BACKUP_TIMEOUT (${configured.timeoutMs / 1000} s)`,
      );
    const write = async (signal: AbortSignal): Promise<string> =>
      writeBackup(await openStore(config, cluster, signal), task, signal);
    try {
      return await withTimeout(configured.timeoutMs, timedOut, write, context.signal);
    } catch (error) {
      if (!isFailure(error, 'backup')) throw error;
      failure = error;
    }
  }
  throw failure;
}

const hasBackups = ({ backups }: SearchedStore): boolean => backups?.entries.some(isComplete) ?? false;

/** If the newest backup of either store is encrypted, returns its recipients: the node may lack the job's settings. */
async function findRecipients(stores: readonly SearchedStore[]): Promise<string[]> {
  const [newest] = stores
    .flatMap(({ backups }) => {
      const entry = backups?.entries.find(isComplete);
      return backups !== undefined && entry?.encrypted ? [{ backups, entry }] : [];
    })
    .toSorted((a, b) => compareNewestFirst(a.entry, b.entry));
  if (newest === undefined) return [];
  const { backups, entry } = newest;
  return withStoreTimeout(async (timeout) => {
    for await (const one of validateInOrder({ ...backups, store: backups.store.withSignal(timeout) }, [
      entry,
    ]))
      if (one.ok && one.archived === undefined) return one.manifest.encryption.recipients;
    throw new Failure(
      'configuration',
      'config-invalid',
      `${entry.name} is encrypted, but its recipients cannot be read from its manifest. Set BACKUP_AGE_RECIPIENTS`,
    );
  });
}

interface Task {
  file: string;
  source: SnapshotOrigin;
  cluster: string;
  settings: WriteSettings;
  context: CommandContext;
}

/** Writes the backup, reads it back, and publishes it with its manifest. After a failure nothing is left. */
async function writeBackup(store: Store, task: Task, signal: AbortSignal): Promise<string> {
  const { file, source, cluster, settings, context } = task;
  const { compression, recipients, objectPrefix } = settings;
  await withStoreTimeout((timeout) => store.withSignal(timeout).prepare());
  const startedAt = new Date();
  const clock = createMonotonicClock(startedAt);
  const encrypted = recipients.length > 0;
  const encoding = await createEncoding(compression, recipients);
  await using database = await openDatabase(file);
  const revision = Math.max(1, await database.readRevision());
  const name = formatBackupName({ at: startedAt, revision, compression, encrypted });
  await using handle = await open(file);
  const announcedBytes = (await handle.stat()).size - TRAILER_BYTES;
  await checkSpace(store, announcedBytes);
  const pending = await store.create(name, announcedBytes);
  let pendingFiles: PendingFile | undefined;
  try {
    const verifier = createStructureVerifier(
      (damage) => new Failure('backup', 'backup-damaged', `${file} is damaged (${damage})`),
    );
    let counter: ReturnType<typeof createCounter> | undefined;
    const { digests } = await writeVerified(readRange(handle), encoding, pending, {
      announcedBytes,
      signal,
      onStreamed: verifier.add,
      checkStructure() {
        const structure = verifier.getStructure();
        counter = structure && createCounter(structure, objectPrefix);
      },
      onReadBack: (chunk) => counter?.add(chunk),
    });
    const usage = counter?.finish();
    const { clusterId, member, etcdVersion, raftTerm, raftAppliedIndex } = source;
    const manifest: Manifest = {
      format: 1,
      name,
      cluster: { name: cluster, id: clusterId },
      member,
      etcdVersion,
      revision,
      raftTerm,
      raftAppliedIndex,
      startedAt: startedAt.toISOString(),
      finishedAt: clock().toISOString(),
      ...digests,
      compression,
      encryption: { recipients },
      keys: usage?.total.keys ?? 0,
      ...(usage && { usage }),
      problems: usage ? [RECOVERED] : [RECOVERED, NOT_COUNTED],
      createdBy: { name: 'etcd-upkeep', version: context.version },
    };
    signal.throwIfAborted();
    await pending.publish();
    const files = await storeFiles(store, name, settings, { signal, warn: context.note });
    pendingFiles = files?.pending;
    await writeManifest(store, { ...manifest, ...(files && { files: files.archive }) });
    return name;
  } catch (error) {
    await Promise.allSettled([pending.discard(), pendingFiles?.discard()]); // a later run removes what is left
    throw error;
  }
}

/** Counts the keys while the backup is read back. A run gets their number from etcd instead. */
function createCounter(structure: Structure, objectPrefix: string) {
  const budget = createMemoryBudget(MAX_STRUCTURE_BYTES - estimateLeafReaderBytes(structure));
  const keyIds = createKeyIds(budget, structure.keys, USAGE_KEY_BYTES);
  const counter = createUsageCounter({
    revision: structure.revision,
    leases: structure.leases,
    objectPrefix,
    keyIds,
    budget,
  });
  const leaves = createLeafReader(structure, withKeyIds(keyIds, [counter]));
  return {
    add: (chunk: BorrowedChunk): void => leaves.take(viewBytes(chunk)),
    finish: () => (leaves.end() === 'all' ? counter.getUsage() : undefined),
  };
}
