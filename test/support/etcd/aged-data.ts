import { randomBytes } from 'node:crypto';
import { createRandom, type Random } from '../util/random.ts';
import type { Cluster } from './cluster-handle.ts';
import { compactEveryMember, readRevision } from './compaction.ts';
import { commitPuts, connectToLeader } from './fill.ts';
import { callGateway } from './gateway.ts';
import { waitForStableSize } from './stable-size.ts';

/** Draws the size of a value in bytes. */
export type Sizes = (random: Random) => number;

export const between =
  (min: number, max: number): Sizes =>
  ({ below }) =>
    min + below(max - min + 1);

/** A defragmentation grows a file of these objects by about 17 %. */
export const GROWING = between(2000, 3000);
/** It shrinks a file of these by about 22 %. */
export const SHRINKING = between(300, 1500);
export const LARGE = between(10_000, 50_000);

export interface AgedOptions {
  sizes: Sizes;
  /** Objects are added until the leader has this many bytes in use. */
  inUse: number;
  prefix?: string;
  seed?: number;
  /** The number of renewals after each object. By default, one to four. */
  renewals?: number;
  /** If false, all renewals stay as history. */
  compacts?: boolean;
  /** The value of a renewal. */
  renewalBytes?: number;
}

const BATCH_BYTES = 300_000;
/** etcd's default limit for a transaction. */
const MAX_PUTS = 128;

/**
 * Writes objects as Kubernetes does over months: between renewals of Leases, which compactions then remove. The pages are then
 * filled differently than after a defragmentation. The keys are `<prefix>0/`, `1/` and `2/`, each a third of the objects.
 */
export async function fillAged(cluster: Cluster, options: AgedOptions): Promise<void> {
  const { sizes, inUse, prefix = '/registry/configmaps/', seed = 1, compacts = true } = options;
  const lease = Buffer.alloc(options.renewalBytes ?? 500);
  const random = createRandom(seed);
  const leader = await cluster.leader();
  using connection = await connectToLeader(cluster);
  let count = 0;
  for (let status = await leader.status(); status.dbSizeInUse < inUse; status = await leader.status()) {
    const batchBytes = Math.min(BATCH_BYTES, (inUse - status.dbSizeInUse) / 2 + 20_000);
    let { revision } = status;
    for (let bytes = 0; bytes < batchBytes; revision += 1) {
      const puts: [string, Buffer][] = [];
      for (; bytes < batchBytes && puts.length < MAX_PUTS - 5; count += 1) {
        const value = randomBytes(Math.round(sizes(random)));
        puts.push([`${prefix}${count % 3}/${count}`, value]);
        bytes += value.length;
        for (let renewals = options.renewals ?? 1 + random.below(4); renewals > 0; renewals -= 1)
          puts.push([`/registry/leases/${puts.length}`, lease]);
      }
      await commitPuts(connection, puts);
    }
    if (!compacts) await waitForStableSize(cluster);
    else
      await callGateway(leader.httpUrl, cluster.access, 'kv/compaction', {
        body: { revision, physical: true },
      });
  }
  if (compacts) await compactAll(cluster);
}

/** Removes all history. A member counts the freed pages only three commits later, and each compaction commits. */
export async function compactAll(cluster: Cluster): Promise<void> {
  for (let commit = 0; commit < 3; commit += 1) {
    await cluster.etcdctl('put', '/registry/leases/last', 'x');
    await compactEveryMember(cluster, await readRevision(cluster));
  }
  await waitForStableSize(cluster);
}
