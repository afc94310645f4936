import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Etcd3 } from 'etcd3';
import type { Cluster } from './cluster-handle.ts';
import { connectEtcd } from './client.ts';
import { runInParallel } from './fill.ts';

const KEYS = 64;
const VALUE_BYTES = 8000;
/** The space that one value takes in the file: two pages. */
const BYTES_EACH = 8192;
const ROUND_SECONDS = 0.25;
const IN_FLIGHT = 32;

/**
 * Updates a few objects repeatedly, as a broken controller does, until that has taken `bytes` of the file.
 * @throws if etcd refuses a write for lack of space
 */
export async function writeSteadily(
  cluster: Cluster,
  bytes: number,
  getBytesPerSecond: () => number,
): Promise<void> {
  let left = bytes / BYTES_EACH;
  while (left > 0) {
    const client = await connectEtcd(cluster, await cluster.leader());
    try {
      while (left > 0) {
        const count = Math.ceil((getBytesPerSecond() / BYTES_EACH) * ROUND_SECONDS);
        await Promise.all([putMany(client, count), sleep(ROUND_SECONDS * 1000)]);
        left -= count;
      }
    } catch (error) {
      if (/database space exceeded/.test(String(error))) throw error;
      // The leadership moves before the leader is defragmented.
    } finally {
      client.close();
    }
  }
}

const putMany = (client: Etcd3, count: number): Promise<void> =>
  runInParallel(count, IN_FLIGHT, async (number) => {
    await client.put(`/registry/configmaps/default/${number % KEYS}`).value(randomBytes(VALUE_BYTES));
  });
