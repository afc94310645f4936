import { retry, withAbort } from '../../util/async.ts';
import type { Connection } from '../client/connection.ts';
import { readHashKV } from '../client/maintenance.ts';
import { readStatusOnce } from '../client/status.ts';
import { accessDeniedError, EtcdError, type EtcdErrorCode, toEtcdError } from '../errors.ts';
import { formatMember, type HashAgreement, type HashKV, type Member, type Membership } from '../types.ts';
import type { ClusterClient } from './discover.ts';
import { judge } from './majority.ts';

/** HashKV reads every key of a member, which takes about 0.2 s per GB, or 20 s if the file is not in the page cache. */
const HASH_TIMEOUT_MS = 120_000;
const MAX_ATTEMPTS = 3;
/**
 * For an idle cluster that was compacted to its newest revision. If that revision is requested by its number, etcd 3.4 refuses,
 * and later versions return a hash from before the compaction, unless the member has restarted since.
 */
const CURRENT_REVISION = 0;

/**
 * Hashes the members one after another.
 * @param firstRevision a newer one is used if a member does not have it
 * @param limit ends the comparison before the members' own timeouts
 * @throws Failure `configuration` if etcd refuses the permission
 */
export async function compareByHashKV(
  client: ClusterClient,
  voters: readonly Member[],
  firstRevision = findLowestRevision(voters),
  limit = new AbortController().signal,
): Promise<HashAgreement> {
  let compacted: number | undefined;
  const attempt = async (count: number): Promise<Hashes> => {
    const revision = count === 1 ? firstRevision : await readCommonRevision(client, voters, limit);
    try {
      return await hashAll(client, voters, revision === compacted ? CURRENT_REVISION : revision, limit);
    } catch (error) {
      if (error instanceof EtcdError && error.code === 'compacted') compacted = revision;
      throw error;
    }
  };
  try {
    return groupByHash(
      client,
      voters,
      await retry(attempt, { attempts: MAX_ATTEMPTS, shouldRetry: isRetried }),
    );
  } catch (error) {
    const { message } = toEtcdError(error);
    return {
      kind: 'not-comparable',
      method: 'none',
      message: `the members' hashes could not be compared: ${message}`,
    };
  }
}

/**
 * Lost responses, and what a newer revision can fix. Not `timeout`: the member is still computing its hash, and a second
 * request would block its writes for longer.
 */
const RETRIED: ReadonlySet<EtcdErrorCode> = new Set([
  'future-revision',
  'compacted',
  'unreachable',
  'cancelled',
  'no-leader',
]);

const isRetried = (error: Error): boolean => error instanceof EtcdError && RETRIED.has(error.code);

export const findLowestRevision = (voters: readonly Member[]): number =>
  Math.min(...voters.map((member) => member.status?.revision ?? 0));

/** The hash of each member by its ID. */
type Hashes = Record<string, HashKV>;

/** The hashes of these members at one revision. @throws EtcdError unless their compact revisions are equal too */
async function hashAll(
  client: ClusterClient,
  voters: readonly Member[],
  revision: number,
  limit: AbortSignal,
): Promise<Hashes> {
  const hashes: Hashes = {};
  for (const member of voters) {
    const connection = client.connections.get(member.id);
    if (connection !== undefined)
      hashes[member.id] = await readMemberHash(member, connection, revision, limit);
  }
  const compactRevisions = new Set(Object.values(hashes).map((it) => it.compactRevision));
  if (compactRevisions.size > 1) throw new EtcdError('compacted', 'the cluster was compacted meanwhile');
  if (new Set(Object.values(hashes).map((it) => it.revision)).size > 1)
    throw new EtcdError('future-revision', 'the members are at different revisions');
  return hashes;
}

const OUT_OF_TIME = 'the comparison used up its share of BACKUP_TIMEOUT';

async function readMemberHash(
  member: Member,
  connection: Connection,
  revision: number,
  limit: AbortSignal,
): Promise<HashKV> {
  try {
    limit.throwIfAborted();
    return await withAbort(readHashKV(connection, revision, HASH_TIMEOUT_MS), limit);
  } catch (error) {
    const reason = error === limit.reason ? new EtcdError('timeout', OUT_OF_TIME) : toEtcdError(error);
    if (reason.code === 'access') throw accessDeniedError(connection.endpoint, reason);
    const at = revision === CURRENT_REVISION ? 'its current revision' : `revision ${revision}`;
    const message = `${formatMember(member)} returned no hash at ${at}: ${reason.message}`;
    throw new EtcdError(reason.code, message, { cause: reason });
  }
}

/** The newest revision that all of these members have. */
async function readCommonRevision(
  client: ClusterClient,
  voters: readonly Member[],
  limit: AbortSignal,
): Promise<number> {
  const connections = voters.flatMap(({ id }) => client.connections.get(id) ?? []);
  // Errors are ignored: the request for the member's hash comes next, and reports them.
  const results = await Promise.allSettled(
    connections.map((connection) => withAbort(readStatusOnce(connection), limit)),
  );
  return Math.min(...results.flatMap((one) => (one.status === 'fulfilled' ? one.value.revision : [])));
}

export function groupByHash(
  cluster: Pick<Membership, 'members'>,
  voters: readonly Member[],
  byMember: Hashes,
): Exclude<HashAgreement, { method: 'revisions' }> {
  const hashed = voters.filter(({ id }) => id in byMember);
  const groups = Map.groupBy(hashed, ({ id }) => byMember[id]?.hash);
  if (groups.size <= 1) return { kind: 'agreed', method: 'hashkv', byMember };
  const differences = [...groups]
    .map(([hash, group]) => `${hash} at ${group.map(formatMember).join(', ')}`)
    .join('; ');
  const ids = [...groups.values()].map((group) => group.map(({ id }) => id));
  const finding = `the members do not have the same data: their hashes at the same revision differ (${differences})`;
  return { kind: 'mismatch', method: 'hashkv', byMember, ...judge(cluster, hashed, ids, finding) };
}
