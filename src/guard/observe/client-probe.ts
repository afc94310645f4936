import { Failure } from '../../errors.ts';
import type { EtcdSettings } from '../../etcd/client/connection.ts';
import { readRange } from '../../etcd/client/keys.ts';
import { discover } from '../../etcd/cluster/discover.ts';
import { inspect } from '../../etcd/cluster/inspect.ts';
import { tryEachVoter } from '../../etcd/cluster/members.ts';
import { toEtcdError } from '../../etcd/errors.ts';
import { LOCK_KEY } from '../../util/etcd-keys.ts';
import type { ClusterProbe } from '../decide/action.ts';

/** Probes with a run's client, which costs more than the guard's own. @throws Failure `unreachable`, also without a quorum; `configuration` */
export async function probeWithClient(settings: EtcdSettings, signal: AbortSignal): Promise<ClusterProbe> {
  using client = await discover(settings, signal);
  const cluster = await inspect(client, { consistencyCheck: false, dataDir: undefined });
  const { members, quotas, alarms, warnings } = cluster;
  return await tryEachVoter(client, undefined, async (connection) => {
    const [lock] = (await readRange(connection, { key: Buffer.from(LOCK_KEY) })).kvs;
    const { endpoint } = connection;
    return {
      members,
      quotas,
      alarms,
      warnings,
      clusterId: client.id,
      endpoint,
      lock: lock?.value.toString(),
    };
  }).catch((error: unknown) => {
    const { message } = toEtcdError(error);
    throw new Failure(
      'unreachable',
      'etcd-unreachable',
      `no quorum of etcd's members responded: ${message}. Check that they are running, and can reach each other`,
    );
  });
}
