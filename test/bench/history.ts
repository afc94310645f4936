import { connectEtcd } from '../support/etcd/client.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { runInParallel, generateText } from '../support/etcd/fill.ts';
import { type Bench, printProgress } from './context.ts';
import { QUOTA_BYTES } from './database.ts';
import { runTimedCommand } from './measure.ts';

/** The number of revisions in the database, at the density of Kubernetes clusters: 450,000 in about 1 GiB. */
const REVISIONS = 450_000;
const KEYS = 110_000;
/** The number of frequently rewritten keys, such as node and leader leases. */
const BUSY_KEYS = 1_000;
const LARGE = 40;
const MAX_VALUE_BYTES = 4096;
const MIN_VALUE_BYTES = 640;
const LARGEST_VALUE = 2 ** 20;
/** etcd accepts 128 operations and 1.5 MiB per request, and no key twice. */
const BATCH = 100;
const IN_FLIGHT = 6;
const RESOURCES = ['pods', 'configmaps', 'secrets', 'replicasets', 'events', 'example.com/widgets'];
const NAMESPACES = 220;

/**
 * One member with TLS whose database looks like that of a cluster in use: many small objects of many kinds in many
 * namespaces, a few large ones, three revisions of each in the history that a compaction has left, and deleted objects.
 * Compacted in the middle, so that pages are used again and leaves lie in any order.
 */
export async function startClusterWithHistory({ folder }: Bench): Promise<Cluster> {
  printProgress(`Filling one member with ${REVISIONS} revisions of ${KEYS} keys`);
  const cluster = await startCluster({ size: 1, tls: true, quotaBytes: QUOTA_BYTES, dataDir: folder });
  const size = createSizeGenerator();
  const before = 2 * KEYS;
  await write(cluster, 0, before, size);
  const { revision } = await cluster.member(0).status();
  await cluster.etcdctl('compact', '--physical', '--command-timeout=60s', String(revision));
  // The compaction keeps what is live at that point, and everything written afterwards.
  await write(cluster, before, before + REVISIONS - KEYS, size);
  await runTimedCommand('sync', []); // otherwise the disk is still busy while the first backup is measured
  return cluster;
}

/** Performs the writes from number `from` to `to` of one endless sequence. */
async function write(cluster: Cluster, from: number, to: number, size: () => number): Promise<void> {
  const client = await connectEtcd(cluster, await cluster.leader());
  const batches = Math.ceil((to - from) / BATCH);
  try {
    await runInParallel(batches, IN_FLIGHT, async (batch) => {
      const first = from + batch * BATCH;
      const operations = Array.from({ length: Math.min(BATCH, to - first) }, (_, index) =>
        buildOperation(first + index, size),
      );
      await client.kv.txn({ compare: [], success: operations, failure: [] });
    });
    for (let large = 0; large < LARGE; large += 1)
      await client
        .put(`/registry/configmaps/large/${from}-${large}`)
        .value(generateText(LARGEST_VALUE / (1 + large)));
  } finally {
    client.close();
  }
}

/** One in three is for a busy key, one in a hundred a deletion; every key is written in the first round. */
function buildOperation(number: number, size: () => number) {
  const isBusy = number >= KEYS && Math.floor(number / BATCH) % 3 === 0;
  if (isBusy) return put(`/registry/leases/kube-node-lease/node-${number % BUSY_KEYS}`, MIN_VALUE_BYTES);
  const key = formatKey(number % KEYS);
  if (number >= KEYS && number % 100 === 99) return { request_delete_range: { key: Buffer.from(key) } };
  return put(key, size());
}

const put = (key: string, bytes: number) => ({
  request_put: { key: Buffer.from(key), value: generateText(bytes) },
});

const formatKey = (number: number): string =>
  `/registry/${RESOURCES[number % RESOURCES.length]}/namespace-${number % NAMESPACES}/object-${number}`;

/** Returns a deterministic generator of log-uniform value sizes, so most values are small. */
function createSizeGenerator(): () => number {
  let state = 1;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.round(MIN_VALUE_BYTES * (MAX_VALUE_BYTES / MIN_VALUE_BYTES) ** (state / 2 ** 32));
  };
}
