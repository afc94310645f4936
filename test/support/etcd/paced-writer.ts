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

export interface Pace {
  bytes: number;
  /** The time in which the writes fill `bytes`, if nothing is compacted. */
  seconds: number;
  /** How long to write. */
  forSeconds: number;
}

/**
 * Updates a few objects repeatedly, as a broken controller does.
 * @returns the seconds after which etcd refused a write; undefined if it accepted all
 */
export async function writeSteadily(cluster: Cluster, pace: Pace): Promise<number | undefined> {
  const began = performance.now();
  const elapsed = () => (performance.now() - began) / 1000;
  const putsInRound = Math.ceil((pace.bytes / BYTES_EACH / pace.seconds) * ROUND_SECONDS);
  for (let round = 0; elapsed() < pace.forSeconds; round += 1) {
    const client = await connectEtcd(cluster, await cluster.leader());
    try {
      for (; elapsed() < pace.forSeconds; round += 1) {
        await sleep(Math.max(0, round * ROUND_SECONDS - elapsed()) * 1000);
        await putMany(client, putsInRound);
      }
    } catch (error) {
      if (/database space exceeded/.test(String(error))) return elapsed();
      // The leadership moves before the leader is defragmented.
    } finally {
      client.close();
    }
  }
  return undefined;
}

const putMany = (client: Etcd3, count: number): Promise<void> =>
  runInParallel(count, IN_FLIGHT, async (number) => {
    await client.put(`/registry/configmaps/default/${number % KEYS}`).value(randomBytes(VALUE_BYTES));
  });
