import { readCompactRevision } from '../client/maintenance.ts';
import { ignoreEtcdError } from '../errors.ts';
import {
  type Divergence,
  formatMember,
  getVoters,
  type Member,
  type Membership,
  type MemberStatus,
} from '../types.ts';
import type { ClusterClient } from './discover.ts';
import { isMajority } from './majority.ts';
import { readMembers, readMembersOnce } from './members.ts';

// Finds members whose writes or compactions differ, without a hash. Hashes cannot show that for long: the member that is behind
// soon refuses compactions, and its hashes are then not comparable. Both tests are proofs, so no race can make them fail.
// They do not show who is right: a member that applies entries twice, or lacks a key that a transaction tests, can be ahead.

/** On a busy cluster, each round is another chance to read the members at nearly the same entry. */
const ROUNDS = 8;

/**
 * Compares the revisions and the compact revisions of the healthy voting members.
 * @param compactRevision the one that is expected
 * @returns undefined unless they differ. The result has no majority yet, because equal revisions do not prove equal data
 */
export async function findDivergence(
  client: ClusterClient,
  membership: Membership,
  compactRevision: number | undefined,
): Promise<Divergence | undefined> {
  const voters = getVoters(membership).filter(isHealthy);
  if (voters.length < 2) return undefined;
  const listCandidates = (members: readonly Member[], differences: readonly Difference[]): Member[] =>
    members.filter((one) => {
      const differs = (other: Member): boolean =>
        differences.some(({ ids }) => other !== one && ids.includes(one.id) && ids.includes(other.id));
      return (
        differences.length === 0 ||
        isMajority(
          client,
          members.filter((other) => !differs(other)),
        )
      );
    });
  const ofWrites = await compareRevisions(client, voters);
  const remaining = listCandidates(voters, ofWrites);
  const ofCompactions = await compareCompactions(client, remaining, compactRevision);
  // One difference for each member that is behind is enough to read.
  const findings = new Map([...ofCompactions, ...ofWrites].map(({ ids: [behind], text }) => [behind, text]));
  if (findings.size === 0) return undefined;
  return {
    kind: 'mismatch',
    method: 'revisions',
    byMember: Object.fromEntries(voters.map(({ id, status }) => [id, { revision: status?.revision ?? 0 }])),
    candidates: listCandidates(remaining, ofCompactions).map(({ id }) => id),
    majority: [],
    message: `the members do not have the same data: after the same Raft entries, ${[...findings.values()].join('; ')}`,
  };
}

const isHealthy = ({ status, problem }: Member): boolean => status !== undefined && problem === undefined;

/** Two members that cannot have the same data. The first one is behind. */
interface Difference {
  ids: [string, string];
  text: string;
}

const toDifference = (
  behind: Member,
  ahead: Member,
  what: string,
  low: number,
  high: number,
): Difference => ({
  ids: [behind.id, ahead.id],
  text: `${formatMember(behind)} has ${what} ${low}, and ${formatMember(ahead)} ${high}`,
});

/** A revision, which the member had after some entry from `minIndex` to `maxIndex`. */
interface Sample {
  member: Member;
  revision: number;
  minIndex: number;
  maxIndex: number;
}

/**
 * etcd reads the revision of a status before its indexes, and without a lock (v3rpc/maintenance.go). So that revision is at least
 * the one of the previous status's applied index, and at most the one of this status's committed index.
 */
const toSample = (member: Member, previous: MemberStatus, { revision, raftIndex }: MemberStatus): Sample => ({
  member,
  revision,
  minIndex: previous.raftAppliedIndex,
  maxIndex: raftIndex,
});

/** An entry adds at most one revision, so the entries that a member may not have applied yet explain only that many. */
const isBehind = (one: Sample, other: Sample): boolean =>
  other.revision - one.revision > Math.max(0, other.maxIndex - one.minIndex);

async function compareRevisions(client: ClusterClient, voters: readonly Member[]): Promise<Difference[]> {
  const samples: Sample[] = [];
  let members = voters;
  for (let round = 0; round < ROUNDS && !areLevel(members); round += 1) {
    const previous = new Map(members.map(({ id, status }) => [id, status]));
    members = (await readMembersOnce(client, members)).filter(isHealthy);
    for (const member of members) {
      const before = previous.get(member.id);
      if (before && member.status) samples.push(toSample(member, before, member.status));
    }
  }
  return samples.flatMap((one) =>
    samples
      .filter((other) => other.member.id !== one.member.id && isBehind(one, other))
      .map((other) => toDifference(one.member, other.member, 'revision', one.revision, other.revision)),
  );
}

const areLevel = (members: readonly Member[]): boolean =>
  new Set(members.map(({ status }) => `${status?.revision} ${status?.raftAppliedIndex}`)).size <= 1;

async function compareCompactions(
  client: ClusterClient,
  voters: readonly Member[],
  expected: number | undefined,
): Promise<Difference[]> {
  const first = [...(await readCompactRevisions(client, voters, expected)).values()];
  if (new Set(first).size <= 1) return [];
  const newest = Math.max(...first);
  // A member that does not lag has now applied every entry that was committed before, including that compaction.
  const current = (await readMembers(client, undefined, voters)).filter(isHealthy);
  const second = [...(await readCompactRevisions(client, current, newest))];
  // Above `newest`, a later compaction can explain a difference.
  return second.flatMap(([one, low]) =>
    second
      .filter(([, high]) => low < newest && high >= newest)
      .map(([other, high]) => toDifference(one, other, 'the compact revision', low, high)),
  );
}

/** Omits the members that do not respond. */
async function readCompactRevisions(
  client: ClusterClient,
  members: readonly Member[],
  expected: number | undefined,
): Promise<Map<Member, number>> {
  const read = async (member: Member): Promise<[Member, number][]> => {
    const connection = client.connections.get(member.id);
    const revision = connection && (await readCompactRevision(connection, expected).catch(ignoreEtcdError));
    return revision === undefined ? [] : [[member, revision]];
  };
  return new Map((await Promise.all(members.map(read))).flat());
}
