import { createDigestReader, type StreamedDigest } from '../../bolt/digest.ts';
import { collectGarbage } from '../../util/node-workarounds/garbage.ts';
import { isAtNoSpace } from '../alarms.ts';
import { accessDeniedError, toEtcdError } from '../errors.ts';
import { isRunInProgress } from '../lock/lock.ts';
import { scanSnapshot, type SnapshotScan } from '../snapshot/scan.ts';
import {
  type ClusterStatus,
  type Divergence,
  getVoters,
  type HashAgreement,
  type HashKV,
  isDeferred,
  type Member,
  type Membership,
  SMALL_DATABASE_BYTES,
} from '../types.ts';
import { readCompactionHash } from './agreement.ts';
import { type ClusterClient, toIdentity } from './discover.ts';
import { compareByHashKV, findLowestRevision, groupByHash } from './hashkv.ts';
import { judge } from './majority.ts';
import { findDivergence } from './revisions.ts';

// Compares the data of the voting members. HashKV blocks a member's writes, for many seconds if its file is not in the page cache,
// and it crashes a member whose file is damaged. So for a large database it is the last resort.

const DEFERRED: HashAgreement = {
  kind: 'not-checked',
  method: 'none',
  message: 'no snapshot was compared',
  isDeferred: true,
};

/**
 * Compares the members if that costs next to nothing. Otherwise the result is deferred to a `Comparison`.
 * @throws Failure `configuration` if etcd refuses the permission
 */
export async function compareQuickly(
  client: ClusterClient,
  membership: Membership & Pick<ClusterStatus, 'compactRevision'>,
  consistencyCheck: boolean,
): Promise<HashAgreement> {
  if (!consistencyCheck)
    return { kind: 'not-checked', method: 'none', message: 'CONSISTENCY_CHECK is false' };
  if (getVoters(membership).length === 1)
    return { kind: 'not-checked', method: 'none', message: 'there is only one voting member' };
  const divergence = await findDivergence(client, membership, membership.compactRevision);
  const voters = listCompared(membership, divergence);
  if (voters.every(({ status }) => (status?.dbSizeInUse ?? 0) < SMALL_DATABASE_BYTES))
    return conclude(client, divergence, await compareByHashKV(client, voters));
  // The hashes of an earlier compaction are too old to decide which member is replaced.
  if (divergence) return { ...divergence, isDeferred: true };
  const read = async ({ id }: Member) => {
    const connection = client.connections.get(id);
    return [id, connection && (await readCompactionHash(connection))] as const;
  };
  return findAgreement('compaction', await Promise.all(voters.map(read))) ?? DEFERRED;
}

const getDivergence = ({ hashes }: ClusterStatus): Divergence | undefined =>
  hashes.method === 'revisions' ? hashes : undefined;

/** The voters that respond, and that can still be in a majority. The leader is last. */
const listCompared = ({ members, leaderId }: Membership, divergence: Divergence | undefined): Member[] =>
  getVoters({ members })
    .filter(({ id, status }) => status !== undefined && (divergence?.candidates.includes(id) ?? true))
    .toSorted((a, b) => Number(a.id === leaderId) - Number(b.id === leaderId));

/** The result of a comparison. If the revisions differ, `hashes` are those of the candidates, and only show the majority. */
function conclude(
  client: ClusterClient,
  divergence: Divergence | undefined,
  hashes: HashAgreement,
): HashAgreement {
  if (divergence === undefined) return hashes;
  const { isDeferred: _, ...found } = divergence;
  const agreeing =
    hashes.kind === 'agreed'
      ? Object.keys(hashes.byMember)
      : hashes.kind === 'mismatch'
        ? hashes.majority
        : [];
  const compared = client.members.filter(({ id }) => id in found.byMember);
  return { ...found, ...judge(client, compared, [agreeing], found.message) };
}

type MemberHashes = readonly (readonly [memberId: string, hash: HashKV | undefined])[];

const listKnown = (hashes: MemberHashes): (readonly [string, HashKV])[] =>
  hashes.flatMap(([id, hash]) => (hash ? [[id, hash] as const] : []));

/** @returns undefined unless every member has a hash, and all are equal */
function findAgreement(method: 'snapshots' | 'compaction', hashes: MemberHashes): HashAgreement | undefined {
  const known = listKnown(hashes);
  const distinct = new Set(known.map(([, it]) => `${it.hash} ${it.revision} ${it.compactRevision}`));
  const isAgreed = known.length === hashes.length && distinct.size === 1;
  return isAgreed ? { kind: 'agreed', method, byMember: Object.fromEntries(known) } : undefined;
}

/** For digests that HashKV could not confirm. @returns undefined unless they differ after the same compaction */
function findDifference(
  client: ClusterClient,
  voters: readonly Member[],
  digests: MemberHashes,
): HashAgreement | undefined {
  const known = listKnown(digests);
  if (new Set(known.map(([, { compactRevision }]) => compactRevision)).size > 1) return undefined;
  const result = groupByHash(client, voters, Object.fromEntries(known));
  return result.kind === 'mismatch' ? { ...result, method: 'snapshots' } : undefined;
}

type MemberDigest = SnapshotScan<StreamedDigest>;

/** Collects one digest per member, from a stream or from the backup, and what those show about the members' files. */
export class Comparison {
  /** The revision up to which digests are computed. */
  readonly revision: number;
  /** Whether the result is newer than the inspection's. */
  hasFinished = false;
  readonly #client: ClusterClient;
  readonly #digests = new Map<string, MemberDigest>();
  readonly #onChange: ((cluster: ClusterStatus) => void) | undefined;
  #cluster: ClusterStatus;

