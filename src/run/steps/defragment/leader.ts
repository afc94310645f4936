import { Failure } from '../../../errors.ts';
import type { Connection, Permit } from '../../../etcd/client/connection.ts';
import { moveLeader } from '../../../etcd/cluster/changes.ts';
import { findRenewedLease } from '../../../etcd/cluster/leases.ts';
import { findLeader, readMembers, tryEachVoter } from '../../../etcd/cluster/members.ts';
import { mayHaveBeenDone, toEtcdError } from '../../../etcd/errors.ts';
import { formatMember, getVoters, type Member } from '../../../etcd/types.ts';
import { formatSeconds } from '../../../util/format.ts';
import type { Run } from '../../context.ts';

// While the leader is defragmented, the other members serve reads and writes, but no lease is renewed. A leader transfer avoids
// that, but etcd drops the writes that are in progress, and resets the TTL of every lease.

/** The speed of a defragmentation on a slow disk, for a leader whose followers were not defragmented. */
const SLOW_BYTES_PER_MS = (25 * 2 ** 20) / 1000;
/** Clients renew a lease three times per TTL. A longer pause costs a renewal, and twice that pause costs the lease. */
const RENEWALS_PER_TTL = 3;
/** etcd grants no shorter lease with its default election timeout. */
const MIN_TTL_MS = 2_000;

/**
 * Decides for DEFRAG_MOVE_LEADER=auto whether the leader's defragmentation would put a renewed lease at risk.
 * @param times how many milliseconds the other members took, which have the same data
 * @returns the reason for a transfer; undefined if the leader keeps its leadership
 */
export async function findReasonToMove(
  { client, config, lock, recorder, signal }: Run,
  leader: Member,
  times: readonly number[],
): Promise<string | undefined> {
  const pauseMs =
    times.length > 0 ? Math.max(...times) : (leader.status?.dbSizeInUse ?? 0) / SLOW_BYTES_PER_MS;
  const safeTtlMs = RENEWALS_PER_TTL * pauseMs;
  if (safeTtlMs <= MIN_TTL_MS) return undefined;
  const pause = `no lease would be renewed for about ${formatSeconds(pauseMs / 1000)}`;
  if (lock.hasLease && config.lock.ttlMs < safeTtlMs)
    return `${pause}, and LOCK_TTL is ${config.lock.ttlMs / 1000} s`;
  recorder.showProgress('checking for short leases that are renewed');
  try {
    const lease = await tryEachVoter(client, undefined, (connection) =>
      findRenewedLease(connection, safeTtlMs / 1000, signal),
    );
    return lease && `${pause}, and a client renews the lease ${lease.id} with a TTL of ${lease.ttlSeconds} s`;
  } catch (error) {
    // A lost lease can cause a failover, which is worse than a few failed writes.
    return `${pause}, and the leases could not be read: ${toEtcdError(error).message}`;
  }
}

/** Moves the leadership to the healthy voting follower that has applied most, and does not wait to be defragmented. */
export async function moveLeadership(
  { client, log, recorder, signal }: Run,
  permit: Permit,
  connection: Connection,
  { leader, waiting, reason }: { leader: Member; waiting: readonly Member[]; reason: string },
): Promise<void> {
  const successor = getVoters(permit.cluster)
    .filter(({ id, problem }) => problem === undefined && !waiting.some((member) => member.id === id))
    .toSorted((a, b) => (b.status?.raftAppliedIndex ?? 0) - (a.status?.raftAppliedIndex ?? 0))[0];
  if (successor === undefined) {
    throw new Failure(
      'refused',
      'member-busy',
      'the leader was not defragmented: there is no healthy follower to take over',
    );
  }
  const error = await moveLeader(permit, connection, successor.id).then(() => undefined, toEtcdError);
  // If the response was lost, the members report who leads. A move that timed out may still fail.
  const lost = error !== undefined && error.code !== 'timeout' && mayHaveBeenDone(error.code);
  if (error !== undefined && !(lost && findLeader(await readMembers(client, signal)) === successor.id)) {
    const { message } = error;
    throw new Failure(
      'refused',
      'member-busy',
      `the leader was not defragmented: ${formatMember(successor)} did not take the leadership: ${message}`,
      { cause: error },
    );
  }
  log.info({ from: leader.name, to: successor.name, reason }, 'leadership moved');
  const note =
    'the leader transfer reset the TTL of every lease, so Events and other keys with a lease expire later';
  recorder.record({ leaderTransfer: { from: leader.name, to: successor.name, reason, note } });
}
