import type { Manifest } from '../../../backup/manifest.ts';
import { STRUCTURE_NOT_CHECKED, createStructureVerifier, WrongSnapshot } from '../../../backup/verify.ts';
import {
  createDigestVisitor,
  DIGEST_SLOT_BYTES,
  type StreamedDigest,
  toStreamedDigest,
} from '../../../bolt/digest.ts';
import { type ComputedHash, HASH_KEY_BYTES, createHashKVReader } from '../../../bolt/hash.ts';
import { createMemoryBudget, createKeyIds, type MemoryBudget, withKeyIds } from '../../../bolt/keys.ts';
import { createLeafReader, estimateLeafReaderBytes } from '../../../bolt/leaves.ts';
import { createRepacker } from '../../../bolt/repack.ts';
import { getCompactRevision, MAX_STRUCTURE_BYTES, type Structure } from '../../../bolt/structure.ts';
import { createUsageCounter, getUsageRevision } from '../../../bolt/usage/counter.ts';
import { formatMember, isCurrent, isDeferred, type Member } from '../../../etcd/types.ts';
import { collectGarbage } from '../../../util/node-workarounds/garbage.ts';
import { viewBytes, type BorrowedChunk } from '../../../util/streams.ts';
import type { Run } from '../../context.ts';
import { type BackupHashes, chooseHashRevisions, type FileRevisions, REPLACE_MEMBER } from './compare.ts';

/** The parts of the run that the checks need, and the member that is backed up. */
type Source = Pick<Run, 'comparison' | 'config'> & {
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
  const { comparison, config, member, recorder } = source;
  const recordDamage = (damage: string): WrongSnapshot => {
    comparison.add(member, { kind: 'damaged', damage });
    return damagedDatabaseError(member, damage);
  };
  const verifier = config.backup.checkStructure ? createStructureVerifier(recordDamage) : undefined;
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
      if (structure.loss) throw recordDamage(structure.loss);
      if (structure.revision < origin.revision) throw staleSnapshotError(member, structure, origin);
      collectGarbage(); // otherwise the page index stays until long after the key counters have been allocated
      keys = createKeysChecker(source, origin, structure);
    },
    onReadBack: (chunk: BorrowedChunk): void => keys?.onReadBack(chunk),
    /** Call it when the complete file has been read back and matches. */
    getKeyFacts: (): KeyFacts => keys?.finish() ?? { digest: { kind: 'unknown' } },
  };
}

const damagedDatabaseError = (member: Member, damage: string): WrongSnapshot =>
  new WrongSnapshot(
    `the database of ${formatMember(member)} is damaged (${damage})`,
    `its checksum is valid, so the damage is on the member. The member can lose data, or fail to start. ${REPLACE_MEMBER}`,
  );

const staleSnapshotError = (member: Member, structure: Structure, { revision }: Origin): WrongSnapshot =>
  new WrongSnapshot(
    `the snapshot of ${formatMember(member)} ends at revision ${structure.revision}, although the member reported ${revision} before`,
  );

type KeyFacts = Pick<Manifest, 'usage' | 'keysWithoutLease'> & BackupHashes & { defragGrowth?: number };

const NOT_COUNTED =
  'database usage was not computed: there are too many keys, or the values are too large, for the memory limit';
const NOT_COMPUTED =
  "the backup's own hash was not computed: it has too many revisions, or the values are too large, for the memory limit";

/** Counts and hashes the keys of a backup while it is read back, and predicts its size after a defragmentation. */
export function createKeysChecker(source: Source, { revision }: Origin, structure: Structure) {
  const { comparison, config, member, recorder } = source;
  const file: FileRevisions = {
    revision: structure.revision,
    compactRevision: getCompactRevision(structure),
  };
  // Both share the memory that the structure leaves. If usage needs too much, the hash may continue alone.
  const budget = createMemoryBudget(MAX_STRUCTURE_BYTES - estimateLeafReaderBytes(structure));
  const { hashes } = comparison.cluster;
  // A run may still find work, and then needs the digest.
  const needsDigest = config.isBackupOnly ? isDeferred(hashes) : !isCurrent(hashes);
  const digest = needsDigest ? createDigester(structure, comparison.revision, budget) : undefined;
  const keyIds = createKeyIds(budget, structure.keys, HASH_KEY_BYTES);
  const revisions = chooseHashRevisions(comparison.cluster, member, file, revision);
  const hash = revisions && createHashKVReader({ structure, ...revisions, keyIds, budget });
  const usage = createUsageCounter({
    revision: getUsageRevision(structure, revision),
    objectPrefix: config.objectPrefix,
    leases: structure.leases,
    keyIds,
    budget,
  });
  const repacker = createRepacker(structure);
  const leaves = createLeafReader(
    structure,
    withKeyIds(
      keyIds,
      [usage, hash, digest?.visitor, repacker].filter((visitor) => visitor !== undefined),
    ),
  );
  return {
    onReadBack: (chunk: BorrowedChunk): void => leaves.take(viewBytes(chunk)),
    finish(): KeyFacts {
      const coverage = leaves.end();
      // The checksums prove that the bytes are the same as when the structure was read.
      if (coverage === 'changed') throw new Error('the leaf pages of the database have moved');
      const computed = coverage === 'all' ? hash?.getHash() : hash && TOO_LARGE;
      if (computed?.kind === 'not-computed' && computed.why === 'too-large')
        recorder.warn('analysis-skipped', NOT_COMPUTED);
      const counted = coverage === 'all' ? usage.getUsage() : undefined;
      if (counted === undefined) recorder.warn('analysis-skipped', NOT_COUNTED);
      const keysWithoutLease = counted && usage.countKeysWithoutLease();
      return {
        digest: (coverage === 'all' && digest?.finish()) || { kind: 'unknown' },
        file,
        hashKV: toManifestHash(computed),
        ...(counted && { usage: counted }),
        ...(keysWithoutLease !== undefined && { keysWithoutLease }),
        ...(coverage === 'all' && { defragGrowth: repacker.getGrowth() }),
      };
    },
  };
}

/** Computes the digest that the other members' snapshots are compared with. */
function createDigester(structure: Structure, revision: number, budget: MemoryBudget) {
  const slots = Math.max(1, structure.leaves.length);
  budget.reserve(slots * DIGEST_SLOT_BYTES); // less than the page index that has just been freed
  const visitor = createDigestVisitor(slots, revision);
  return {
    visitor,
    finish: (): StreamedDigest => toStreamedDigest(structure, revision, visitor.getDigest()),
  };
}

/** The result if a page of the database is too large to be read. */
const TOO_LARGE: ComputedHash = { kind: 'not-computed', why: 'too-large' };

function toManifestHash(computed: ComputedHash | undefined): Manifest['hashKV'] {
  if (computed?.kind !== 'computed') return undefined;
  const { hash, revision, compactRevision } = computed;
  return { hash, revision, compactRevision };
}
