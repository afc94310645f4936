import { type CallProxy, startCallProxy } from '../support/proxies/call-proxy.ts';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { ALLOW_ANY_MEMBER_CHANGE } from '../support/etcd/flags.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import type { Member } from '../support/etcd/member.ts';
import { fill } from '../support/etcd/fill.ts';
import { type Random, createRandom } from '../support/util/random.ts';
import { startTcpProxy, type TcpProxy } from '../support/proxies/tcp-proxy.ts';
import { Ledger } from './ledger.ts';
import { type ChangeReader, createChangeReader } from './member-logs.ts';
import { type TestStorage, startStorage } from './storage.ts';
import type { Shape } from './shape.ts';
import type { StoredBackup } from './stored-backups.ts';
import { startWriter } from './writer.ts';

/** A change of the cluster's data that no run made. Times are milliseconds since 1970. */
export interface ForeignChange {
  kind: 'defragmentation' | 'compaction';
  member?: string;
  revision?: number;
  begin: number;
  end: number;
}

/** A cluster whose members' connections can fail, its store, and clients that keep writing. */
export interface Testbed extends AsyncDisposable {
  readonly shape: Shape;
  readonly cluster: Cluster;
  readonly storage: TestStorage;
  /** The second store, with the same records as the first. */
  readonly second: Pick<Testbed, 'storage' | 'backups' | 'stored'> | undefined;
  /** The names of the backups that were released. */
  readonly released: Set<string>;
  readonly ledger: Ledger;
  /** The TCP proxy in front of each member's client URL. */
  readonly clients: ReadonlyMap<number, TcpProxy>;
  /** The TCP proxy in front of each member's peer URL. */
  readonly peers: ReadonlyMap<number, TcpProxy>;
  /** The call proxy in front of each member's client URL, if the shape has them. */
  readonly calls: ReadonlyMap<number, CallProxy>;
  readonly foreign: ForeignChange[];
  /** Members to remove, for example because they left for a cluster of their own. */
  readonly strays: Set<Member>;
  /** Members that were removed permanently. Their logs stay. */
  readonly removed: Member[];
  readonly readChanges: ChangeReader;
  /** Every backup that was ever inspected. */
  readonly backups: Map<string, StoredBackup>;
  /** The backups in the store after the last run. */
  stored: readonly StoredBackup[];
  /** Files that earlier runs did not finish, and whether the next backup removes them. */
  leftovers: ReadonlyMap<string, boolean>;
}

/** Heartbeats take half of the CPU time of an idle cluster. */
const BUSY_MACHINE = { heartbeatMs: 300, electionMs: 3_000 };
const WRITERS = ['a', 'b'];
const PASSWORD = { user: 'root', password: 'a word of its own' };

export async function startTestbed(shape: Shape, random: Random): Promise<Testbed> {
  await using stack = new AsyncDisposableStack();
  // Members that are added later get proxies too.
  const proxies = stack.use(new AsyncDisposableStack());
  const clients = new Map<number, TcpProxy>();
  const peers = new Map<number, TcpProxy>();
  const calls = new Map<number, CallProxy>();
  const options: ClusterOptions = {
    size: shape.size,
    version: shape.version,
    tls: shape.tls,
    quotaBytes: shape.quotaBytes,
    failPoints: shape.failPoints,
    // With small batches a member can die in the middle of a compaction.
    extraArgs: [ALLOW_ANY_MEMBER_CHANGE, ...(shape.failPoints ? ['--compaction-batch-limit=50'] : [])],
    ...(shape.password && { auth: PASSWORD }),
    advertise: async ({ index, clientUrl }) => {
      const proxy = proxies.use(await startTcpProxy(clientUrl));
      clients.set(index, proxy);
      if (!shape.callsSeen) return proxy.url;
      const seeing = proxies.use(await startCallProxy(proxy.url));
      calls.set(index, seeing);
      return seeing.url;
    },
    ...(shape.size > 1 && BUSY_MACHINE),
    advertisePeer: async ({ index, peerUrl }) => {
      if (!shape.peersCanFail) return peerUrl;
      const proxy = proxies.use(await startTcpProxy(peerUrl));
      peers.set(index, proxy);
      return proxy.url;
    },
  };
  const storage = stack.use(await startStorage(shape.store));
  const copies = shape.secondStore && stack.use(await startStorage(shape.secondStore));
  const cluster = stack.use(await startCluster(options));
  await fill(cluster, shape);
  const ledger = new Ledger();
  for (const name of WRITERS)
    stack.use(startWriter(cluster, ledger, createRandom(random.below(2 ** 31)), name));
  const started = stack.move();
  return {
    shape,
    cluster,
    storage,
    second: copies && { storage: copies, backups: new Map(), stored: [] },
    released: new Set(),
    ledger,
    clients,
    peers,
    calls,
    foreign: [],
    strays: new Set(),
    removed: [],
    readChanges: createChangeReader(),
    backups: new Map(),
    stored: [],
    leftovers: new Map(),
    [Symbol.asyncDispose]: () => started.disposeAsync(),
  };
}

/** Calls a member's JSON gateway, bypassing every proxy. */
export const callMember = (
  testbed: Testbed,
  member: Member,
  path: string,
  body: object = {},
  timeoutMs = 30_000,
) => callGateway(member.clientUrl, testbed.cluster.access, path, { body, timeoutMs });

export const listRunningMembers = ({ cluster }: Pick<Testbed, 'cluster'>): Member[] =>
  cluster.members.filter((member) => member.running);
