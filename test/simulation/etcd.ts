import { registerHooks } from 'node:module';
import { EtcdError } from '../../src/etcd/errors.ts';
import { encodeMessage, Message } from '../../src/etcd/grpc/message.ts';
import type { Lineage } from '../../src/etcd/restore-keys.ts';
import { LOCK_KEY, NODES_PREFIX } from '../../src/util/etcd-keys.ts';
import { fuse } from './disks.ts';
import { countAll, type Objects } from './objects.ts';

/** What matters here of an etcd cluster. A backup contains a copy of it. */
export interface Etcd {
  id: string;
  revision: number;
  raftIndex: number;
  objects: Objects;
  lineage?: Lineage;
  /** The keys below etcd-upkeep/nodes/. */
  records: Map<string, Buffer>;
  /** The lease of the lock by revision. */
  locks: Map<number, number>;
  /** The history before this revision is gone. */
  compacted?: number;
}

/** An etcd that starts without data always gets this ID. */
export const createEtcd = (isPlain = false): Etcd => ({
  id: 'a0',
  revision: 300,
  raftIndex: 300,
  objects: { isPlain, own: [], builtIn: isPlain ? 30 : 240, workload: {} },
  records: new Map(),
  locks: new Map(),
});

export const copyEtcd = (etcd: Etcd): Etcd => ({
  ...etcd,
  records: new Map(etcd.records),
  locks: new Map(etcd.locks),
});

export function write(etcd: Etcd, revisions: number): void {
  etcd.revision += revisions;
  etcd.raftIndex += revisions;
}

/** A client with the requests that the loss check sends. */
export function connect(etcd: Etcd) {
  const getHeader = () => ({ revision: String(etcd.revision) });
  const rpc = {
    range({ key, revision, count_only }: { key: Buffer; revision?: string; count_only?: boolean }) {
      if (count_only) return { header: getHeader(), count: String(countAll(etcd.objects)), kvs: [] };
      if (Number(revision) < (etcd.compacted ?? 0)) throw new EtcdError('compacted', 'compacted');
      const lease = etcd.locks.get(Number(revision));
      const lock =
        lease === undefined ? [] : [{ value: '', lease: String(lease), create_revision: revision }];
      const records = [...etcd.records].map(([name, value]) => ({ key: NODES_PREFIX + name, value }));
      const kvs = { [LOCK_KEY]: lock, [NODES_PREFIX]: records }[String(key)] ?? [];
      return { header: getHeader(), count: String(kvs.length), kvs };
    },
    listLeases: () => ({ header: getHeader(), leases: [] }),
    putNodeRecord(name: string, value: Buffer) {
      fuse.burn();
      etcd.records.set(name, value);
    },
    deleteNodeRecord: (name: string) => etcd.records.delete(name),
  };
  const fullStatus = async () =>
    new Message(encodeMessage({ 1: encodeMessage({ 1: 1, 2: 1, 3: etcd.revision }), 7: etcd.raftIndex }));
  const connection = { rpc, fullStatus, call: send, callRepeatable: send };
  return {
    id: etcd.id,
    members: [{ id: '1' }],
    connections: new Map([['1', connection]]),
    [Symbol.dispose]() {},
  };
}

const send = async (request: () => unknown) => request();

/** The cluster that commands reach. */
export const reachable = { etcd: createEtcd() };

export const discover = async () => connect(reachable.etcd);

registerHooks({
  resolve: (specifier, context, next) =>
    next(
      specifier.endsWith('/discover.ts') && context.parentURL?.includes('/repository/')
        ? import.meta.url
        : specifier,
      context,
    ),
});
