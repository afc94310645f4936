import assert from 'node:assert/strict';
import type { Cluster } from '../etcd/cluster-handle.ts';

export const LOCK_KEY = 'etcd-upkeep/lock';

/** Fails where a run has left the lock's key, a lease or a role behind. */
export async function assertUnlocked(cluster: Cluster): Promise<void> {
  assert.equal(await cluster.etcdctl('get', LOCK_KEY), '');
  // A member that lags still lists a revoked lease, but only the leader reports a TTL.
  for (const lease of (await cluster.etcdctl('lease', 'list')).match(/^[0-9a-f]+$/gm) ?? [])
    assert.match(await cluster.etcdctl('lease', 'timetolive', lease), /already expired/);
  assert.doesNotMatch(await cluster.etcdctl('role', 'list'), /etcd-upkeep\//);
}

/** The decimal ID of the lease of the lock key, or undefined if there is no key. */
export async function readLockLease(cluster: Cluster): Promise<string | undefined> {
  const { kvs } = Object(await cluster.etcdctlJson('get', LOCK_KEY));
  return Array.isArray(kvs) ? String(kvs[0].lease) : undefined;
}

/** Grants a lease and returns its hexadecimal ID. */
export const grantLease = async (cluster: Pick<Cluster, 'etcdctl'>, seconds: number): Promise<string> =>
  String((await cluster.etcdctl('lease', 'grant', String(seconds))).split(' ')[1]);

/** Writes the lock as a run would, but never renews its lease. Returns the ID of the lease. */
export async function putLock(
  cluster: Pick<Cluster, 'etcdctl'>,
  holder: string,
  seconds: number,
): Promise<string> {
  const lease = await grantLease(cluster, seconds);
  await cluster.etcdctl('put', LOCK_KEY, holder, `--lease=${lease}`);
  return lease;
}
