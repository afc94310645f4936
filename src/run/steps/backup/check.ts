import type { Manifest } from '../../../backup/manifest.ts';
import { STRUCTURE_NOT_CHECKED, createStructureVerifier, WrongSnapshot } from '../../../backup/verify.ts';
import { createDigestVisitor, DIGEST_SLOT_BYTES } from '../../../bolt/digest.ts';
import { type ComputedHash, HASH_KEY_BYTES, createHashKVReader } from '../../../bolt/hash.ts';
import { createMemoryBudget, createKeyIds, type MemoryBudget, withKeyIds } from '../../../bolt/keys.ts';
import { createLeafReader, estimateLeafReaderBytes } from '../../../bolt/leaves.ts';
import { getCompactRevision, MAX_STRUCTURE_BYTES, type Structure } from '../../../bolt/structure.ts';
import { createUsageCounter, getUsageRevision } from '../../../bolt/usage/counter.ts';
import { type ClusterStatus, type HashKV, formatMember, type Member } from '../../../etcd/types.ts';
import { collectGarbage } from '../../../util/node-workarounds/garbage.ts';
import { viewBytes, type BorrowedChunk } from '../../../util/streams.ts';
import type { Run } from '../../context.ts';

/** The parts of the run that the checks need, and the member that is backed up. */
type Source = Pick<Run, 'cluster' | 'config' | 'log'> & {
  member: Member;
  recorder: Pick<Run['recorder'], 'warn'>;
};

/** What the member reported right before the snapshot. */
interface Origin {
  revision: number;
}

/**
 * Checks the contents of a backup while it is made: the structure of the database while it streams to the store, its keys
 * while it is read back. Without `BACKUP_CHECK_STRUCTURE` it checks nothing.
 */
export function createContentsChecker(source: Source, origin: Origin) {
  const { config, member, recorder } = source;
  const verifier = config.backup.checkStructure
    ? createStructureVerifier((damage) => damagedDatabaseError(member, damage))
    : undefined;
  let keys: ReturnType<typeof createKeysChecker> | undefined;
  return {
    onStreamed: (chunk: BorrowedChunk): void => verifier?.add(chunk),
    /**
     * Call it when the complete snapshot has arrived and its checksum matches.
     * @throws WrongSnapshot if the database is damaged, or ends before the revision that it must have
     */
    checkStructure(): void {
      if (verifier === undefined) return;
      const structure = verifier.getStructure();
      if (structure === undefined) return recorder.warn('analysis-skipped', STRUCTURE_NOT_CHECKED);
      if (structure.revision < origin.revision) throw staleSnapshotError(member, structure, origin);
      collectGarbage(); // otherwise the page index stays until long after the key counters have been allocated
      keys = createKeysChecker(source, origin, structure);
    },
    onReadBack: (chunk: BorrowedChunk): void => keys?.onReadBack(chunk),
    /**
     * Call it when the complete file has been read back and matches.
     * @returns what the manifest says about the keys
     * @throws WrongSnapshot if they are not the keys that the members have
     */
    checkKeys: (): KeyFacts => keys?.finish() ?? {},
  };
}

const REPLACE_MEMBER =
  'Do not restart it. If the other members can be backed up, remove it from the cluster and add it again, empty. If there ' +
  'are none, restore the newest backup that passes etcd-upkeep verify all';

const damagedDatabaseError = (member: Member, damage: string): WrongSnapshot =>
  new WrongSnapshot(
    `the database of ${formatMember(member)} is damaged (${damage})`,
    `its checksum is valid, so the damage is on the member. The member can lose data, or fail to start. ${REPLACE_MEMBER}`,
  );

const staleSnapshotError = (member: Member, structure: Structure, { revision }: Origin): WrongSnapshot =>
  new WrongSnapshot(
    `the snapshot of ${formatMember(member)} ends at revision ${structure.revision}, although the member reported ${revision} before`,
  );

type KeyFacts = Pick<Manifest, 'usage' | 'keysWithoutLease' | 'hashKV'>;

const NOT_COUNTED =
  'database usage was not computed: there are too many keys, or the values are too large, for the memory limit';
const NOT_COMPUTED =
  "the backup's own hash was not computed: it has too many revisions, or the values are too large, for the memory limit";

