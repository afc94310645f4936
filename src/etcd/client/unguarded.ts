import { DowngradeAction, type Etcd3 } from 'etcd3';
import { LOCK_KEY, NODES_PREFIX, PAUSES_KEY, STORES_PREFIX, TIMELINE_KEY } from '../../util/etcd-keys.ts';
import type { CallOptions } from './transport.ts';

/** A role that belongs to etcd-upkeep. */
export type OwnRole = `etcd-upkeep/${string}`;

export type UnguardedCalls = ReturnType<typeof bindUnguardedCalls>;

/** Returns the only calls that need no permit: reads, those for our own records, and those for the lock's key, lease and roles. */
export function bindUnguardedCalls({ kv, cluster, watchClient, maintenance, leaseClient, auth }: Etcd3) {
  const key = Buffer.from(LOCK_KEY);
  return {
    range: kv.range.bind(kv),
    watch: watchClient.watch.bind(watchClient),
    listMembers: cluster.memberList.bind(cluster),
    listAlarms: (options: CallOptions) =>
      maintenance.alarm({ action: 'Get', memberID: '0', alarm: 'None' }, options),
    validateDowngrade: (version: string, options: CallOptions) =>
      maintenance.downgrade({ action: DowngradeAction.Validate, version }, options),

    putPauses: (value: Buffer, options: CallOptions) =>
      kv.put({ key: Buffer.from(PAUSES_KEY), value }, options),
    putMark: (value: Buffer, options: CallOptions) =>
      kv.put({ key: Buffer.from(TIMELINE_KEY), value }, options),
    putNodeRecord: (name: string, value: Buffer, options: CallOptions) =>
      kv.put({ key: Buffer.from(NODES_PREFIX + name), value }, options),
    putStoreRecord: (name: string, value: Buffer, options: CallOptions) =>
      kv.put({ key: Buffer.from(STORES_PREFIX + name), value }, options),
    deleteNodeRecord: (name: string, options: CallOptions) =>
      kv.deleteRange({ key: Buffer.from(NODES_PREFIX + name) }, options),

    putLockKey: (value: Buffer, lease: string, options: CallOptions) =>
      kv.put({ key, value, lease }, options),
    createLockKey: (value: Buffer, lease: string, options: CallOptions) =>
      kv.txn(
        {
          compare: [{ key, target: 'Create', result: 'Equal', create_revision: '0' }],
          success: [{ request_put: { key, value, lease } }],
          failure: [],
        },
        options,
      ),
    grantLease: leaseClient.leaseGrant.bind(leaseClient),
    revokeLease: leaseClient.leaseRevoke.bind(leaseClient),
    readLeaseTtl: leaseClient.leaseTimeToLive.bind(leaseClient),
    listLeases: leaseClient.leaseLeases.bind(leaseClient),
    keepLeaseAlive: leaseClient.leaseKeepAlive.bind(leaseClient),
    listRoles: auth.roleList.bind(auth),
    addRole: (name: OwnRole, options: CallOptions) => auth.roleAdd({ name }, options),
    deleteRole: (role: OwnRole, options: CallOptions) => auth.roleDelete({ role }, options),
  };
}
