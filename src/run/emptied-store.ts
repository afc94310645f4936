import { hash } from 'node:crypto';
import { join } from 'node:path';
import { isComplete } from '../backup/catalog.ts';
import type { BackupFacts, NodeRecord } from '../backup/loss/formats.ts';
import type { Knowledge } from '../backup/loss/knowledge.ts';
import { type NodeBackups, sortNodeBackups } from '../backup/loss/nodes.ts';
import { readFrom } from '../backup/loss/records.ts';
import { tryEachVoter } from '../etcd/cluster/members.ts';
import { ignoreEtcdError } from '../etcd/errors.ts';
import { withAbort } from '../util/async.ts';
import { STORES_PREFIX } from '../util/etcd-keys.ts';
import { list, object, oneOf, parseDocument, string } from '../util/schema.ts';
import type { LossContext } from './knowledge.ts';

// An emptied store looks like a new one, so etcd has a record of where the backups are. For a node's directory, that is the
// node's record. For a bucket or a pod's volume, it is the key etcd-upkeep/stores/CLUSTER, which changes only with the store.
// A loss goes unnoticed if some backups remain, if the cluster's name has changed, or if no record applies: to the second store,
// to a directory outside Kubernetes, and to a node whose record has expired, or was not written with BACKUP_LOSS_THRESHOLD=0.
// The key etcd-upkeep/stores/CLUSTER/gone lists the newest backup of each deleted Node that a run has reported.

const RECORD = object({ format: oneOf(1), store: string(64) });
const REPORTED = object({ format: oneOf(1), backups: list(string(100), 64) });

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
  return (await withAbort(readFrom(client, { key: Buffer.from(name) }), signal)).kvs[0];
}

async function isRecorded(run: StoreContext, store: string): Promise<boolean> {
  const parsed = parseDocument(RECORD, String((await readKey(run, STORES_PREFIX + run.clusterName))?.value));
  return parsed.ok && parsed.value.store === store;
}

/** Records that the run's store has a backup, if it is a shared one. @throws EtcdError */
export async function recordSharedStore(run: StoreContext): Promise<void> {
  const store = identifySharedStore(run);
  if (store === undefined || (await isRecorded(run, store))) return;
  await putKey(run, run.clusterName, { format: 1, store });
}

async function putKey({ client }: StoreContext, name: string, record: object): Promise<void> {
  const value = Buffer.from(JSON.stringify(record));
  await tryEachVoter(client, undefined, (connection) =>
    connection.call((options) => connection.rpc.putStoreRecord(name, value, options)),
  );
}

/** @throws EtcdError */
export async function readReportedBackups(run: StoreContext): Promise<readonly string[]> {
  const stored = await readKey(run, `${STORES_PREFIX}${run.clusterName}/gone`);
  const parsed = parseDocument(REPORTED, String(stored?.value));
  return parsed.ok ? parsed.value.backups : [];
}

/** @throws EtcdError */
export const recordReportedBackups = (run: StoreContext, backups: readonly BackupFacts[]): Promise<void> =>
  putKey(run, `${run.clusterName}/gone`, { format: 1, backups: backups.map(({ name }) => name) });

/** The static pod uses the node's directory even if the recorded backups are on a PVC or a share, and cannot know that. */
export const isOnNodeDisks = ({ config: { backup }, isGuardLoop }: StoreContext): boolean =>
  backup.node !== undefined && backup.hostPath !== undefined && !isGuardLoop;

/** @throws EtcdError */
export function findBackupsElsewhere(
  { client, config, signal }: StoreContext,
  records: readonly NodeRecord[],
): Promise<NodeBackups> {
  const view = { node: config.backup.node, objectPrefix: config.objectPrefix, now: new Date() };
  return withAbort(sortNodeBackups(client, records, view), signal);
}

const SEE_MANUAL = 'See docs/stores.md#backups-that-are-gone';

/** The warning if etcd has a record of a backup in the first store, but that store has no backup at all. */
export async function describeEmptiedStore(
  run: StoreContext,
  { first, node, records = [] }: Knowledge,
): Promise<string | undefined> {
  const { clusterName, config, store } = run;
  if (first.listing.some(isComplete)) return undefined;

  const shared = identifySharedStore(run);
  if (shared !== undefined && (await isRecorded(run, shared).catch(ignoreEtcdError)))
    return (
      `backups are missing: ${store.location} has no earlier backup, but etcd has a record that it had some. Look for a volume ` +
      'or a bucket that was created again, a server that has lost its disk, or a lifecycle rule. This is expected after a move ' +
      `to another volume. ${SEE_MANUAL}`
    );

  const { hostPath = '' } = config.backup;
  const last = records.find(({ newest }) => newest.node === node)?.newest;
  if (!isOnNodeDisks(run) || last === undefined) return undefined;
  return (
    `backups are missing on the node ${node}: ${join(hostPath, clusterName)} has no earlier backup, but etcd has a record of ${last.name}. ` +
    'Look for a directory that a reboot erases, a cleanup script, a share that is not mounted, or a change of the store. ' +
    `This is expected on a replaced node. ${SEE_MANUAL}`
  );
}

/** A kubelet that registers again gets a new Node, but keeps its disk. */
export const describeGoneNodes = (backups: readonly BackupFacts[]): string =>
  `the backups on ${backups.map(({ node }) => node).join(', ')} may be gone, including held ones, because ` +
  `${backups.length === 1 ? 'that Node was' : 'those Nodes were'} deleted. Check what is left with kubectl etcd-upkeep list. ` +
  `To keep backups when machines are replaced, use a bucket or a PVC. ${SEE_MANUAL}`;
