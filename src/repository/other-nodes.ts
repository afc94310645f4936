import { join, relative } from 'node:path';
import { findAgeLimitMs, isOverdue } from '../backup/freshness.ts';
import { mergeLosses } from '../backup/loss/decide.ts';
import type { BackupFacts, NodeRecord } from '../backup/loss/formats.ts';
import { compareNames, getStartTime, isOlder } from '../backup/loss/knowledge.ts';
import { isAhead } from '../backup/validate.ts';
import type { CommandContext } from '../cli/output.ts';
import { loadStoreSettings } from '../config/settings.ts';
import { formatWhen } from '../util/format.ts';
import { findNodeStore } from './node-directory.ts';
import { isStoreUnmounted } from './unmounted.ts';

// By default, each node has only the backups of its own runs. This is what it can know of the others.

type Caller = Pick<CommandContext, 'env' | 'storeChoice'>;

/** The first store's path on the node, if it is a directory. @param root where the node's files are mounted */
function locateDirectory(root: string, { env, storeChoice }: Caller): string | undefined {
  const { store } = loadStoreSettings(env);
  if (store.kind !== 'file' || storeChoice === 'copy' || isStoreUnmounted(env)) return undefined;
  return store.directory.startsWith(root) ? join('/', relative(root, store.directory)) : store.directory;
}

/** Whether the first store is known to be on this node's disk. Any other directory can be a mounted PVC. */
export function isNodeDisk(root: string, caller: Caller): boolean {
  const directory = locateDirectory(root, caller);
  return (
    directory !== undefined && (Boolean(caller.env.NODE_BACKUP_DIR) || directory === findNodeStore(root))
  );
}

/** Says that the backups on other nodes' disks are out of sight. Empty if the store is a bucket. */
export function describeNodeStore(root: string, caller: Caller): string {
  const directory = locateDirectory(root, caller);
  if (directory === undefined) return '';
  const second = caller.env.BACKUP_COPY_STORE ? ', and those in the second store,' : '';
  return (
    `Only the backups in ${directory} on this node${second} are visible. If other nodes keep backups on their ` +
    'own disks, they may have newer ones: run etcd-upkeep list there. If your backups have moved to a PVC or a ' +
    'bucket, see docs/restore.md#find-the-backups\n\n'
  );
}

export interface NodeView {
  /** The newest backup that this node can read. */
  newest: { facts: BackupFacts; overdueAfterMs?: number | undefined } | undefined;
  /** Empty if etcd does not respond. */
  records: readonly NodeRecord[];
  /** This node's name, if it is known. */
  node: string | undefined;
  hasPeers: boolean;
  now: Date;
}

/** Says why a newer backup is or may be on another node, and where to look. Undefined if nothing suggests that. */
export function explainNewerBackup({ newest, records, node, hasPeers, now }: NodeView): string | undefined {
  const own = newest?.facts;
  const isElsewhere = (other: string | undefined): boolean => other !== (node ?? own?.node);
  // The backups that follow a loss are worse, so only the last one before it counts.
  const open = mergeLosses(records.flatMap((record) => record.losses)).filter(
    ({ state }) => state === 'open',
  );
  const [loss] = open
    .filter(({ noticedAt }) => own && Date.parse(noticedAt) > getStartTime(own))
    .toSorted((a, b) => Date.parse(a.noticedAt) - Date.parse(b.noticedAt));
  if (own && loss)
    return isOlder(own.name, loss.backup) && loss.node && isElsewhere(loss.node)
      ? `the node ${loss.node} has a newer backup from before the suspected loss of data, ${loss.backup}. Run the restore there`
      : undefined;

  // A record is written after its backup. Without one of this backup or a later one, etcd has lost or missed some.
  const current = records
    .map((record) => record.newest)
    // With a lower revision, etcd has started empty, or that node's clock was ahead.
    .filter(
      ({ name, revision }) => own === undefined || (!isOlder(name, own.name) && revision >= own.revision),
    )
    .filter(({ startedAt }) => !isAhead({ at: new Date(startedAt) }, now.getTime()))
    .toSorted((a, b) => compareNames(b.name, a.name));
  const isRenamed = ({ cluster }: BackupFacts): boolean =>
    own !== undefined && cluster.name !== own.cluster.name;
  const newer = current.find((one) => one.name !== own?.name && (isElsewhere(one.node) || isRenamed(one)));
  if (newer !== undefined) {
    const found = `the node ${newer.node} has a newer backup, ${newer.name}, taken ${formatWhen(newer.startedAt, now)}`;
    const earlier = open.find(({ backup }) => isOlder(backup, newer.name));
    return earlier === undefined
      ? `${found}. Run the restore there${isRenamed(newer) ? `, with --cluster ${newer.cluster.name}` : ''}`
      : `${found}, but data loss is suspected before it. To get that data back, restore ${earlier.backup}` +
          (earlier.node ? ` on the node ${earlier.node}` : '');
  }

  if (newest === undefined || current.length > 0 || !hasPeers) return undefined;
  // The gaps between one node's backups say nothing about the schedule.
  return isOverdue(newest.facts.startedAt, findAgeLimitMs(newest, []), now.getTime())
    ? `this node's newest backup was taken ${formatWhen(newest.facts.startedAt, now)}, so another node may have a newer one. ` +
        'Run etcd-upkeep list on each control-plane node, and restore on the one with the newest backup'
    : undefined;
}

/** Says why this backup may be the wrong copy. Without a majority, runs back up the members in turns. */
export const explainUndecided = ({ oddMembers }: Pick<BackupFacts, 'oddMembers'>): string | undefined =>
  oddMembers?.length === 0
    ? 'the members differed when the newest backup was taken, and no majority agreed, so it may be the wrong copy. ' +
      "Compare it with the one before, which can be another member's, with etcd-upkeep diff"
    : undefined;

/**
 * Lists the members that a majority has disagreed with, unless a later run has found no difference. After a suspected loss there
 * are none, because the majority may be the members that have started empty.
 */
export function listOddMembers(own: readonly BackupFacts[], records: readonly NodeRecord[]): string[] {
  if (records.some(({ losses }) => losses.some(({ state }) => state === 'open'))) return [];
  const all = [...own, ...records.map(({ newest }) => newest)].toSorted((a, b) =>
    compareNames(b.name, a.name),
  );
  const end = all.findIndex(({ oddMembers }) => oddMembers === undefined);
  return all.slice(0, end < 0 ? undefined : end).flatMap(({ oddMembers = [] }) => oddMembers);
}
