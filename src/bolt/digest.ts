import { combineCrcs, computeCrc } from './hash.ts';
import type { Entry } from './leaves.ts';
import { createScanner, type NotScanned } from './scan.ts';
import type { Structure } from './structure.ts';

// The digest of a database is the CRC-32C of all its records up to a revision, in their order. Members with the same data and the
// same finished compaction have the same digest, however their pages are laid out. Unlike HashKV, it needs only one pass.

/** Computes the CRC of each leaf. @param slots one more than the highest number that a leaf gets */
export function createDigestVisitor(slots: number, revision: number) {
  const crcs = new Uint32Array(slots);
  const lengths = new Uint32Array(slots);
  let [slot, left, from, to] = [0, 0, 0, 0];
  return {
    leaf(number: number, entries: number): void {
      [slot, left, from, to] = [number, entries, 0, 0];
    },
    /** The records of a leaf are adjacent and sorted, so those up to the revision are one range. */
    entry({ main, bytes, recordAt, recordEnd }: Entry): void {
      if (main <= revision) {
        from ||= recordAt;
        to = recordEnd;
      }
      left -= 1;
      if (left > 0) return;
      crcs[slot] = computeCrc(bytes.subarray(from, to));
      lengths[slot] = to - from;
    },
    /** @param leaves the numbers of the leaves in use, in the order of their revisions. By default, all */
    getDigest(leaves: Iterable<number> = crcs.keys()): number {
      let digest = 0;
      for (const leaf of leaves) digest = combineCrcs(digest, crcs[leaf] ?? 0, lengths[leaf] ?? 0);
      return digest;
    },
  };
}

/** The memory of `createDigestVisitor` per slot. */
export const DIGEST_SLOT_BYTES = 8;

/** `unknown`: the file is too large, is being compacted, or ends before the revision. */
export type StreamedDigest = { kind: 'computed'; hash: number; compactRevision: number } | NotScanned;

export function toStreamedDigest(
  { revision: newest, compactRevision, compactingTo }: Structure,
  revision: number,
  hash: number,
): StreamedDigest {
  const isKnown = newest >= revision && compactingTo === undefined;
  return isKnown ? { kind: 'computed', hash, compactRevision } : { kind: 'unknown' };
}

/** Computes the digest of a streamed database. */
export function createDigestReader(revision: number) {
  const scanner = createScanner(({ pages }) => createDigestVisitor(pages, revision));
  return {
    take: scanner.take,
    end(): StreamedDigest {
      const scan = scanner.end();
      if (scan.kind !== 'scanned') return scan;
      const { structure, visitor } = scan;
      if (structure.inlineLeaf !== undefined) return { kind: 'unknown' };
      return toStreamedDigest(structure, revision, visitor.getDigest(structure.leaves));
    },
  };
}