  constructor(client: ClusterClient, cluster: ClusterStatus, onChange?: (cluster: ClusterStatus) => void) {
    this.#onChange = onChange;
    this.#client = client;
    this.#cluster = cluster;
    this.revision = findLowestRevision(this.#listCompared());
  }

  /** The cluster with the results so far. */
  get cluster(): ClusterStatus {
    return this.#cluster;
  }

  /** The members that have no digest yet. */
  listMissing(): Member[] {
    return this.#listCompared().filter(({ id }) => !this.#digests.has(id));
  }

  /** Discards the hashes of an earlier compaction. */
  defer(): void {
    if (!isDeferred(this.#cluster.hashes)) this.#update({ hashes: DEFERRED });
  }

  setTurns(turns: Pick<ClusterStatus, 'lastSources' | 'lastOutvoted'>): void {
    this.#update(turns);
  }

  add({ id }: Member, digest: MemberDigest): void {
    this.#digests.set(id, digest);
    if (digest.kind === 'damaged')
      this.#update({ damaged: { ...this.#cluster.damaged, [id]: digest.damage } });
  }

  /** @throws Failure `configuration` if etcd refuses the permission */
  async stream(member: Member, limit?: AbortSignal): Promise<MemberDigest['kind'] | undefined> {
    const connection = this.#client.connections.get(member.id);
    if (connection === undefined) return undefined;
    const digest = await scanSnapshot(
      connection,
      toIdentity(this.#client, member),
      createDigestReader(this.revision),
      {
        dbSize: member.status?.dbSize ?? 0,
        limit,
      },
    );
    collectGarbage(); // otherwise the page indexes of several members are in memory at once
    this.add(member, digest);
    return digest.kind;
  }

  /**
   * Compares the digests of the members that are not damaged. If one is missing or differs, as after a compaction between two
   * streams, HashKV decides. The streams have loaded the files by then.
   * @param revision for HashKV
   * @param limit ends HashKV early. The members are then not comparable
   */
  async finish(revision = this.revision, limit?: AbortSignal): Promise<void> {
    const { damaged } = this.#cluster;
    const intact = this.#listCompared().filter(({ id }) => damaged?.[id] === undefined);
    const digests = intact.map(({ id }) => {
      const digest = this.#digests.get(id);
      if (digest?.kind !== 'computed') return [id, undefined] as const;
      return [
        id,
        { hash: digest.hash, revision: this.revision, compactRevision: digest.compactRevision },
      ] as const;
    });
    let hashes =
      findAgreement('snapshots', digests) ?? (await compareByHashKV(this.#client, intact, revision, limit));
    if (hashes.kind === 'not-comparable') hashes = findDifference(this.#client, intact, digests) ?? hashes;
    hashes = conclude(this.#client, getDivergence(this.#cluster), hashes);
    this.#update({ hashes: damaged && hashes.kind === 'agreed' ? DAMAGED : hashes });
    this.hasFinished = true;
  }

  #listCompared(): Member[] {
    return listCompared(this.#cluster, getDivergence(this.#cluster));
  }

  #update(results: Partial<ClusterStatus>): void {
    this.#cluster = { ...this.#cluster, ...results };
    this.#onChange?.(this.#cluster);
  }
}

const DAMAGED: HashAgreement = { kind: 'not-checked', method: 'none', message: 'a database is damaged' };

/** At NOSPACE there are no writes for HashKV to block. It is faster than the streams, unless the files are not in the page cache. */
export const isWorthStreaming = (cluster: Pick<ClusterStatus, 'alarms'>): boolean => !isAtNoSpace(cluster);

/**
 * Completes a deferred comparison for a command that neither backs up nor takes the lock.
 * @throws Failure `configuration` if etcd refuses the permission
 */
export async function compareWithoutLock(
  client: ClusterClient,
  cluster: ClusterStatus,
): Promise<ClusterStatus> {
  if (!isDeferred(cluster.hashes)) return cluster;
  const comparison = new Comparison(client, cluster);
  const giveUp = (hashes: HashAgreement): ClusterStatus => ({
    ...comparison.cluster,
    hashes: conclude(client, getDivergence(cluster), hashes),
  });
  for (const member of comparison.listMissing()) {
    const hashes = await findObstacle(client, cluster);
    if (hashes !== undefined) return giveUp(hashes);
    if (!isWorthStreaming(cluster)) break;
    if ((await comparison.stream(member)) === 'interrupted') return giveUp(NOT_STREAMED);
  }
  await comparison.finish();
  return comparison.cluster;
}

/** A snapshot would keep a run from defragmenting the member, or prolong its pause. Without a leader, no run changes anything. */
async function findObstacle(
  client: ClusterClient,
  { leaderId }: Membership,
): Promise<HashAgreement | undefined> {
  try {
    const isBusy = leaderId !== undefined && (await isRunInProgress(client));
    return isBusy
      ? { kind: 'not-checked', method: 'none', message: 'another run is in progress' }
      : undefined;
  } catch (error) {
    const reason = toEtcdError(error);
    if (reason.code === 'access') throw accessDeniedError('the lock', reason);
    const message = `the members' data was not compared, because a run may be in progress: ${reason.message}`;
    return { kind: 'not-comparable', method: 'none', message };
  }
}

/** People run `status` when a cluster is struggling. Only a run accepts the cost of HashKV then. */
const NOT_STREAMED: HashAgreement = {
  kind: 'not-comparable',
  method: 'none',
  message:
    "the members' data was not compared: a snapshot was interrupted or too slow, and HashKV could block writes. Check the network and " +
    "the members' disks",
};
