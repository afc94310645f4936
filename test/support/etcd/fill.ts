import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from './cluster-handle.ts';
import { readQuota } from './metrics.ts';
import { type Connection, openConnection, encodeField } from './raw-grpc.ts';

export interface FillOptions {
  prefix?: string;
  /** The number of live keys. */
  keys: number;
  valueBytes: number;
  /** How often every key is written again after the first time: history to compact. */
  overwrites?: number;
  /** If true, values are text like Kubernetes objects instead of random bytes. */
  compressible?: boolean;
}

const DEFAULT_PREFIX = '/registry/configmaps/default/';
/** etcd refuses requests above 1.5 MiB, and transactions of more than 128 operations. */
const MAX_BATCH_BYTES = 2 ** 20;
const MAX_BATCH_KEYS = 128;
const BATCHES_IN_FLIGHT = 8;
const PUTS_IN_FLIGHT = 256;
/** A member reports the size of its last commit. A job in a warm process starts sooner than the next one. */
export const COMMIT_INTERVAL_MS = 100;
/** Field numbers in etcd's TxnRequest and RequestOp. */
const TXN_SUCCESS = 2;
const REQUEST_PUT = 2;

/** Writes keys `<prefix>000000`, ... in transactions, so one revision for many keys. */
export async function fill(cluster: Cluster, options: FillOptions): Promise<void> {
  const { prefix = DEFAULT_PREFIX, keys, valueBytes, overwrites = 0, compressible = false } = options;
  const perBatch = Math.max(1, Math.min(MAX_BATCH_KEYS, Math.floor(MAX_BATCH_BYTES / (valueBytes + 100))));
  const value = compressible ? generateText : randomBytes;
  const batches = Math.ceil(keys / perBatch);
  using connection = await connectToLeader(cluster);
  await runInParallel(batches * (overwrites + 1), BATCHES_IN_FLIGHT, (number) => {
    const first = (number % batches) * perBatch;
    const puts = Array.from({ length: Math.min(perBatch, keys - first) }, (_, index): [string, Buffer] => [
      formatKey(prefix, first + index),
      value(valueBytes),
    ]);
    return commitPuts(connection, puts);
  });
  if (keys * valueBytes * (overwrites + 1) >= MAX_BATCH_BYTES) await sleep(2 * COMMIT_INTERVAL_MS);
}

/** Writes keys and values in one transaction. */
export function commitPuts(connection: Connection, puts: readonly [string, Buffer][]): Promise<void> {
  const success = puts.map((put) => encodeField(TXN_SUCCESS, encodeField(REQUEST_PUT, encodePut(...put))));
  return connection.call('/etcdserverpb.KV/Txn', Buffer.concat(success));
}

/** Fills until etcd refuses a write. It checks the size of its last commit, so any one round may pass. */
export async function fillUntilFull(cluster: Cluster, options: FillOptions): Promise<void> {
  await assert.rejects(async () => {
    for (;;) await fill(cluster, options);
  }, /database space exceeded/);
}

/** Writes new keys in small transactions, until etcd refuses one. */
async function fillWithNewKeys(
  cluster: Cluster,
  prefix: string,
  keys = 20,
  valueBytes = 16_384,
): Promise<void> {
  await assert.rejects(async () => {
    for (let round = 0; ; round += 1) await fill(cluster, { prefix: `${prefix}${round}-`, keys, valueBytes });
  }, /database space exceeded/);
}

/** A run disarms NOSPACE below 98 % of the quota. */
const FULL_USAGE = 0.985;
const MAX_PASSES = 10;

/**
 * Raises NOSPACE so that a defragmentation alone cannot end it. The quota also counts free pages, whose share depends on when etcd
 * commits. So this defragments and tops up until the file stays full.
 * @param topUp writes small transactions, because the quota counts the refused request too
 */
export async function fillFreePages(
  cluster: Pick<Cluster, 'etcdctl'>,
  quotaBytes: number,
  topUp: (pass: number) => Promise<void>,
): Promise<void> {
  for (let pass = 2; pass <= MAX_PASSES; pass += 1) {
    await cluster.etcdctl('defrag');
    const members: { Status: { dbSize: number } }[] = JSON.parse(
      await cluster.etcdctl('endpoint', 'status', '--write-out=json'),
    );
    const isFull = members.every(({ Status }) => Status.dbSize >= FULL_USAGE * quotaBytes);
    await cluster.etcdctl('alarm', 'disarm');
    await topUp(pass);
    if (isFull) return;
  }
  assert.fail('a defragmentation still makes room');
}

/** Raises NOSPACE with live data, so that only a deletion or a higher quota ends it. */
export async function fillWithLiveData(cluster: Cluster, prefix = DEFAULT_PREFIX): Promise<void> {
  await fillWithNewKeys(cluster, `${prefix}1-`);
  await fillFreePages(cluster, await readQuota(cluster), (pass) =>
    fillWithNewKeys(cluster, `${prefix}${pass}-`, 4, 4000),
  );
}

/** Raises NOSPACE with the history of one key, so that only a compaction or a higher quota ends it. */
export async function fillWithHistory(cluster: Cluster, valueBytes = 65_536): Promise<void> {
  await fillUntilFull(cluster, { keys: 1, valueBytes, overwrites: 600 });
  await fillFreePages(cluster, await readQuota(cluster), () =>
    fillUntilFull(cluster, { keys: 1, valueBytes: 16_384, overwrites: 10 }),
  );
}

/** Makes `revisions` revisions by as many puts of small values to `keys` keys. */
export async function fillRevisions(
  cluster: Cluster,
  revisions: number,
  { prefix = '/registry/leases/', keys = 1000 }: { prefix?: string; keys?: number } = {},
): Promise<void> {
  using connection = await connectToLeader(cluster);
  const put = (number: number): Promise<void> =>
    connection
      .call('/etcdserverpb.KV/Put', encodePut(formatKey(prefix, number % keys), String(number)))
      .catch(async (error: Error) => {
        // etcd refuses writes while it is 5,000 entries behind, for example after gigabytes on a slow disk.
        if (!error.message.includes('too many requests')) throw error;
        await sleep(COMMIT_INTERVAL_MS);
        return put(number);
      });
  await runInParallel(revisions, PUTS_IN_FLIGHT, put);
}

/** Deletes every key below the prefix, in one revision. */
export async function deleteAll(cluster: Cluster, prefix = DEFAULT_PREFIX): Promise<void> {
  await (await cluster.leader()).etcdctl('del', '--prefix', prefix);
}

export const connectToLeader = async (cluster: Cluster): Promise<Connection> =>
  openConnection(await cluster.leader(), cluster.access);

const encodePut = (key: string, value: string | Buffer): Buffer =>
  Buffer.concat([encodeField(1, key), encodeField(2, value)]);

export async function runInParallel(
  count: number,
  workers: number,
  work: (number: number) => Promise<void>,
): Promise<void> {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: Math.min(workers, count) }, worker));
}

function formatKey(prefix: string, number: number): string {
  return `${prefix}${String(number).padStart(6, '0')}`;
}

/** Compressible text. About a tenth of it is random, so that no two values are the same. */
export function generateText(bytes: number): Buffer {
  const unique = randomBytes(Math.ceil(bytes / 20)).toString('hex');
  const text = `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"namespace":"default","uid":"${unique}"},"data":{`;
  return Buffer.alloc(
    bytes,
    `${text}"log_level":"info","replicas":"3","image":"registry.example/app:1.2.3"}}`,
  );
}
