import { rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseBackupName } from '../backup/catalog.ts';
import { MissingKey, type Sink } from '../backup/codec.ts';
import type { ArchivedFile } from '../backup/files.ts';
import { toFacts } from '../backup/loss/compare.ts';
import { countKeys, selectResources } from '../backup/loss/measure.ts';
import { inspectSnapshotFile, readSnapshotFile } from '../backup/snapshot-file.ts';
import { drain, TRAILER_BYTES } from '../backup/verify.ts';
import { writeChunks } from '../backup/write.ts';
import type { CommandContext } from '../cli/output.ts';
import { loadIdentities, loadRecoverySettings, loadStoreSettings } from '../config/settings.ts';
import { Failure, formatDiagnostic, getErrorCode } from '../errors.ts';
import type { Lineage } from '../etcd/restore-keys.ts';
import { AGE_KEY, findNodeStore, NODE_STORE } from '../repository/node-directory.ts';
import { openRepository } from '../repository/open.ts';
import { chooseBackup, readChosenManifest } from '../repository/choose.ts';
import type { NodeAccess } from '../repository/doubt.ts';
import { isName, noteLoss, suggestCopy, unusableBackupError } from '../repository/pick.ts';
import { findEarlierBackups } from '../repository/previous-store.ts';
import { verifyBackup } from '../repository/contents.ts';
import { resolveFile, unknownSourceError } from '../repository/source.ts';
import { allowNamedBackup } from '../repository/unmounted.ts';
import { StoreError } from '../storage/store.ts';
import type { RestoreArguments } from './arguments.ts';
import { checkFree, exists, writeNewFile } from '../util/fs.ts';
import type { Node } from './host/paths.ts';
import { refusalError } from './plan/errors.ts';

/** What is restored: a backup in a store, or a file. */
export interface Snapshot {
  /** The name of the backup, or the path of the file. */
  name: string;
  /** The size of the file that `fetch` returns. */
  bytes: number;
  /** Whether `fetch` returns the given file itself, and so needs no space. */
  isLocal: boolean;
  /** Details from the manifest. Undefined for a file without one. */
  backup?: { cluster: string; clusterId?: string; takenAt: string; etcdVersion: string };
  /** What the next run compares the restored cluster with. Undefined for a file without a manifest. */
  source?: NonNullable<Lineage['source']>;
  /**
   * Provides a verified file in the format of `etcdctl snapshot save`. It never changes the source.
   * @returns `target`, or the path of the source if `isLocal` is set
   * @throws Failure `backup` if the source is unreadable or damaged, or if there is not enough space
   */
  fetch(target: string, signal: AbortSignal, options?: { isTemporary?: boolean }): Promise<string>;
  /** Reads and verifies the BACKUP_FILES of a backup. */
  readFiles?(): Promise<ArchivedFile[]>;
}

const NOTHING_CHANGED = ', so nothing was changed';

/**
 * Finds what to restore. A name without a slash is the name of a backup, unless such a file exists.
 * @throws Failure `refused` if `latest` or `--before` may select the wrong backup
 */
export async function findSnapshot(
  { which = 'latest', before }: Partial<RestoreArguments>,
  context: CommandContext,
  access?: NodeAccess,
): Promise<Snapshot> {
  const isFile = which !== 'latest' && (which.includes('/') || (await exists(which)));
  if (!isFile && which !== 'latest' && parseBackupName(which) === undefined) throw unknownSourceError(which);
  if (!isFile) return openBackup(before ?? which, allowNamedBackup(which, context), access);
  const source = await resolveFile(resolve(which), context);
  return source.kind === 'file'
    ? openSnapshotFile(source.path, context)
    : openBackup(source.which, source.context, access);
}

