import { pathToFileURL } from 'node:url';
import { MissingKey } from '../../backup/codec.ts';
import { loadStoreSettings } from '../../config/settings.ts';
import { Failure, formatDiagnostic } from '../../errors.ts';
import { AGE_KEY, findNodeStore, NODE_STORE } from '../../repository/node-directory.ts';
import { findEarlierBackups } from '../../repository/previous-store.ts';
import type { MemberData } from '../data/member-data.ts';
import type { Snapshot } from '../data/snapshot.ts';
import { exists } from '../host/files.ts';
import type { Node } from '../host/paths.ts';
import type { Target } from '../target.ts';
import { StoreError } from '../../storage/store.ts';
import type { CommandContext } from '../../cli/output.ts';
import { findSnapshot } from './find.ts';
import { storeSnapshot } from './store-snapshot.ts';

/** Unless the environment names others, the backups and their key are those on this node. */
export async function useNodeStore(context: CommandContext, node: Node): Promise<CommandContext> {
  const key = node.toLocalPath(AGE_KEY);
  const env = {
    BACKUP_STORE: pathToFileURL(node.toLocalPath(findNodeStore(node.root))).href,
    ...((await exists(key)) && { BACKUP_AGE_IDENTITY_FILE: key }),
    ...context.env,
  };
  try {
    const earlier = await findEarlierBackups(env, loadStoreSettings(env).store, context.signal);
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
  which: string,
  context: CommandContext,
): Promise<Snapshot> {
  const isHostPath =
    which.startsWith('/') && !(await exists(which)) && (await exists(node.toLocalPath(which)));
  return findSnapshot(isHostPath ? node.toLocalPath(which) : which, context);
}

/** Writes a verified snapshot of a stopped member's database. A store that fails does not stop the recovery. */
export async function saveMember(
  { member, signal }: Target,
  { database, snapshot, data }: { database: string; snapshot: string; data: MemberData },
  context: CommandContext,
): Promise<void> {
  await (await findSnapshot(database, { ...context, note: () => undefined })).fetch(snapshot, signal);
  context.note(`verified the data of ${member.name}: revision ${data.revision}`);
  const source = {
    clusterId: data.clusterId,
    member: { id: data.memberId, name: member.name },
    etcdVersion: member.version ?? data.clusterVersion,
    raftTerm: data.wal.term,
    raftAppliedIndex: data.appliedIndex,
  };
  try {
    context.note(`stored it as the backup ${await storeSnapshot(snapshot, source, context)}`);
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof Failure)) throw error;
    context.note(
      `it could not be stored as a backup: ${error.message}. The recovery continues, and keeps the old data`,
    );
  }
}
