import { setTimeout as sleep } from 'node:timers/promises';
import type { Etcd3 } from 'etcd3';
import type { Cluster } from '../support/etcd/cluster-handle.ts';
import { connectEtcd } from '../support/etcd/client.ts';
import type { Random } from '../support/util/random.ts';
import type { Ledger } from './ledger.ts';

export const WRITER_PREFIX = '/registry/written/';
const KEYS = 12;
const PAUSE_MS = 120;
const AFTER_A_FAILURE_MS = 250;
const DEADLINE_MS = 2_000;

/** Keeps writing until it is disposed of, and remembers what etcd acknowledged. */
export function startWriter(cluster: Cluster, ledger: Ledger, random: Random, name: string): AsyncDisposable {
  const end = new AbortController();
  let count = 0;
  let generation = 0;
  let clusterId: string | undefined;
  const existing = new Set<string>();
  const keys = Array.from({ length: KEYS }, newKey);

  function newKey(): string {
    generation += 1;
    return `${WRITER_PREFIX}${name}/${String(generation).padStart(4, '0')}`;
  }

  /** A member that was restored alone is a cluster of its own, whose writes do not count. */
  function getRevision(header: { cluster_id: string; revision: string }): number {
    clusterId ??= header.cluster_id;
    if (header.cluster_id !== clusterId) throw new Error('another cluster');
    return Number(header.revision);
  }

  async function put(client: Etcd3, key: string, value: string, options: object): Promise<number> {
    const { header } = await client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) }, options);
    const revision = getRevision(header);
    existing.add(key);
    return revision;
  }

  /** Returns no revision if there was nothing to delete. */
  async function remove(client: Etcd3, key: string, options: object): Promise<number | undefined> {
    const { header, deleted } = await client.kv.deleteRange({ key: Buffer.from(key) }, options);
    const revision = getRevision(header);
    if (existing.delete(key) && deleted === '0') ledger.losses.push(`${key} was gone at ${revision}`);
    return deleted === '0' ? undefined : revision;
  }

  async function write(client: Etcd3): Promise<void> {
    const at = random.below(KEYS);
    const key = keys[at] ?? newKey();
    count += 1;
    const value = random.next() < 0.15 ? undefined : `${count}`;
    ledger.begin(key, value);
    const options = { deadline: Date.now() + DEADLINE_MS };
    try {
      const revision =
        value === undefined ? await remove(client, key, options) : await put(client, key, value, options);
      ledger.acknowledge(revision === undefined ? undefined : { key, value, revision }, key);
    } catch (error) {
      keys[at] = newKey();
      throw error;
    }
  }

  async function writeOn(): Promise<void> {
    while (!end.signal.aborted) {
      const running = cluster.members.filter((member) => member.running);
      if (running.length === 0) {
        await sleep(AFTER_A_FAILURE_MS);
        continue;
      }
      let client: Etcd3 | undefined;
      try {
        client = await connectEtcd(cluster, random.pick(running));
        while (!end.signal.aborted) {
          await write(client);
          await sleep(PAUSE_MS);
        }
      } catch {
        await sleep(AFTER_A_FAILURE_MS); // try the next member
      } finally {
        client?.close();
      }
    }
  }

  const writing = writeOn();
  return {
    async [Symbol.asyncDispose]() {
      end.abort();
      await writing;
    },
  };
}
