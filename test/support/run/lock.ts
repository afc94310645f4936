import assert from 'node:assert/strict';
import type { Cluster } from '../etcd/cluster-handle.ts';

export const LOCK_KEY = 'etcd-upkeep/lock';

/** Fails where a run has left the lock's key, a lease or a role behind. */
export async function assertUnlocked(cluster: Cluster): Promise<void> {
  assert.equal(await cluster.etcdctl('get', LOCK_KEY), '');
  assert.match(await cluster.etcdctl('lease', 'list'), /found 0 leases/);
  assert.doesNotMatch(await cluster.etcdctl('role', 'list'), /etcd-upkeep\//);
}

/** The decimal ID of the lease of the lock key, or undefined if there is no key. */
export async function readLockLease(cluster: Cluster): Promise<string | undefined> {
  const { kvs } = Object(await cluster.etcdctlJson('get', LOCK_KEY));
  return Array.isArray(kvs) ? String(kvs[0].lease) : undefined;
}
