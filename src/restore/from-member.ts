import { cp, open, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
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
import { Failure, formatError, isFailure } from '../errors.ts';
import { type SearchedStore, searchStores, withStoreTimeout } from '../repository/open.ts';
import { allowSubstitute } from '../repository/unmounted.ts';
import { openStore } from '../storage/open.ts';
import type { PendingFile, Store } from '../storage/store.ts';
import { createMonotonicClock, withTimeout } from '../util/async.ts';
import { checkFree, exists, getSystemCode, listDirectory, move } from '../util/fs.ts';
import { type BorrowedChunk, viewBytes } from '../util/streams.ts';
import { waitForOldCluster } from './cluster/old-cluster.ts';
import { type MemberData, readMemberData } from './data/member-data.ts';
import { copyOwnership, DATA, NEW, swapData } from './data/swap.ts';
import { copyWalForReplay, readWal } from './data/wal.ts';
import { startEtcd, stopControlPlane } from './host/control-plane.ts';
import type { Journal, RestoreJournal } from './journal.ts';
import { replayWithReset } from './k3s.ts';
import { chooseRevision, estimateNewDataBytes } from './plan/backup.ts';
import { countPendingEntries } from './plan/diagnosis.ts';
import { REPLAY_CLUSTER_ID } from './plan/members.ts';
import { findSnapshot } from './source.ts';
import type { Target } from './target.ts';

// The phases of --from-member: etcd applies its WAL on a copy, and the result becomes a backup.

export function unrecoverableError({ node, data }: Target, problem: string): Failure {
  const directory = node.toHostPath(join(data, DATA));
  return new Failure(
    'backup',
    'database-damaged',
    `the data in ${directory} cannot be recovered: ${problem}. Use another member, or a backup. If only the WAL is damaged, ` +
      `restore the file ${directory}/snap/db`,
  );
}

/** @throws Failure `backup` if the data of this node's member cannot be read */
async function readOwnData(target: Target): Promise<MemberData> {
  const { data, problem } = await readMemberData(join(target.data, DATA));
  if (data === undefined) throw unrecoverableError(target, problem);
  return data;
}

/** The space that a recovery needs: for a snapshot, for the new data, and for a copy if the WAL has to be applied. */
export async function measureRecovery(directory: string, own: MemberData): Promise<number> {
  const { size } = await stat(join(directory, 'snap/db'));
  return (
    size + estimateNewDataBytes(size) + (countPendingEntries(own) > 0 ? await measureCopy(directory) : 0)
  );
}

async function measureCopy(directory: string): Promise<number> {
  let bytes = (await stat(join(directory, 'snap/db'))).size;
  for (const name of await listDirectory(join(directory, 'wal')))
    bytes += (await stat(join(directory, 'wal', name))).size;
  return bytes;
}

/**
 * If the WAL of the stopped member holds requests that its database lacks, builds a copy on which etcd applies them alone.
 * Only the node's own etcd can apply them. The original stays as it is.
 */
export async function prepareReplay(target: Target): Promise<void> {
  const { data, work, note } = target;
  const own = await readOwnData(target);
  const [copy, built] = [join(work, 'copy/member'), join(work, NEW)];
  for (const path of [copy, built]) await rm(dirname(path), { recursive: true, force: true });
  if (countPendingEntries(own) === 0) return;
  note(`copying the data, to apply what is only in the WAL (entries: ${own.wal.pendingEntries})`);
  await checkFree(work, await measureCopy(join(data, DATA)));
  await cp(join(data, DATA, 'snap'), join(copy, 'snap'), { recursive: true, dereference: true });
  const others = new Set([...own.members.map(({ id }) => id), ...own.wal.changedMembers]);
  others.delete(own.memberId);
  await copyWalForReplay(join(data, DATA), copy, own.wal, [...others]).catch((error: unknown) => {
    if (getSystemCode(error) !== undefined) throw error;
    throw unrecoverableError(target, formatError(error));
  });
  await copyOwnership(target, dirname(copy));
  await move(dirname(copy), dirname(built));
}

/** Lets etcd apply the WAL on the copy, if the phase `copy` has made one. */
export async function replayWal(target: Target, journal: RestoreJournal, waitMs: number): Promise<void> {
  const { home, work, k3s, note } = target;
  await stopControlPlane(target, 0);
  if (!(await exists(join(work, NEW))) && !(await exists(join(home, journal.oldData)))) return;
  await waitForOldCluster(target, journal, waitMs);
  await swapData(target, journal);
  note('starting etcd on the copy');
  if (k3s) return replayWithReset(target, k3s, journal);
  await startEtcd(target);
  await stopControlPlane(target);
}

/**
 * Writes a verified snapshot of the stopped member's database, and stores it as a backup. A store that fails does not stop
 * the recovery.
 * @returns the journal with the new revision
 */
export async function saveOwnData(
  target: Target,
  journal: RestoreJournal,
  context: CommandContext,
): Promise<Journal> {
  const { member, data, home, note, signal } = target;
  const { snapshot } = journal;
  await stopControlPlane(target, 0);
  const own = await readOwnData(target);
  await rm(snapshot, { force: true });
  const { clusterId } =
    own.clusterId === REPLAY_CLUSTER_ID ? await readWal(join(home, journal.oldData)) : own;
  const database = await findSnapshot(join(data, DATA, 'snap/db'), { ...context, note: () => undefined });
  await database.fetch(snapshot, signal);
  note(`verified the data of ${member.name}: revision ${own.revision}`);
  const source = {
    clusterId,
    member: { id: own.memberId, name: member.name },
    etcdVersion: member.version ?? own.clusterVersion,
    raftTerm: own.wal.term,
    raftAppliedIndex: own.appliedIndex,
  };
  try {
    note(`stored it as the backup ${await storeSnapshot(snapshot, source, context)}`);
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof Failure)) throw error;
    note(
      `it could not be stored as a backup: ${error.message}. The recovery continues, and keeps the old data`,
    );
  }
  const revision = Math.max(journal.revision ?? 0, chooseRevision(own.revision, new Date()));
  return { ...journal, revision, bumpRevision: revision - own.revision };
}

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
