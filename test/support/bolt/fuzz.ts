import { isDeepStrictEqual } from 'node:util';
import { NotADatabase } from '../../../src/bolt/file/layout.ts';
import { createLeafReader } from '../../../src/bolt/leaves.ts';
import { type Structure, type StructureCheck, createStructureReader } from '../../../src/bolt/structure.ts';
import type { ReferenceChecker, Verdict } from './maker.ts';
import { mutateTree } from './mutations.ts';
import { type Tree, parseTree } from './tree.ts';
import { type Random, createRandom } from '../util/random.ts';

/** The result of the reader, or its early rejection of a file that is not a database. */
export type ReadResult = StructureCheck | { kind: 'no-database' };

/** Runs the reader on the file, in chunks of at most the given sizes. Rethrows every error except NotADatabase. */
export function readInChunks(file: Buffer, chunkSize: (left: number) => number): ReadResult {
  const reader = createStructureReader();
  try {
    for (let at = 0; at < file.length;) {
      const length = Math.max(1, chunkSize(file.length - at));
      reader.take(file.subarray(at, at + length));
      at += length;
    }
  } catch (error) {
    if (error instanceof NotADatabase) return { kind: 'no-database' };
    throw error;
  }
  return reader.check();
}

export const readAtOnce = (file: Buffer): ReadResult => readInChunks(file, (left) => left);

/** Counts the entries in a second pass. Returns undefined if the reader reports that some were missing. */
export function countEntries(structure: Structure, file: Buffer): number | undefined {
  let entries = 0;
  const reader = createLeafReader(structure, { entry: () => void (entries += 1) });
  reader.take(file);
  return reader.end() === 'all' ? entries : undefined;
}

export interface FuzzResult {
  tried: number;
  /** Counts by result of the reader: a damage code, or the kind of result. */
  outcomes: Record<string, number>;
  /** The violations that were found, each with the seed of its mutation. */
  failures: Failure[];
}

export interface Failure {
  seed: number;
  base: string;
  done: string[];
  why: string;
  file: Buffer;
}

export interface FuzzOptions {
  bases: ReadonlyMap<string, Buffer>;
  judge: ReferenceChecker;
  seed: number;
  count: number;
  /** Stops after this many failures, because one is enough to investigate. */
  maxFailures?: number;
  onAccepted?: (file: Buffer, verdict: Verdict) => void;
  onProgress?: (tried: number) => void;
}

interface Base {
  name: string;
  tree: Tree;
  structure: Structure;
}

/**
 * Mutates valid databases at random. The reader must never throw, must give the same result for any chunking, and must
 * accept nothing that bbolt or etcd refuses. A second pass must tolerate other bytes than the first one read.
 */
export async function fuzz(options: FuzzOptions): Promise<FuzzResult> {
  const { seed, count, maxFailures = 10, onProgress } = options;
  const bases = [...options.bases].map(([name, file]): Base => {
    const result = readAtOnce(file);
    if (result.kind !== 'intact') throw new Error(`${name} is reported as ${JSON.stringify(result)}`);
    return { name, tree: parseTree(file), structure: result.structure };
  });
  const fuzzed: FuzzResult = { tried: 0, outcomes: {}, failures: [] };
  for (let index = 0; index < count && fuzzed.failures.length < maxFailures; index += 1) {
    const random = createRandom(seed + index);
    const base = random.pick(bases);
    const { file, done } = mutateTree(random, base.tree);
    const fail = (why: string) =>
      fuzzed.failures.push({ seed: seed + index, base: base.name, done, why, file: Buffer.from(file) });
    try {
      const { word, why } = await checkMutation(random, base, file, options);
      fuzzed.outcomes[word] = (fuzzed.outcomes[word] ?? 0) + 1;
      if (why !== undefined) fail(why);
    } catch (error) {
      fail(error instanceof Error ? (error.stack ?? error.message) : String(error));
    }
    fuzzed.tried += 1;
    if (fuzzed.tried % 10_000 === 0) onProgress?.(fuzzed.tried);
  }
  return fuzzed;
}

async function checkMutation(
  random: Random,
  { structure }: Base,
  file: Buffer,
  { judge, onAccepted }: FuzzOptions,
): Promise<{ word: string; why?: string }> {
  const result = readAtOnce(file);
  const word = result.kind === 'damaged' ? result.damage.code : result.kind;
  const largest = random.pick([1, 7, 100, 1000, 40_000]);
  if (random.below(largest === 1 ? 50 : 4) === 0) {
    const again = readInChunks(file, () => random.below(largest) + 1);
    if (!isDeepStrictEqual(result, again))
      return { word, why: `in chunks of ${largest}: ${JSON.stringify([result, again])}` };
  }
  countEntries(structure, file);
  if (result.kind !== 'intact') return { word };
  const verdict = await judge.judge(file);
  const why = findDifference(result.structure, verdict, countEntries(result.structure, file));
  if (why === undefined) onAccepted?.(file, verdict);
  return { word, ...(why !== undefined && { why }) };
}

function findDifference(
  structure: Structure,
  verdict: Verdict,
  entries: number | undefined,
): string | undefined {
  const { scheduled, finished, keys } = verdict;
  if (verdict.structure.length > 0) return `accepted, and refused by bbolt: ${verdict.structure.join('; ')}`;
  const unread = verdict.values.filter((value) => /^(KeyValue|lease|alarm) /.test(value));
  if (unread.length > 0) return `accepted, and etcd dies: ${unread.join('; ')}`;
  const seen = {
    entries,
    keys: structure.keys,
    revision: structure.revision,
    compactRevision: structure.compactRevision,
    compactingTo: structure.compactingTo,
    consistentIndex: structure.consistentIndex,
  };
  const wanted = {
    entries: keys.key ?? 0,
    keys: Object.values(keys).reduce((sum, some) => sum + some, 0),
    revision: Math.max(1, verdict.revision, scheduled, finished),
    compactRevision: finished,
    compactingTo: scheduled > finished ? scheduled : undefined,
    consistentIndex: verdict.consistentIndex,
  };
  return isDeepStrictEqual(seen, wanted)
    ? undefined
    : `seen ${JSON.stringify(seen)}, is ${JSON.stringify(wanted)}`;
}
