import { createDigestReader, type StreamedDigest } from '../../bolt/digest.ts';
import { NotADatabase } from '../../bolt/file/layout.ts';
import { collectGarbage } from '../../util/node-workarounds/garbage.ts';
import { viewBytes } from '../../util/streams.ts';
import type { Connection } from '../client/connection.ts';
import { readLocalRange } from '../client/keys.ts';
import { COMPACT_REV_KEY, readCompactRevision, readHashKV } from '../client/maintenance.ts';
import { accessDeniedError, ignoreEtcdError, toEtcdError } from '../errors.ts';
import { openSnapshot } from '../snapshot/snapshot.ts';
import type { HashAgreement, HashKV, Identity } from '../types.ts';

// Two ways to show that the members agree without blocking their writes. Neither reports a difference: only HashKV does that.

export interface Voter {
  identity: Identity;
  connection: Connection;
  dbSize: number;
}

type Digest = StreamedDigest | { kind: 'interrupted' };
type Agreed = Extract<HashAgreement, { kind: 'agreed' }>;

const areEqual = (byMember: Readonly<Record<string, HashKV>>): boolean =>
  new Set(Object.values(byMember).map(({ hash, compactRevision }) => `${hash} ${compactRevision}`)).size ===
  1;

/**
 * Compares the hashes that the members computed during kube-apiserver's last compaction but one. They keep those until they
 * restart. For the last compaction, a member without the hash would compute it, but for an earlier one it refuses.
 * @returns undefined unless all members have the same hash
 */
export async function compareAtCompaction(voters: readonly Voter[]): Promise<Agreed | undefined> {
  const byMember: Record<string, HashKV> = {};
  let revision: number | undefined;
  try {
    for (const { identity, connection } of voters) {
      const last = await readCompactRevision(connection);
      const { kvs } = await readLocalRange(connection, { key: COMPACT_REV_KEY, revision: String(last) });
      revision ??= Number(kvs[0]?.value);
      if (!(Number.isInteger(revision) && revision > 0 && revision < last)) return undefined;
      byMember[identity.memberId] = await readHashKV(
        connection,
        revision,
        connection.settings.commandTimeoutMs,
      );
    }
  } catch (error) {
    return ignoreEtcdError(error);
  }
  return areEqual(byMember) ? { kind: 'agreed', method: 'compaction', byMember } : undefined;
}

/**
 * Streams a snapshot of each member in turn, and compares their digests. etcd reads its file sequentially for that, which also loads
 * it into the page cache. So every member is read, whatever the others have shown.
 * @returns `compacted` if a compaction has interfered; `interrupted` if a stream did not end, so its file may not be in the cache
 * @throws Failure `configuration` if etcd refuses the permission
 */
export async function compareSnapshots(
  voters: readonly Voter[],
  revision: number,
): Promise<Agreed | { kind: 'compacted' | 'interrupted' | 'unknown' }> {
  const byMember: Record<string, HashKV> = {};
  const kinds = new Set<Digest['kind']>();
  for (const voter of voters) {
    const digest = await readDigest(voter, revision);
    collectGarbage(); // otherwise the page indexes of several members are in memory at once
    kinds.add(digest.kind);
    if (digest.kind === 'computed')
      byMember[voter.identity.memberId] = {
        hash: digest.hash,
        revision,
        compactRevision: digest.compactRevision,
      };
  }
  if (kinds.has('interrupted')) return { kind: 'interrupted' };
  if (kinds.has('unknown')) return { kind: 'unknown' };

  // A compaction during the last stream counts too: the backup could not be compared with these digests.
  const last = voters.at(-1);
  const current = last && (await readCompactRevision(last.connection).catch(ignoreEtcdError));
  const isCurrent = Object.values(byMember).every(
    ({ compactRevision }) => Math.max(0, compactRevision) === current,
  );
  if (kinds.has('compacting') || !isCurrent) return { kind: 'compacted' };
  return areEqual(byMember) ? { kind: 'agreed', method: 'snapshots', byMember } : { kind: 'unknown' };
}

/** The backup waits for the comparison, so a stream may take only a minute, or as long as it needs at 10 MiB/s. */
const computeStreamTimeoutMs = (dbSize: number): number =>
  Math.max(60, Math.ceil(dbSize / (10 * 2 ** 20))) * 1000;

async function readDigest({ identity, connection, dbSize }: Voter, revision: number): Promise<Digest> {
  const timeout = AbortSignal.timeout(computeStreamTimeoutMs(dbSize));
  const reader = createDigestReader(revision);
  try {
    const snapshot = await openSnapshot(connection, identity, AbortSignal.any([connection.signal, timeout]));
    try {
      for await (const chunk of snapshot.chunks) reader.take(viewBytes(chunk));
    } finally {
      snapshot.close();
    }
    return reader.end();
  } catch (error) {
    connection.signal.throwIfAborted();
    if (error instanceof NotADatabase) return { kind: 'unknown' };
    const reason = timeout.aborted ? undefined : toEtcdError(error);
    if (reason?.code === 'access') throw accessDeniedError(connection.endpoint, reason);
    return { kind: 'interrupted' };
  }
}
