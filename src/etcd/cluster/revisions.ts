import { readCompactRevision } from '../client/maintenance.ts';
import { ignoreEtcdError } from '../errors.ts';
import {
  formatMember,
  getVoters,
  type HashAgreement,
  type Member,
  type Membership,
  type MemberStatus,
} from '../types.ts';
import type { ClusterClient } from './discover.ts';
import { readMembers, readMembersOnce } from './members.ts';

// Finds a member that has lost writes or a compaction, without a hash. Hashes cannot show that for long: such a member soon
// refuses compactions, and its hashes are then not comparable. Both tests are proofs, so no race can make them blame a member.

/** On a busy cluster, each round is another chance to read the members at nearly the same entry. */
const ROUNDS = 8;

/**
 * Compares the revisions and the compact revisions of the healthy voting members.
 * @param compactRevision the one that is expected
 * @returns undefined unless they differ
 */
export async function findDivergence(
  client: ClusterClient,
  membership: Membership,
  compactRevision: number | undefined,
): Promise<HashAgreement | undefined> {
  const voters = getVoters(membership).filter(isHealthy);
  if (voters.length < 2) return undefined;
  const byRevision = await findLostWrites(client, voters);
  const behind =
    byRevision.size > 0 ? byRevision : await findLostCompactions(client, voters, compactRevision);
  if (behind.size === 0) return undefined;
  const findings = voters.flatMap((member) =>
    behind.has(member.id) ? `${formatMember(member)} has ${behind.get(member.id)}` : [],
  );
  return {
    kind: 'mismatch',
    method: 'revisions',
    byMember: Object.fromEntries(voters.map(({ id, status }) => [id, { revision: status?.revision ?? 0 }])),
    majority: voters.map(({ id }) => id).filter((id) => !behind.has(id)),
    message: `the members do not have the same data: after the same Raft entries, ${findings.join('; ')}`,
  };
}

const isHealthy = ({ status, problem }: Member): boolean => status !== undefined && problem === undefined;

/** What each member that is behind has, by its ID. */
type Findings = Map<string, string>;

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

async function findLostWrites(client: ClusterClient, voters: readonly Member[]): Promise<Findings> {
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
  const findings: Findings = new Map();
  for (const one of samples) {
    const other = samples.findLast((it) => it.member.id !== one.member.id && isBehind(one, it));
    if (other)
      findings.set(
        one.member.id,
        `revision ${one.revision}, and ${formatMember(other.member)} ${other.revision}`,
      );
  }
  return findings;
}

const areLevel = (members: readonly Member[]): boolean =>
  new Set(members.map(({ status }) => `${status?.revision} ${status?.raftAppliedIndex}`)).size <= 1;

async function findLostCompactions(
  client: ClusterClient,
  voters: readonly Member[],
  expected: number | undefined,
): Promise<Findings> {
  const first = [...(await readCompactRevisions(client, voters, expected)).values()];
  if (new Set(first).size <= 1) return new Map();
  const newest = Math.max(...first);
  // A member that does not lag has now applied every entry that was committed before, including that compaction.
  const current = (await readMembers(client, undefined, voters)).filter(isHealthy);
  const second = [...(await readCompactRevisions(client, current, newest))];
  return new Map(
    second
      .filter(([, revision]) => revision < newest)
      .map(([id, revision]) => [id, `the compact revision ${revision} instead of ${newest}`]),
  );
}

/** Omits the members that do not respond. */
async function readCompactRevisions(
  client: ClusterClient,
  members: readonly Member[],
  expected: number | undefined,
): Promise<Map<string, number>> {
  const read = async ({ id }: Member): Promise<[string, number][]> => {
    const connection = client.connections.get(id);
    const revision = connection && (await readCompactRevision(connection, expected).catch(ignoreEtcdError));
    return revision === undefined ? [] : [[id, revision]];
  };
  return new Map((await Promise.all(members.map(read))).flat());
}
