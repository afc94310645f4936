import { mapConcurrently, poll } from '../../util/async.ts';
import type { Connection } from '../client/connection.ts';
import { KeyReader } from '../client/key-reader.ts';
import { parseInteger, toHexLeaseId, withHeader } from '../client/responses.ts';

// Reads the leases of all clients. Every function needs a leader, and throws an `EtcdError`.

export interface Lease {
  /** In hex, as in etcdctl. */
  id: string;
  ttlSeconds: number;
}

/** Each lease costs a request. If there are more, an even sample is read. */
const MAX_LEASES = 10_000;
const CONCURRENCY = 16;

/** @returns decimal IDs, and how many leases each of them stands for */
async function sampleLeases(connection: Connection): Promise<{ ids: string[]; weight: number }> {
  const { leases } = withHeader(await connection.callRepeatable(connection.rpc.listLeases));
  const weight = Math.ceil(leases.length / MAX_LEASES);
  return { ids: leases.filter((_, index) => index % weight === 0).map(({ ID }) => ID), weight };
}

async function readLease(connection: Connection, ID: string, withKeys = false) {
  const { TTL, grantedTTL, keys } = await connection.callRepeatable((options) =>
    connection.rpc.readLeaseTtl({ ID, keys: withKeys }, options),
  );
  return {
    ID,
    keys,
    ttlSeconds: parseInteger(grantedTTL, "the lease's granted TTL"),
    /** -1 if the lease is gone. */
    secondsLeft: parseInteger(TTL, "the lease's TTL", Number.MIN_SAFE_INTEGER),
  };
}

/**
 * Estimates the number of keys without a lease at a revision. etcd reports only the current keys of a lease. Events come and
 * go by the thousands meanwhile, so they are counted by their prefix instead.
 */
export async function estimateKeysWithoutLease(
  connection: Connection,
  { keys, revision }: { keys: number; revision: number },
  objectPrefix: string,
  reader = new KeyReader(connection, { revision }),
): Promise<number> {
  const from = Buffer.from(`${objectPrefix}events/`);
  let leased = await reader.count(String(from));
  const { ids, weight } = await sampleLeases(connection);
  await mapConcurrently(ids, CONCURRENCY, async (id) => {
    const lease = await readLease(connection, id, true);
    leased += weight * lease.keys.filter((key) => !from.equals(key.subarray(0, from.length))).length;
  });
  return Math.max(0, keys - leased);
}

const POLL_MS = 500;
/** Clients renew a lease after a third of its TTL, or at the latest after half. */
const UNRENEWED_BELOW = 0.4;
/** A lease that is still undecided after this time counts as renewed. */
const MAX_WATCH_MS = 60_000;

/**
 * Finds a lease with a TTL below `maxTtlSeconds` that a client renews. It watches each such lease until its remaining time rises,
 * or is too short for a renewed one. kube-apiserver renews none: it grants new ones.
 */
export async function findRenewedLease(
  connection: Connection,
  maxTtlSeconds: number,
  signal: AbortSignal,
): Promise<Lease | undefined> {
  const readAll = (ids: string[]) => mapConcurrently(ids, CONCURRENCY, (id) => readLease(connection, id));
  const all = await readAll((await sampleLeases(connection)).ids);
  let watched = all.filter(({ ttlSeconds }) => ttlSeconds < maxTtlSeconds);
  const firstLeft = new Map(watched.map(({ ID, secondsLeft }) => [ID, secondsLeft]));
  for await (const { attempt, elapsedMs } of poll({ pauseMs: POLL_MS, signal })) {
    if (attempt > 1) watched = await readAll(watched.map(({ ID }) => ID));
    // A lease that has just expired reports 0 until it is revoked.
    const renewed = watched.find(
      ({ ID, secondsLeft }) =>
        secondsLeft > 0 &&
        (secondsLeft > (firstLeft.get(ID) ?? 0) + 1 - elapsedMs / 1000 || elapsedMs > MAX_WATCH_MS),
    );
    if (renewed) return { id: toHexLeaseId(renewed.ID), ttlSeconds: renewed.ttlSeconds };
    // etcd rounds the remaining time down.
    watched = watched.filter(
      (one) => one.secondsLeft >= 0 && one.secondsLeft + 1 > UNRENEWED_BELOW * one.ttlSeconds,
    );
    if (watched.length === 0) break;
  }
  return undefined;
}
