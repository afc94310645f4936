import { join, relative } from 'node:path';
import { findAgeLimitMs, isOverdue } from '../backup/freshness.ts';
import { getAgreement } from '../backup/loss/compare.ts';
import type { BackupFacts, Loss } from '../backup/loss/formats.ts';
import { getNameTime, getStartTime, isOlder } from '../backup/loss/knowledge.ts';
import type { Recorded } from '../backup/loss/nodes.ts';
import type { Manifest } from '../backup/manifest.ts';
import { readBackup } from '../backup/read.ts';
import { validateInOrder } from '../backup/validate.ts';
import type { CommandContext } from '../cli/output.ts';
import { loadIdentities, loadObjectPrefix, loadStoreSettings } from '../config/settings.ts';
import { Failure } from '../errors.ts';
import type { ReadRange } from '../etcd/client/keys.ts';
import type { ClusterClient } from '../etcd/cluster/discover.ts';
import { formatWhen } from '../util/format.ts';
import { tryWithEtcd } from './losses.ts';
import { findNodeStore } from './node-directory.ts';
import type { LocatedBackup } from './pick.ts';
import { isStoreUnmounted } from './unmounted.ts';

// Why a selector may have chosen the wrong backup. By default, each node has only the backups of its own runs.

type Caller = Pick<CommandContext, 'env' | 'storeChoice'>;

/** What a command knows of this node. Only a restore on it knows more than the root. */
export interface NodeAccess {
  /** Where the node's files are mounted. */
  root: string;
  name?: string;
  hasPeers?: boolean;
  /** Replaces the ETCDCTL_ variables. @returns undefined if etcd does not respond */
  withEtcd?<T>(work: (read: ReadRange) => Promise<T>): Promise<T | undefined>;
}

/** The first store's path on the node, if it is a directory. @param root where the node's files are mounted */
function locateDirectory(root: string, { env, storeChoice }: Caller): string | undefined {
  const { store } = loadStoreSettings(env);
  if (store.kind !== 'file' || storeChoice === 'copy' || isStoreUnmounted(env)) return undefined;
  return store.directory.startsWith(root) ? join('/', relative(root, store.directory)) : store.directory;
}

