import type { ReadRange } from '../../etcd/client/keys.ts';
import type { ClusterClient } from '../../etcd/cluster/discover.ts';
import { toResourcePath } from '../../util/etcd-keys.ts';
import { isAhead } from '../validate.ts';
import { mergeLosses } from './decide.ts';
import type { BackupFacts, Loss, NodeRecord } from './formats.ts';
import { getStartTime } from './knowledge.ts';
import { readFrom, readNodeRecords } from './records.ts';

// Decides which nodes' records show a backup that still exists, for runs, `status` and the choice of a backup.

/** The newest backup of each node, newest first. */
export interface NodeBackups {
  /** On this node. Its disk shows better than its record what it has. */
  own: BackupFacts[];
  /** On other nodes. */
  present: BackupFacts[];
  /** Their Node is deleted, or was created after the backup, and so may be another machine. */
  gone: BackupFacts[];
}

type View = { node: string | undefined; objectPrefix: string; now: Date };

/**
 * A backup that is dated in the future is not `present`, because `latest` would skip it. If etcd lacks this node too, it does
 * not store these nodes, and none counts as gone.
 * @throws EtcdError
 */
export async function sortNodeBackups(
  source: ClusterClient | ReadRange,
  records: readonly NodeRecord[],
  { node, objectPrefix, now }: View,
): Promise<NodeBackups> {
  const readCreation = async (name = ''): Promise<number> => {
    const key = Buffer.from(objectPrefix + toResourcePath('nodes') + name);
    const { kvs } = await readFrom(source, { key });
    return Number(kvs[0]?.create_revision ?? Infinity);
  };
  const all = records.map(({ newest }) => newest).toSorted((a, b) => getStartTime(b) - getStartTime(a));
  const others = all.filter((one) => one.node !== undefined && one.node !== node);
  const storesNodes = others.length > 0 && (await readCreation(node)) < Infinity;
  const created = storesNodes ? await Promise.all(others.map((one) => readCreation(one.node))) : [];
  const gone = others.filter(({ revision }, index) => (created[index] ?? 0) > revision);
  const dated = all.filter(({ startedAt }) => !isAhead({ at: new Date(startedAt) }, now.getTime()));
  return {
    own: dated.filter((one) => one.node === node),
    present: dated.filter((one) => others.includes(one) && !gone.includes(one)),
    gone,
  };
}

/** What the records show to a command that chooses a backup. `losses` are the open ones. */
export type Recorded = NodeBackups & { node?: string | undefined; losses: Loss[] };

/**
 * It ignores the records' cluster IDs, because a restore changes the ID.
 * @param cluster as a backup names it. Without CLUSTER_NAME, its name is that ID
 * @throws EtcdError
 */
export async function readRecorded(
  source: ClusterClient | ReadRange,
  cluster: BackupFacts['cluster'] | undefined,
  view: View,
): Promise<Recorded> {
  const records = [...(await readNodeRecords(source)).values()].filter(
    ({ newest }) => cluster?.name === cluster?.id || newest.cluster.name === cluster?.name,
  );
  const losses = mergeLosses(records.flatMap((one) => one.losses)).filter(({ state }) => state === 'open');
  return { ...(await sortNodeBackups(source, records, view)), node: view.node, losses };
}
