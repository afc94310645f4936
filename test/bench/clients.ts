import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../support/etcd/cluster.ts';
import { type Connection, openConnection, encodeField } from '../support/etcd/raw-grpc.ts';

const PAUSE_MS = 5;
const TIMEOUT_MS = 60_000;
const KEYS = 100;
const VALUE = 'x'.repeat(100);

/**
 * Returns the work's result, and the seconds of each client write during it. There are three clients,
 * each connected to another member. Like a controller, each writes, waits for the response, and
 * writes again after 5 ms. So a member that does not respond delays one write, however long that takes.
 */
export async function timeWritesDuring<T>({ members, access }: Cluster, work: () => Promise<T>) {
  const connections = await Promise.all(members.map((member) => openConnection(member, access)));
  const writes: number[] = [];
  const failures: unknown[] = [];
  const stopping = new AbortController();

  async function write(connection: Connection, index: number): Promise<void> {
    for (let key = index; !stopping.signal.aborted; key = (key + connections.length) % KEYS) {
      writes.push(await put(connection, key, failures));
      await sleep(PAUSE_MS);
    }
  }

  const writing = connections.map(write);
  const result = await work().finally(() => stopping.abort());
  await Promise.all(writing);
  for (const connection of connections) connection[Symbol.dispose]();
  return { result, writes, failed: failures.length };
}

/** Returns the work's result, and the seconds of 20 writes a second during it. No write waits for the previous one, so a stall delays many. */
export async function timeSteadyWritesDuring<T>({ members, access }: Cluster, work: () => Promise<T>) {
  const connections = await Promise.all(members.map((member) => openConnection(member, access)));
  const writes: Promise<number>[] = [];
  const timer = setInterval(() => {
    const connection = connections[writes.length % connections.length];
    if (connection) writes.push(put(connection, writes.length % KEYS, []));
  }, 50);
  const result = await work().finally(() => clearInterval(timer));
  const seconds = await Promise.all(writes);
  for (const connection of connections) connection[Symbol.dispose]();
  return { result, writes: seconds };
}

/** Retries a failed write, as an API server's client does, because a leader change drops some writes. */
async function put(connection: Connection, key: number, failures: unknown[]): Promise<number> {
  const began = performance.now();
  const request = [encodeField(1, `/registry/leases/bench/${key}`), encodeField(2, VALUE)];
  for (;;) {
    try {
      await connection.call('/etcdserverpb.KV/Put', Buffer.concat(request));
      return (performance.now() - began) / 1000;
    } catch (error) {
      if (performance.now() - began > TIMEOUT_MS) throw error;
      failures.push(error);
      await sleep(PAUSE_MS);
    }
  }
}

const RETRY_MS = 100;

/** Returns the work's result, and the seconds from its start until a cluster at NOSPACE accepts a write. */
export async function timeUntilWritable<T>(cluster: Cluster, work: () => Promise<T>) {
  using connection = await openConnection(cluster.member(0), cluster.access);
  const request = Buffer.concat([encodeField(1, '/registry/leases/bench/0'), encodeField(2, VALUE)]);
  const began = performance.now();
  async function write(): Promise<number> {
    while (await connection.call('/etcdserverpb.KV/Put', request).then(() => false, Boolean))
      await sleep(RETRY_MS);
    return (performance.now() - began) / 1000;
  }
  const [seconds, result] = await Promise.all([write(), work()]);
  return { seconds, result };
}

export const getNthSlowest = (seconds: readonly number[], n: number): number =>
  seconds.toSorted((a, b) => b - a)[n - 1] ?? Number.NaN;

export const computeP99 = (seconds: readonly number[]): number =>
  getNthSlowest(seconds, Math.ceil(seconds.length / 100));