/** Counts and hashes the keys of a backup while it is read back. */
export function createKeysChecker(source: Source, { revision }: Origin, structure: Structure) {
  const { cluster, config, log, member, recorder } = source;
  const file: FileRevisions = {
    revision: structure.revision,
    compactRevision: getCompactRevision(structure),
  };
  // Both share the memory that the structure leaves. If usage needs too much, the hash may continue alone.
  const budget = createMemoryBudget(MAX_STRUCTURE_BYTES - estimateLeafReaderBytes(structure));
  const digest = createDigestChecker(cluster, member, structure, budget);
  const keyIds = createKeyIds(budget, structure.keys, HASH_KEY_BYTES);
  const revisions = chooseHashRevisions(cluster, member, file, revision);
  const hash = revisions && createHashKVReader({ structure, ...revisions, keyIds, budget });
  const usage = createUsageCounter({
    revision: getUsageRevision(structure, revision),
    objectPrefix: config.objectPrefix,
    leases: structure.leases,
    keyIds,
    budget,
  });
  const leaves = createLeafReader(
    structure,
    withKeyIds(
      keyIds,
      [usage, hash, digest?.visitor].filter((visitor) => visitor !== undefined),
    ),
  );
  return {
    onReadBack: (chunk: BorrowedChunk): void => leaves.take(viewBytes(chunk)),
    /** @throws WrongSnapshot if the keys are not those that the members have */
    finish(): KeyFacts {
      const coverage = leaves.end();
      // The checksums prove that the bytes are the same as when the structure was read.
      if (coverage === 'changed') throw new Error('the leaf pages of the database have moved');
      const computed = coverage === 'all' ? hash?.getHash() : hash && TOO_LARGE;
      if (computed?.kind === 'not-computed' && computed.why === 'too-large')
        recorder.warn('analysis-skipped', NOT_COMPUTED);
      const hashKV = toManifestHash(computed);
      const comparison = compareHashes(
        cluster,
        member,
        file,
        digest ? digest.finish(coverage === 'all') : hashKV,
      );
      if (comparison.kind === 'differs') throw new WrongSnapshot(comparison.message, OTHER_DATA_ADVICE);
      if (comparison.kind === 'not-comparable')
        log.info({ reason: comparison.message }, 'hash of the backup not compared');
      const counted = coverage === 'all' ? usage.getUsage() : undefined;
      if (counted === undefined) recorder.warn('analysis-skipped', NOT_COUNTED);
      const keysWithoutLease = counted && usage.countKeysWithoutLease();
      return {
        ...(hashKV && { hashKV }),
        ...(counted && { usage: counted }),
        ...(keysWithoutLease !== undefined && { keysWithoutLease }),
      };
    },
  };
}

/** If the members were compared by their snapshots, the backup is compared by the same digest instead of HashKV. */
function createDigestChecker(
  { hashes }: ClusterStatus,
  { id }: Member,
  structure: Structure,
  budget: MemoryBudget,
) {
  const expected =
    hashes.kind === 'agreed' && hashes.method === 'snapshots' ? hashes.byMember[id] : undefined;
  if (expected === undefined) return undefined;
  const slots = Math.max(1, structure.leaves.length);
  budget.reserve(slots * DIGEST_SLOT_BYTES); // less than the page index that has just been freed
  const visitor = createDigestVisitor(slots, expected.revision);
  const finish = (isComplete: boolean): HashKV | undefined =>
    isComplete ? { ...expected, hash: visitor.getDigest() } : undefined;
  return { visitor, finish };
}

/** The result if a page of the database is too large to be read. */
const TOO_LARGE: ComputedHash = { kind: 'not-computed', why: 'too-large' };

function toManifestHash(computed: ComputedHash | undefined): Manifest['hashKV'] {
  if (computed?.kind !== 'computed') return undefined;
  const { hash, revision, compactRevision } = computed;
  return { hash, revision, compactRevision };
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

const OTHER_DATA_ADVICE = `its checksum is valid, so its disk or its memory is probably damaged. ${REPLACE_MEMBER}`;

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
    return toNotComparable('its own hash was not computed');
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
  if (hashes.kind === 'not-checked' || hashes.kind === 'not-comparable')
    return toNotComparable(hashes.message);
  if (hashes.kind === 'mismatch' && hashes.majority.length === 0)
    return toNotComparable('no majority of the members has the same data');
  const [memberId = ''] = hashes.kind === 'mismatch' ? hashes.majority : Object.keys(hashes.byMember);
  const hash = hashes.byMember[memberId];
  if (hash === undefined) return toNotComparable('no member returned its hash');
  // There is no better member. The report mentions that.
  if (hashes.kind === 'mismatch' && !hashes.majority.includes(source.id))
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
