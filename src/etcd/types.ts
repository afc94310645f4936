import type { Code } from '../codes.ts';
import type { Diagnostic } from '../errors.ts';
import type { Lineage } from './restore-keys.ts';

// What is known of a cluster, as plain data, so that the plan and the report can be tested without one.

/** What a member reports about itself. IDs are hexadecimal, as in etcdctl; sizes are in bytes. */
export interface MemberStatus {
  memberId: string;
  clusterId: string;
  version: string;
  /** The size of the database file. */
  dbSize: number;
  dbSizeInUse: number;
  leaderId?: string;
  isLearner: boolean;
  revision: number;
  raftTerm: number;
  /** The last entry that the member knows to be committed. */
  raftIndex: number;
  raftAppliedIndex: number;
  /** Alarms, and `etcdserver: no leader`, as etcd prints them. */
  errors: readonly string[];
  /** The quota, reported by etcd 3.6 and later. Negative if there is none. */
  quotaBytes?: number;
  /** The target version if a downgrade is enabled; from etcd 3.6 on, for 3.5 see `Downgrade`. */
  downgradeTo?: string;
}

/**
 * Identifies a member. Its own ID is not enough: it is computed from its first address and the cluster's token, so a
 * member that was recreated as a new cluster keeps its ID.
 */
export type Identity = Pick<MemberStatus, 'clusterId' | 'memberId'>;

/** Says in words which member responded instead of the expected one; undefined if it is the expected one. */
export function describeIdentityMismatch(expected: Identity, actual: Identity): string | undefined {
  if (actual.clusterId !== expected.clusterId) return `a member of another cluster (${actual.clusterId})`;
  return actual.memberId === expected.memberId ? undefined : 'another member';
}

export const toMismatchCode = (expected: Identity, actual: Identity): Code =>
  actual.clusterId === expected.clusterId ? 'member-address-unusable' : 'member-of-other-cluster';

/** A member as the member list has it. */
export interface ListedMember {
  id: string;
  /** The name; empty if the member was added and never started. */
  name: string;
  learner: boolean;
  /** The client URLs as the member advertises them, not validated. */
  clientUrls: readonly string[];
  /** Not validated either. The guard's probe does not read them. */
  peerUrls?: readonly string[];
}

export interface Member extends ListedMember {
  /** The endpoint at which the member responded; missing if it did not. */
  endpoint?: string;
  status?: MemberStatus;
  /** Why the member is unhealthy; missing if it is healthy. */
  problem?: Diagnostic;
}

export interface Alarm {
  memberId: string;
  type: 'NOSPACE' | 'CORRUPT';
}

/** After this many commits, a member's size in use leaves out the pages that a compaction has freed. An idle member makes none. */
export const COMMITS_UNTIL_FREE = 3;

/** etcd's default quota. */
export const DEFAULT_QUOTA_BYTES = 2 * 2 ** 30;

/** kubeadm upgrade writes etcd's manifest again from that ConfigMap. A member that loses its larger quota raises NOSPACE. */
export const RAISE_QUOTA =
  'raise --quota-backend-bytes on every member (with kubeadm, also in the ConfigMap kubeadm-config)';

/**
 * A member's quota. If it cannot be read, etcd's default is assumed. Only `ignoresMaxPause` and `isQuotaAtRisk` decide by
 * the assumed size, because postponed maintenance could let etcd fill up. No metric or forecast uses it.
 */
export type Quota = { kind: 'none' } | { kind: 'known' | 'assumed'; bytes: number };

export interface HashKV {
  hash: number;
  revision: number;
  compactRevision: number;
}

export type HashAgreement =
  | {
      kind: 'agreed';
      /** With `snapshots`, the hashes are the digests of src/bolt/digest.ts. */
      method: 'hashkv' | 'snapshots' | 'compaction';
      byMember: Readonly<Record<string, HashKV>>;
    }
  | {
      kind: 'mismatch';
      method: 'hashkv' | 'snapshots';
      byMember: Readonly<Record<string, HashKV>>;
      /** More than half of all voters, which have the same data. Empty if there is no such group. */
      majority: readonly string[];
      message: string;
    }
  | {
      kind: 'mismatch';
      method: 'revisions';
      byMember: Readonly<Record<string, Pick<HashKV, 'revision'>>>;
      /** The members whose revisions allow them to be in a majority. Their hashes show whether they are. */
      candidates: readonly string[];
      majority: readonly string[];
      message: string;
      /** Set until the hashes of the candidates are known. */
      isDeferred?: true;
    }
  | { kind: 'not-comparable'; method: 'none'; message: string }
  /** `isDeferred`: the database is large, so a `Comparison` has to follow. */
  | { kind: 'not-checked'; method: 'none'; message: string; isDeferred?: true };

export type Divergence = Extract<HashAgreement, { method: 'revisions' }>;

export const isDeferred = (hashes: HashAgreement): boolean => 'isDeferred' in hashes;

/** Whether the comparison is finished, and was not of older data. A run changes nothing before that. */
export const isCurrent = (hashes: HashAgreement): boolean =>
  !isDeferred(hashes) && hashes.method !== 'compaction';

