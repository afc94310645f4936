import { hash } from 'node:crypto';
import { join } from 'node:path';
import { isComplete } from '../backup/catalog.ts';
import type { BackupFacts, NodeRecord } from '../backup/loss/formats.ts';
import { getStartTime, type Knowledge } from '../backup/loss/knowledge.ts';
import { readLocalRange } from '../etcd/client/keys.ts';
import { tryEachVoter } from '../etcd/cluster/members.ts';
import { ignoreEtcdError } from '../etcd/errors.ts';
import { withAbort } from '../util/async.ts';
import { STORES_PREFIX, toResourcePath } from '../util/etcd-keys.ts';
import { object, oneOf, parseDocument, string } from '../util/schema.ts';
import type { LossContext } from './knowledge.ts';

// An emptied store looks like a new one, so etcd has a record of where the backups are. For a node's directory, that is the
// node's record. For a bucket or a pod's volume, it is the key etcd-upkeep/stores/CLUSTER, which changes only with the store.
// A loss goes unnoticed if some backups remain, if the cluster's name has changed, or if no record applies: to the second store,
// to a directory outside Kubernetes, and to a node whose record has expired, or was not written with BACKUP_LOSS_THRESHOLD=0.

const RECORD = object({ format: oneOf(1), store: string(64) });

type StoreContext = Pick<
  LossContext,
  'client' | 'clusterName' | 'config' | 'isGuardLoop' | 'signal' | 'store'
>;

/** Identifies a store that all nodes share. Undefined for a directory that each machine may have of its own. */
export function identifySharedStore({ config, isGuardLoop, store }: StoreContext): string | undefined {
  const { store: settings, hostPath } = config.backup;
  const isVolume = config.isInKubernetes && hostPath === undefined && !isGuardLoop;
  if (settings.kind === 'file' && !isVolume) return undefined;
  const server = settings.kind === 'file' ? undefined : settings.access?.endpoint;
  return hash('sha256', JSON.stringify([store.location, server]));
}

/** It needs no quorum. @throws EtcdError */
async function readKey({ client, signal }: StoreContext, name: string) {
  const key = Buffer.from(name);
  const reading = tryEachVoter(client, undefined, (connection) => readLocalRange(connection, { key }));
  return (await withAbort(reading, signal)).kvs[0];
}

async function isRecorded(run: StoreContext, store: string): Promise<boolean> {
  const parsed = parseDocument(RECORD, String((await readKey(run, STORES_PREFIX + run.clusterName))?.value));
  return parsed.ok && parsed.value.store === store;
}

/** Records that the run's store has a backup, if it is a shared one. @throws EtcdError */
export async function recordSharedStore(run: StoreContext): Promise<void> {
  const store = identifySharedStore(run);
  if (store === undefined || (await isRecorded(run, store))) return;
  const value = Buffer.from(JSON.stringify({ format: 1, store }));
  await tryEachVoter(run.client, undefined, (connection) =>
    connection.call((options) => connection.rpc.putStoreRecord(run.clusterName, value, options)),
  );
}

/**
 * Lists the newest backup of each other node that still exists, newest first. A Node that was created after the backup may be
 * another machine with the same name. If etcd lacks this node too, it does not store these nodes, and every record counts.
 * @throws EtcdError
 */
export async function listBackupsElsewhere(
  run: StoreContext,
  records: readonly NodeRecord[],
): Promise<BackupFacts[]> {
  const { backup, objectPrefix } = run.config;
  const readNode = (name = '') => readKey(run, objectPrefix + toResourcePath('nodes') + name);
  const others = records
    .flatMap(({ newest }) => (newest.node === undefined || newest.node === backup.node ? [] : newest))
    .toSorted((a, b) => getStartTime(b) - getStartTime(a));
  if (others.length === 0 || (await readNode(backup.node)) === undefined) return others;
  const nodes = await Promise.all(others.map(({ node }) => readNode(node)));
  return others.filter(
    ({ revision }, index) => Number(nodes[index]?.create_revision ?? Infinity) <= revision,
  );
}

const SEE_MANUAL = 'See docs/stores.md#backups-that-are-gone';

/** The warning if etcd has a record of a backup in the first store, but that store has no backup at all. */
export async function describeEmptiedStore(
  run: StoreContext,
  { first, node, records = [] }: Knowledge,
): Promise<string | undefined> {
  const { clusterName, config, isGuardLoop, store } = run;
  if (first.listing.some(isComplete)) return undefined;

  const shared = identifySharedStore(run);
  if (shared !== undefined && (await isRecorded(run, shared).catch(ignoreEtcdError)))
    return (
      `backups are missing: ${store.location} has no earlier backup, but etcd has a record that it had some. Look for a volume ` +
      'or a bucket that was created again, a server that has lost its disk, or a lifecycle rule. This is expected after a move ' +
      `to another volume. ${SEE_MANUAL}`
    );

  const { hostPath } = config.backup;
  const last = records.find(({ newest }) => newest.node === node)?.newest;
  // The static pod uses the node's directory even if the recorded backups are on a PVC or a share, and cannot know that.
  if (isGuardLoop || hostPath === undefined || records.length === 0) return undefined;
  if (last !== undefined)
    return (
      `backups are missing on the node ${node}: ${join(hostPath, clusterName)} has no earlier backup, but etcd has a record of ${last.name}. ` +
      'Look for a directory that a reboot erases, a cleanup script, a share that is not mounted, or a change of the store. ' +
      `This is expected on a replaced node. ${SEE_MANUAL}`
    );

  if ((await listBackupsElsewhere(run, records).catch(ignoreEtcdError))?.length !== 0) return undefined;
  return (
    `backups are missing: they were on nodes that have since been deleted (${records.map(({ newest }) => newest.node).join(', ')}). ` +
    `To keep backups when machines are replaced, use a bucket or a PVC. ${SEE_MANUAL}`
  );
}
