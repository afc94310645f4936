import { getPrefixEnd, type ReadRange, readLocalRange } from '../../etcd/client/keys.ts';
import type { ClusterClient } from '../../etcd/cluster/discover.ts';
import { tryEachVoter } from '../../etcd/cluster/members.ts';
import { DAY_MS } from '../../util/async.ts';
import { NODES_PREFIX } from '../../util/etcd-keys.ts';
import { mergeLosses } from './decide.ts';
import { type BackupFacts, type Loss, type NodeRecord, parseNodeRecord, type Rescue } from './formats.ts';
import { getStartTime } from './knowledge.ts';
import { limitLosses } from './limits.ts';

// With backups on node disks, no run sees all of them. So each node keeps a record of its newest backup in etcd, at
// etcd-upkeep/nodes/CLUSTER/NODE. A node knows only these records and its own disk, which has limits:
// - If etcd is down, was wiped or restored again, or accepted no record from the last run, a node can miss a loss or name an
//   older backup. The node with the right backup then keeps its last one for 90 days, or raises its own alarm.
// - An undo erases the record of a loss since the restore, so a node that had no run in between deletes its backups as usual.
// - After a restore with other tools, an earlier alarm can end while its backup stays held.
// - If a run is killed before it writes its record, an alarm can name an older backup. Its release can free the newer one.
// - After two such restores and two wipes, a node can keep the last good backup without an alarm.

/** A node that has not run for this long may have been replaced. The newer records repeat the losses that it has found. */
const EXPIRY_MS = 30 * DAY_MS;
const MAX_RECORDS = 16;

/** The valid records of all cluster names, by the end of their key. */
export type NodeRecords = ReadonlyMap<string, NodeRecord>;

/** Reads from any voter, or through a restore's own client. It needs no quorum. @throws EtcdError */
export const readFrom = (source: ClusterClient | ReadRange, range: Parameters<ReadRange>[0]) =>
  typeof source === 'function'
    ? source(range)
    : tryEachVoter(source, undefined, (connection) => readLocalRange(connection, range));

/** @throws EtcdError */
export async function readNodeRecords(source: ClusterClient | ReadRange): Promise<NodeRecords> {
  const key = Buffer.from(NODES_PREFIX);
  const { kvs } = await readFrom(source, {
    key,
    range_end: getPrefixEnd(key),
    limit: String(4 * MAX_RECORDS),
  });
  return new Map(
    kvs.flatMap((stored) => {
      const record = parseNodeRecord(String(stored.value));
      return record ? [[String(stored.key).slice(NODES_PREFIX.length), record] as const] : [];
    }),
  );
}

/** Selects the records of one cluster name, and of these IDs. A clone has inherited the records of another cluster. */
export const selectRecords = (records: NodeRecords, name: string, ids: readonly string[]): NodeRecord[] =>
  [...records.values()].filter(
    ({ newest: { cluster } }) => cluster.name === name && ids.includes(cluster.id),
  );

/** Writes this node's record, and deletes the expired ones. @throws EtcdError */
export async function writeNodeRecord(
  client: ClusterClient,
  newest: BackupFacts,
  losses: readonly Loss[],
  newRescue: Rescue | undefined,
): Promise<void> {
  // Read again, because `release` may have changed them since the comparison.
  const records = await readNodeRecords(client);
  const own = `${newest.cluster.name}/${newest.node}`;
  const current = selectRecords(records, newest.cluster.name, [client.id]).filter(
    (record) => record.newest.lineage?.restoredAt === newest.lineage?.restoredAt,
  );
  const merged = mergeLosses([
    ...losses,
    ...(records.get(own)?.losses ?? []).filter(({ state }) => state === 'ended'),
  ]);
  const rescue = newRescue ?? current.find((record) => record.newest.node === newest.node)?.rescue;
  await putRecord(client, own, {
    format: 1,
    newest,
    first: current[0]?.first ?? newest,
    losses: limitLosses(merged),
    ...(rescue && { rescue }),
  });

  const others = [...records]
    .filter(([key]) => key !== own)
    .toSorted(([, a], [, b]) => getStartTime(b.newest) - getStartTime(a.newest));
  for (const [index, [key, record]] of others.entries())
    if (index + 1 >= MAX_RECORDS || getStartTime(newest) - getStartTime(record.newest) > EXPIRY_MS)
      await tryEachVoter(client, undefined, (connection) =>
        connection.call((options) => connection.rpc.deleteNodeRecord(key, options)),
      );
}

/** Tells the other nodes that these losses were released. It adds them to the newest record. @throws EtcdError */
export async function recordReleases(
  client: ClusterClient,
  cluster: string,
  released: readonly Loss[],
  now: Date,
): Promise<void> {
  const records = [...(await readNodeRecords(client))].filter(
    ([, { newest }]) => newest.cluster.name === cluster,
  );
  const [key, record] =
    records.toSorted(([, a], [, b]) => getStartTime(b.newest) - getStartTime(a.newest))[0] ?? [];
  if (key === undefined || record === undefined) return;
  const keptUntil = now.toISOString();
  const ended = released.map((loss): Loss => ({ ...loss, state: 'ended', keptUntil }));
  await putRecord(client, key, { ...record, losses: limitLosses(mergeLosses([...record.losses, ...ended])) });
}

const putRecord = (client: ClusterClient, key: string, record: NodeRecord): Promise<unknown> =>
  tryEachVoter(client, undefined, (connection) =>
    connection.call((options) =>
      connection.rpc.putNodeRecord(key, Buffer.from(JSON.stringify(record)), options),
    ),
  );
