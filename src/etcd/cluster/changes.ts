import type { Connection, Permit } from '../client/connection.ts';
import { toDecimalId, withHeader } from '../client/responses.ts';

// The calls by which a run changes a cluster. Each needs a permit.

/** Compacts, and resolves when this member has deleted the old revisions. Other members may still be deleting them. */
export async function compactPhysically(
  permit: Permit,
  connection: Connection,
  revision: number,
  timeoutMs: number,
): Promise<void> {
  const request = { revision: String(revision), physical: true };
  withHeader(await connection.change(permit, ({ kv }, options) => kv.compact(request, options), timeoutMs));
}

/** Deletes at most 128 keys, etcd's default limit, in one transaction. etcd accepts that at NOSPACE, too. */
export async function deleteKeys(
  permit: Permit,
  connection: Connection,
  keys: readonly Buffer[],
): Promise<void> {
  const success = keys.map((key) => ({ request_delete_range: { key } }));
  const request = { compare: [], success, failure: [] };
  withHeader(await connection.change(permit, ({ kv }, options) => kv.txn(request, options)));
}

/** Moves the leadership. Only the leader itself accepts this call, all other members respond `not leader`. */
export async function moveLeader(permit: Permit, leader: Connection, toMemberId: string): Promise<void> {
  const request = { targetID: toDecimalId(toMemberId) };
  await leader.change(permit, ({ maintenance }, options) => maintenance.moveLeader(request, options));
}

/** Defragments one member. Never retried: after a timeout the member continues (etcd's maintenance.go). */
export async function defragmentMember(
  permit: Permit,
  connection: Connection,
  timeoutMs: number,
): Promise<void> {
  await connection.change(permit, ({ maintenance }, options) => maintenance.defragment(options), timeoutMs);
}

/** Disarms the NOSPACE alarm of one member. There is no call for CORRUPT: only a person may disarm that. */
export async function disarmNoSpace(permit: Permit, connection: Connection, memberId: string): Promise<void> {
  const request = { action: 'Deactivate', memberID: toDecimalId(memberId), alarm: 'Nospace' } as const;
  await connection.change(permit, ({ maintenance }, options) => maintenance.alarm(request, options));
}