/** Whether the first store is known to be on this node's disk. Any other directory can be a mounted PVC. */
function isNodeDisk(root: string, caller: Caller): boolean {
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

/** Shows nothing if etcd does not respond. @param own a backup of the cluster */
export async function askEtcd(own: BackupFacts | undefined, context: CommandContext, access: NodeAccess) {
  const work = async (source: ClusterClient | ReadRange): Promise<Recorded> => {
    const { readRecorded } = await import('../backup/loss/nodes.ts');
    const node = context.env.NODE_NAME ?? own?.node ?? access.name;
    return readRecorded(source, own?.cluster, { node, ...loadObjectPrefix(context.env), now: new Date() });
  };
  const found = await (access.withEtcd?.(work) ?? tryWithEtcd(context, work, { dialLimitMs: 2000 }));
  return found ?? { own: [], present: [], gone: [], losses: [] };
}

type Chosen = LocatedBackup & { manifest: Manifest; facts: BackupFacts };

/** Returns the first reason that applies, with its next step. `chosen` is undefined if this node has no such backup. */
export async function findDoubt(
  { chosen, before, isDefault }: { chosen: Chosen | undefined; before: Date | undefined; isDefault: boolean },
  context: CommandContext,
  access: NodeAccess,
): Promise<string | undefined> {
  if (isNodeDisk(access.root, context)) {
    const recorded = await askEtcd(chosen?.facts, context, access);
    const own = chosen && { ...chosen.facts, overdueAfterMs: chosen.manifest.overdueAfterMs };
    const newer = explainNewerBackup(own, recorded, new Date(), before);
    if (newer?.isRecorded) return newer.text;
    if (newer && chosen && (await mayMissBackups(chosen, context, access))) return newer.text;
  }
  const agreement = getAgreement(chosen?.facts ?? {});
  if (agreement === 'no-majority')
    return (
      `the members differed when ${chosen?.entry.name} was taken, and no majority agreed, so it may be the wrong copy. ` +
      "Compare it with the one before, which can be another member's, with etcd-upkeep diff"
    );
  return isDefault && agreement === 'outvoted' ? 'the members differed in the last run' : undefined;
}

const LIST_ALL =
  'Run etcd-upkeep list on each control-plane node, and use the name of the right backup on its node';

/** Says why a newer backup is, or may be, on another node. Undefined if nothing suggests that. */
export function explainNewerBackup(
  own: (BackupFacts & { overdueAfterMs?: number | undefined }) | undefined,
  { own: here, present, gone, losses, node: self }: Recorded,
  now: Date,
  before?: Date,
): { text: string; isRecorded: boolean } | undefined {
  const isInTime = (name: string): boolean => before === undefined || getNameTime(name) < before.getTime();
  const open = losses.filter(({ backup }) => isInTime(backup));
  const isGone = ({ node }: Loss): boolean => gone.some((one) => one.node === node);
  // With a lower revision, etcd has started empty, or that node's clock was ahead.
  const current = [...here, ...present]
    .filter(({ name, revision }) => !own || (!isOlder(name, own.name) && revision >= own.revision))
    .toSorted((a, b) => getStartTime(b) - getStartTime(a));
  const isRenamed = ({ cluster }: BackupFacts): boolean =>
    own !== undefined && cluster.name !== own.cluster.name;
  const others = current.filter((one) => one.name !== own?.name && (present.includes(one) || isRenamed(one)));
  const newer = others.find(({ name }) => isInTime(name));
  const time = Math.min(now.getTime(), before?.getTime() ?? Infinity);
  // A record from after `before` does not show which backups its node had by then.
  const hasLater = others.some(({ name }) => !isInTime(name));

  // The backups that follow a loss are worse, so only the last one before it counts.
  const [loss] = open
    .filter(({ noticedAt, backup }) =>
      own ? Date.parse(noticedAt) > getStartTime(own) : !newer || isOlder(newer.name, backup),
    )
    .toSorted((a, b) => Date.parse(a.noticedAt) - Date.parse(b.noticedAt));
  if (loss?.node && loss.node !== self && !isGone(loss) && (!own || isOlder(own.name, loss.backup))) {
    const text = `the node ${loss.node} has a newer backup from before the suspected loss of data, ${loss.backup}. Use that name there`;
    return { text, isRecorded: true };
  }
  if (own && loss) return undefined;

  if (newer !== undefined) {
    const found = `the node ${newer.node} has a newer backup, ${newer.name}, taken ${formatWhen(newer.startedAt, now)}`;
    const earlier = open.find((one) => isOlder(one.backup, newer.name) && !isGone(one));
    const mayBeOutdated = hasLater || isOverdue(newer.startedAt, findAgeLimitMs(own, []), time);
    const text = earlier
      ? `${found}, but data loss is suspected before it. To get that data back, restore ${earlier.backup}` +
        (earlier.node ? ` on the node ${earlier.node}` : '')
      : `${found}${mayBeOutdated ? `, and another node may have a later one. ${LIST_ALL}` : '. Use that name there'}` +
        (isRenamed(newer) ? `, with --cluster ${newer.cluster.name}` : '');
    return { text, isRecorded: true };
  }
  if (own === undefined)
    return hasLater ? { text: `this node has no such backup. ${LIST_ALL}`, isRecorded: true } : undefined;

  // A record is written after its backup. Without one of this backup or a later one, etcd has lost or missed some.
  if (current.length > 0 && others.length === 0) return undefined;
  // The gaps between one node's backups say nothing about the schedule.
  if (!isOverdue(own.startedAt, findAgeLimitMs(own, []), time)) return undefined;
  const text = `${own.name} was taken ${formatWhen(own.startedAt, now)}, so another node may have a newer one. ${LIST_ALL}`;
  return { text, isRecorded: false };
}

/** How many backups of the second store are searched for one of another node. */
const MAX_SEARCHED = 50;

/** Whether the cluster has other nodes, and no second store gets their backups. */
async function mayMissBackups(
  { repository, second, entry, manifest }: Chosen,
  { env, signal }: CommandContext,
  { hasPeers }: NodeAccess,
): Promise<boolean> {
  if (second?.entries.some(({ name }) => name === entry.name)) {
    if (repository.isCopy || loadStoreSettings(env).copy()?.config.kind !== 'file') return false;
    // A directory can be a second disk of this node.
    for await (const one of validateInOrder(second, second.entries.slice(0, MAX_SEARCHED)))
      if (one.ok && one.manifest.node !== (env.NODE_NAME ?? manifest.node)) return false;
  }
  if (hasPeers) return true;
  // Only the database lists the members. The command itself reports a backup that cannot be read.
  const { store } = repository;
  const reading = { store, manifest, signal, checkStructure: true, onRead: () => undefined };
  const structure = await readBackup({ ...reading, identities: loadIdentities(env) }).catch(
    (error: unknown) => {
      if (!(error instanceof Failure)) throw error;
      return { memberCount: 1 };
    },
  );
  return structure?.memberCount !== 1;
}
