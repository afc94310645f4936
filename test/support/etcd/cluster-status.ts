import { loadConfig } from '../../../src/config/config.ts';
import type { Environment } from '../../../src/config/environment.ts';
import type { ClusterStatus, HashAgreement, Member, MemberStatus } from '../../../src/etcd/types.ts';
import { MIB } from '../util/units.ts';

const GIB = 2 ** 30;

interface MemberChanges extends Partial<Omit<Member, 'status'>> {
  /** Overrides of a healthy status; `null` for a member that did not respond. */
  status?: Partial<MemberStatus> | null;
}

/** A member's ID as the builders here give it: its name in hexadecimal. */
export const toMemberId = (name: string): string => Buffer.from(name).toString('hex');

/** A healthy voting member of 3.6 with half a gibibyte, of which a tenth could be reclaimed. */
export function fakeMember(name: string, { status, ...changes }: MemberChanges = {}): Member {
  const id = toMemberId(name);
  const url = `https://${name}.example:2379`;
  return {
    id,
    name,
    learner: false,
    clientUrls: [url],
    ...(status !== null && { endpoint: url, status: { ...healthy(id), ...status } }),
    ...changes,
  };
}

function healthy(memberId: string): MemberStatus {
  return {
    memberId,
    clusterId: 'c1',
    version: '3.6.16',
    dbSize: 500 * MIB,
    dbSizeInUse: 450 * MIB,
    leaderId: toMemberId('a'),
    isLearner: false,
    revision: 50_000,
    raftTerm: 4,
    raftIndex: 70_000,
    raftAppliedIndex: 70_000,
    errors: [],
  };
}

export const fakeLaggingMember = (name: string, raftAppliedIndex = 1): Member =>
  fakeMember(name, { problem: { code: 'member-lagging', message: 'it lags' }, status: { raftAppliedIndex } });

export const fakeDownMember = (name: string): Member =>
  fakeMember(name, { problem: { code: 'member-unreachable', message: 'it is down' }, status: null });

/** A member that was added and never started: it has no name, no URLs and no status. */
export const fakeUnstartedMember = (id: string): Member => ({
  id,
  name: '',
  learner: false,
  clientUrls: [],
  problem: { code: 'member-not-started', message: 'never started' },
});

/** Three healthy members with `a` as the leader. Each of `others` replaces the member of its name, or is added. */
export function fakeThreeMembers(
  others: readonly Member[] = [],
  changes: Partial<ClusterStatus> = {},
): ClusterStatus {
  const three = ['a', 'b', 'c'].map(
    (name) => others.find((other) => other.name === name) ?? fakeMember(name),
  );
  return fakeCluster([...three, ...others.filter((other) => !three.includes(other))], changes);
}

/** A cluster of exactly these members. The first is the leader. */
export function fakeCluster(members: readonly Member[], changes: Partial<ClusterStatus> = {}): ClusterStatus {
  const leaderId = members[0]?.id;
  return {
    id: 'c1',
    members,
    ...(leaderId !== undefined && { leaderId }),
    alarms: [],
    revision: 50_000,
    quotas: Object.fromEntries(members.map(({ id }) => [id, { kind: 'known', bytes: 8 * GIB }])),
    downgrade: { kind: 'none' },
    compactRevKey: { kind: 'absent' },
    compactRevision: 40_000,
    hashes: { kind: 'agreed', method: 'hashkv', byMember: {} },
    warnings: [],
    ...changes,
  };
}

export function removeLeader({ leaderId: _leader, ...view }: ClusterStatus): ClusterStatus {
  return view;
}

/** A hash mismatch in which the members of `majority` agree. Without arguments, there is no majority. */
export const fakeHashMismatch = (...majority: string[]): Extract<HashAgreement, { kind: 'mismatch' }> => ({
  kind: 'mismatch',
  method: 'hashkv',
  byMember: {},
  majority: majority.map(toMemberId),
  message: 'the members do not have the same data',
});

/** The default policy of a run, with these variables applied. */
export const loadPolicy = (env: Environment = {}) =>
  loadConfig({ ETCDCTL_ENDPOINTS: 'http://127.0.0.1:2379', ...env });
