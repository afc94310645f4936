import { WrongSnapshot } from '../../../backup/verify.ts';
import type { StreamedDigest } from '../../../bolt/digest.ts';
import { Failure } from '../../../errors.ts';
import { compareByHashKV } from '../../../etcd/cluster/hashkv.ts';
import {
  type ClusterStatus,
  formatMember,
  type HashAgreement,
  type HashKV,
  isDeferred,
  isOutvoted,
  lacksMajority,
  type Member,
} from '../../../etcd/types.ts';
import type { Run } from '../../context.ts';

// Compares a backup with the members, before it is published.

/** What the read-back of a backup has computed. Without the structure check, only `digest` is there, and it is unknown. */
export interface BackupHashes {
  digest: StreamedDigest;
  file?: FileRevisions | undefined;
  hashKV?: HashKV | undefined;
}

export const REPLACE_MEMBER =
  'Do not restart it. If the other members can be backed up, remove it from the cluster and add it again, empty. Otherwise, ' +
  'restore the newest backup that passes etcd-upkeep verify all';

/** The majority has other data than the member that has served a snapshot. */
export class OutvotedSource extends Failure {
  constructor(member: Member) {
    super(
      'backup',
      'members-differ',
      `the majority of the members has different data than ${formatMember(member)}`,
    );
  }
}

/**
 * Adds the backup to the comparison of the members, and finishes that if it has waited for the backup.
 * @param revision one that the backup has
 * @param limit ends the wait for the members
 * @throws OutvotedSource; WrongSnapshot if the backup does not have the keys that its member has reported
 */
export async function compareWithMembers(
  { comparison, log, member }: Pick<Run, 'comparison' | 'log'> & { member: Member },
  { digest, file, hashKV }: BackupHashes,
  revision: number,
  limit?: AbortSignal,
): Promise<void> {
  comparison.add(member, digest);
  if (isDeferred(comparison.cluster.hashes)) {
    await comparison.finish(hashKV?.revision ?? revision, limit);
    const { hashes } = comparison.cluster;
    if (isOutvoted(hashes, member.id)) throw new OutvotedSource(member);
    if (hashes.kind === 'agreed' && hashes.method === 'snapshots') return;
  }
  const result = file && compareHashes(comparison.cluster, member, file, hashKV);
  if (result?.kind === 'not-comparable')
    log.info({ reason: result.message }, 'hash of the backup not compared');
  if (result?.kind !== 'differs') return;
  comparison.add(member, { kind: 'damaged', damage: 'its snapshot has different data than it reported' });
  throw new WrongSnapshot(
    result.message,
    `its checksum is valid, so its disk or its memory is probably damaged. ${REPLACE_MEMBER}`,
  );
}

/**
 * Finds the member's hash for a later drill, if the backup has none of its own. Without the structure check, none ever has, so
 * the member is asked unless the comparison has done that. The backup has loaded its file by now.
 * @param revision one that the backup has
 */
export async function findMemberHash(
  { client, cluster, config, member }: Pick<Run, 'client' | 'cluster' | 'config'> & { member: Member },
  revision: number,
  limit: AbortSignal,
): Promise<HashKV | undefined> {
  const pick = (hashes: HashAgreement): HashKV | undefined => {
    const hash = hashes.method === 'hashkv' ? hashes.byMember[member.id] : undefined;
    return hash && hash.revision <= revision ? hash : undefined;
  };
  const mayAsk =
    config.consistencyCheck && !config.backup.checkStructure && cluster.hashes.kind !== 'not-comparable';
  return (
    pick(cluster.hashes) ??
    (mayAsk ? pick(await compareByHashKV(client, [member], revision, limit)) : undefined)
  );
}

/** The revisions that a database file has. */
export interface FileRevisions {
  revision: number;
  /** The revision of the last compaction, or of one that is in progress. */
  compactRevision: number;
}

/**
 * The revisions at which the hash of the file is computed. If it can be compared with the members' hashes, these are
 * theirs; otherwise the backup's own, for a later drill. Undefined if a compaction has deleted that revision.
 */
export function chooseHashRevisions(
  cluster: Pick<ClusterStatus, 'hashes'>,
  source: Member,
  file: FileRevisions,
  backupRevision: number,
): Omit<HashKV, 'hash'> | undefined {
  const expected = findExpectedHash(cluster, source, file);
  if (expected.kind === 'known') {
    const { revision, compactRevision } = expected.hash;
    return { revision, compactRevision };
  }
  if (backupRevision < file.compactRevision) return undefined;
  return { revision: backupRevision, compactRevision: file.compactRevision };
}

/** Whether a backup has the same keys as the members, by etcd's hash of all keys at one revision. */
type HashComparison = { kind: 'same' } | { kind: 'differs' | 'not-comparable'; message: string };

/** @param computed the hash of the backup; undefined if it was not computed */
export function compareHashes(
  cluster: Pick<ClusterStatus, 'hashes'>,
  source: Member,
  file: FileRevisions,
  computed: HashKV | undefined,
): HashComparison {
  const expected = findExpectedHash(cluster, source, file);
  if (expected.kind === 'not-comparable') return expected;
  const { hash, revision, compactRevision } = expected.hash;
  if (computed?.revision !== revision || computed.compactRevision !== compactRevision)
    return toNotComparable(`its own hash at revision ${revision} is unknown`);
  if (computed.hash === hash) return { kind: 'same' };
  return {
    kind: 'differs',
    message:
      `the snapshot of ${formatMember(source)} has different data than ${cluster.hashes.kind === 'mismatch' ? 'the majority of ' : ''}` +
      `the members reported (the hash of all keys at revision ${revision} is ${computed.hash} instead of ${hash})`,
  };
}

type NotComparable = { kind: 'not-comparable'; message: string };
const toNotComparable = (message: string): NotComparable => ({ kind: 'not-comparable', message });

/** The hash that the members reported, if the backup must have the same. */
function findExpectedHash(
  { hashes }: Pick<ClusterStatus, 'hashes'>,
  source: Member,
  file: FileRevisions,
): { kind: 'known'; hash: HashKV } | NotComparable {
  if (hashes.method === 'none') return toNotComparable(hashes.message);
  if (hashes.method !== 'hashkv')
    return toNotComparable('the members were not compared by HashKV of their current data');
  if (lacksMajority(hashes)) return toNotComparable('no majority of the members has the same data');
  const [memberId = ''] = hashes.kind === 'mismatch' ? hashes.majority : Object.keys(hashes.byMember);
  const hash = hashes.byMember[memberId];
  if (hash === undefined) return toNotComparable('no member returned its hash');
  // There is no better member. The report mentions that.
  if (isOutvoted(hashes, source.id))
    return toNotComparable(`${formatMember(source)} does not belong to the majority that has the same data`);
  // For the revision of a compaction, etcd returns the hash that it computed before that compaction.
  if (file.compactRevision > hash.compactRevision && file.compactRevision === file.revision)
    return toNotComparable(`nothing was written since the compaction to revision ${file.compactRevision}`);
  if (file.compactRevision > hash.compactRevision)
    return toNotComparable(
      `the cluster was compacted (to revision ${file.compactRevision}) between the members' hashes and the snapshot`,
    );
  if (file.revision < hash.revision)
    return toNotComparable(
      `the snapshot ends before revision ${hash.revision}, at which the members returned their hashes`,
    );
  return { kind: 'known', hash };
}