async function openBackup(
  which: string | Date,
  context: CommandContext,
  access?: NodeAccess,
): Promise<Snapshot> {
  const { env, note } = context;
  const settings = loadRecoverySettings(env);
  const open = () => openRepository(settings, context);
  const { found, doubt } = await chooseBackup(which, open, context, access);
  if (doubt) {
    const selector = which instanceof Date ? '--before and its time' : 'latest, which is the default';
    const anyway =
      found instanceof Failure
        ? ''
        : `. To restore ${found.entry.name} anyway, give that name instead of ${selector}`;
    throw refusalError('restore-newer-data', `${doubt}. Nothing was changed${anyway}`);
  }
  if (found instanceof Failure) throw found;
  const { repository } = found;
  const manifest = await readChosenManifest(found, note, NOTHING_CHANGED);
  if (isName(which)) noteLoss(found, manifest, note);
  const { name, cluster, node, startedAt, etcdVersion, raw, problems, usage } = manifest;
  for (const problem of problems) note(`when the backup was taken, the cluster was unhealthy: ${problem}`);
  const bytes = raw.size + TRAILER_BYTES;
  const write = async (append: (chunk: Uint8Array) => Promise<void>): Promise<void> => {
    await verifyBackup(manifest, { repository, settings, context }, (chunks) => writeChunks(chunks, append));
  };
  return {
    name,
    bytes,
    isLocal: false,
    backup: { cluster: cluster.name, clusterId: cluster.id, takenAt: startedAt, etcdVersion },
    source: {
      cluster: cluster.name,
      ...(node !== undefined && { node }),
      keys: countKeys(toFacts(manifest)),
      ...(usage && { resources: selectResources(usage.resources, usage.applications) }),
    },
    readFiles: async () =>
      (await import('../backup/files.ts')).readArchive(repository.store, manifest, settings.identities),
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

/**
 * Opens a snapshot or a copy of `member/snap/db`, which may be compressed or encrypted.
 * @throws Failure `backup` if it is neither; `configuration` without a matching age identity
 */
export async function openSnapshotFile(
  path: string,
  { env, note }: CommandContext,
  refusal = `cannot be restored${NOTHING_CHANGED}`,
): Promise<Snapshot> {
  const source = { path, loadIdentities: () => loadIdentities(env), refusal };
  const inspected = await inspectSnapshotFile(source);
  const { bytes, isSnapshot: isLocal } = inspected;
  return {
    name: path,
    bytes,
    isLocal,
    async fetch(target, signal, options) {
      if (!isLocal) await checkFree(dirname(target), bytes);
      const write: Sink = (chunks) => writeNewFile(target, (append) => writeChunks(chunks, append), options);
      try {
        const { notChecked } = await readSnapshotFile(source, {
          inspected,
          signal,
          sink: isLocal ? drain : write,
        });
        for (const text of notChecked) note(`not checked: ${text}`);
      } catch (error) {
        if (!isLocal && getErrorCode(error) !== 'EEXIST') await rm(target, { force: true });
        throw error;
      }
      return isLocal ? path : target;
    },
  };
}

/** Unless the environment names others, the backups and their key are those on this node. */
export async function useNodeStore(context: CommandContext, node: Node): Promise<CommandContext> {
  const key = node.toLocalPath(AGE_KEY);
  const env = {
    BACKUP_STORE: pathToFileURL(node.toLocalPath(findNodeStore(node.root))).href,
    ...((await exists(key)) && { BACKUP_AGE_IDENTITY_FILE: key }),
    ...context.env,
  };
  try {
    const earlier = await findEarlierBackups(loadStoreSettings(env).store, context.signal);
    if (earlier !== undefined) context.note(formatDiagnostic(earlier));
  } catch (error) {
    // Not every restore needs a store. One that does reports the wrong setting.
    if (!(error instanceof Failure)) throw error;
  }
  return { ...context, env };
}

/** Adds what the errors of a store and of a missing key cannot know: where these are on a node. */
export async function adviseOnNode(error: unknown, node: Node, { env, note }: CommandContext): Promise<void> {
  const usesNodeStore = env['BACKUP_STORE']?.endsWith(NODE_STORE) && !env['BACKUP_COPY_STORE'];
  if (error instanceof StoreError && usesNodeStore && !(await exists(node.toLocalPath(NODE_STORE))))
    note(
      `this node has no backups in ${NODE_STORE}. Try another control-plane node, or set BACKUP_STORE in /var/restore/env`,
    );
  if (error instanceof Error && error.cause instanceof MissingKey && env['ETCD_UPKEEP_NODE'] !== undefined)
    note(`the node script reads the age key from ${AGE_KEY}`);
}

/** A file can be given by its path on the node, also from within a container. */
export async function findSnapshotOnNode(
  node: Node,
  given: RestoreArguments,
  context: CommandContext,
  access: NodeAccess = node,
): Promise<Snapshot> {
  const { which = '' } = given;
  const isHostPath =
    which.startsWith('/') && !(await exists(which)) && (await exists(node.toLocalPath(which)));
  return findSnapshot(isHostPath ? { which: node.toLocalPath(which) } : given, context, access);
}
