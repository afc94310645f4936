import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { Failure } from '../errors.ts';
import { type Database, openDatabase } from '../bolt/database.ts';
import { ask, readTls } from './host/health.ts';
import type { Journal } from './journal.ts';
import { parseInitialCluster } from './data/members.ts';
import type { Target } from './target.ts';

/** Every etcd names its cluster to the others in this header (etcd's server/etcdserver/api/etcdhttp/peer.go). */
const PATH = '/members';
const CLUSTER_ID = 'x-etcd-cluster-id';

/**
 * Asks the other nodes of a restore whether their etcd still runs on the old data. One that does not answer has stopped.
 * @throws Failure `refused` if one does: it would go on taking writes
 */
export async function refuseOldMembers(target: Target, { ticket, member }: Journal): Promise<void> {
  if (ticket === undefined) return;
  await using database = await openDatabase(join(target.work, 'new/member/snap/db'));
  const restored = await clusterIdIn(database);
  const tls = await readTls(target.node, target.member.peerTls);
  const peers = parseInitialCluster(ticket.initialCluster).filter(({ name }) => name !== member.name);
  const asked = peers.flatMap(({ name, urls }) => urls.map((url) => ({ name, url })));
  const answers = await Promise.all(
    asked.map(async ({ name, url }) => {
      const { headers } = await ask(`${url}${PATH}`, tls, target.signal);
      const id = headers[CLUSTER_ID];
      return typeof id === 'string' && id !== restored ? [`${name} (${url})`] : [];
    }),
  );
  const running = answers.flat();
  if (running.length === 0) return;
  throw new Failure(
    'refused',
    `etcd still runs on the old data of ${running.join(' and ')}, so it was not started here. Run etcd-upkeep restore ` +
      'here: it prints a command. Run that on the other nodes, then repeat --start',
  );
}

/** The ID of a restored cluster, in hex. It follows from those of its members (`genID` in etcd's membership/cluster.go). */
async function clusterIdIn(database: Database): Promise<string> {
  const ids = [...(await database.bucket('members')).keys()].map((id) => BigInt(`0x${id}`));
  const bytes = Buffer.alloc(8 * ids.length);
  const inOrder = ids.toSorted((a, b) => (a < b ? -1 : 1));
  for (const [index, id] of inOrder.entries()) bytes.writeBigUInt64BE(id, 8 * index);
  return createHash('sha1').update(bytes).digest().readBigUInt64BE().toString(16);
}