/** Whether the members differ, and a majority that lacks this member agrees. */
export const isOutvoted = (hashes: HashAgreement, memberId: string): boolean =>
  hashes.kind === 'mismatch' && hashes.majority.length > 0 && !hashes.majority.includes(memberId);

/** Whether the members differ, and the finished comparison does not show who is right. */
export const lacksMajority = (hashes: HashAgreement): boolean =>
  hashes.kind === 'mismatch' && hashes.majority.length === 0 && !isDeferred(hashes);

/**
 * The key `compact_rev_key`, in which kube-apiserver notes what it compacted. If it cannot be read it is `unknown`, not
 * `absent`.
 */
export type CompactRevKey =
  | { kind: 'absent' }
  | { kind: 'known' /** The revision that was last compacted to. */; value: number; modRevision: number }
  | { kind: 'unknown'; message: string };

/**
 * Whether a downgrade is enabled that no Status reports (etcd 3.5). If that cannot be read it is `unknown`, not `none`.
 */
export type Downgrade = { kind: 'none' | 'enabled' } | { kind: 'unknown'; message: string };

/** The disk on which one member keeps its database. */
export interface MemberDisk {
  /** The member that owns the disk. Undefined if that is unknown: the disk then counts for every member. */
  memberId: string | undefined;
  /** The directory with the database, as this process sees it. */
  folder: string;
  /** The file system's number (`st_dev`). */
  device: number;
  /** The free space in bytes. */
  free: number;
  /** How many files the WAL has, including the one that etcd has allocated in advance. Missing if that is unknown. */
  walFiles?: number;
  /** True if the directory is ETCD_DEFAULT_DATA_DIR. */
  isGuess?: boolean;
}

/** How far another clock is ahead of this process's wall clock. */
export interface ClockOffset {
  /** `boot` is the uptime of this machine, and `member` the wall clock of a member. */
  kind: 'boot' | 'member';
  /** The ID of the boot or of the member. */
  id: string;
  offsetMs: number;
}

/** A revision that was written at least that long ago. */
export interface RevisionMark {
  revision: number;
  ageMs: number;
}

/** What is known about the age of a cluster's revisions. */
export interface Timeline {
  /** The time to which the ages refer, in milliseconds since 1970. */
  at: number;
  clocks: readonly ClockOffset[];
  /** Some of the marks that are not compacted yet, oldest first. */
  marks: readonly RevisionMark[];
  /** Whether the history starts after the newest mark, which shows that another client compacts. */
  isOvertaken?: boolean;
  /** Why the marks could not be read. */
  problem?: string;
}

/** How long a member did not respond during an earlier defragmentation. */
export interface Pause {
  memberId: string;
  at: string;
  ms: number;
  /** The member's data in use at that time. */
  bytes: number;
}

/** With less data in use, HashKV and a defragmentation take a fraction of a second, even without the page cache. */
export const SMALL_DATABASE_BYTES = 32 * 2 ** 20;

export interface ClusterStatus {
  id: string;
  members: readonly Member[];
  leaderId?: string | undefined;
  alarms: readonly Alarm[];
  /** The newest revision that any voting member has applied. */
  revision: number;
  quotas: Readonly<Record<string, Quota>>;
  downgrade: Downgrade;
  compactRevKey: CompactRevKey;
  /** The compact revision; undefined if it could not be read, 0 before the first compaction. */
  compactRevision?: number;
  /** Present only if COMPACTION_RETENTION is a duration. */
  timeline?: Timeline;
  /** The last restore; undefined if none is recorded, or its key could not be read. */
  lineage?: Lineage | undefined;
  hashes: HashAgreement;
  /** The members whose turn is last, the very last first. Set only if no majority agrees. */
  lastSources?: readonly string[];
  /** The members that an earlier majority has outvoted, if only one other member responds. */
  lastOutvoted?: readonly string[];
  /** The damage that a snapshot has shown in a member's database, by member ID. */
  damaged?: Readonly<Record<string, string>>;
  /** The recent defragmentations, newest first. */
  pauses?: readonly Pause[];
  /** The disk of the one member whose data directory this process sees. */
  disk?: MemberDisk | undefined;
  /** Why the data directory, or a part of it, is not used. */
  diskNote?: string | undefined;
  /** ETCD_DATA_DIR is set, but the free space there could not be read. */
  isDiskUnknown?: boolean;
  warnings: readonly Diagnostic[];
}

/** What has changed in the data since a revision. */
export interface DataChange {
  hasWrites: boolean;
  deletedBytes: number;
  /** Whether every deleted key had a lease, and so has probably expired. */
  onlyLeasedKeys: boolean;
}

/** The members as they responded, and the leader that they follow. */
export type Membership = Pick<ClusterStatus, 'members' | 'leaderId'>;

/** Whether a change is allowed: yes, not yet, or never in this run. */
export type Verdict = { kind: 'go' } | { kind: 'not-now' | 'never'; code: Code; reason: string };

export const getVoters = (cluster: { members: readonly Member[] }): Member[] =>
  cluster.members.filter((member) => !member.learner);

/** A member's name and ID for messages. */
export const formatMember = (member: { id: string; name: string }): string =>
  member.name === '' ? member.id : `${member.name} (${member.id})`;
