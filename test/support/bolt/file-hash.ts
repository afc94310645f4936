import assert from 'node:assert/strict';
import {
  type ComputedHash,
  type HashOptions,
  createHashKVReader,
  type KeySpaceHash,
} from '../../../src/bolt/hash.ts';
import { createMemoryBudget, createKeyIds, withKeyIds } from '../../../src/bolt/keys.ts';
import { createLeafReader } from '../../../src/bolt/leaves.ts';
import { createStructureReader } from '../../../src/bolt/structure.ts';
import type { WalkedDatabase } from './walk.ts';
import { MIB } from '../util/units.ts';

type HashPoint = Omit<KeySpaceHash, 'hash'>;

function startHashing(structure: HashOptions['structure'], at: HashPoint) {
  const budget = createMemoryBudget(64 * MIB);
  const keyIds = createKeyIds(budget, structure.keys);
  const reader = createHashKVReader({ ...at, structure, keyIds, budget });
  return { reader, visitor: withKeyIds(keyIds, [reader]) };
}

/** Computes HashKV with src/bolt. `ranks` gives the order in which the leaves are visited. */
export function computeHashKv(
  database: WalkedDatabase,
  at: HashPoint,
  ranks?: readonly number[],
): ComputedHash {
  const structure = { leaves: new Uint32Array(database.leaves.length), keys: database.entries };
  const { reader, visitor } = startHashing(structure, at);
  database.visit(visitor, ranks);
  return reader.getHash();
}

/** Computes HashKV as a run does: the file is streamed twice, in chunks of the given size. */
export function streamHashKv(file: Buffer, at: HashPoint, chunkBytes: number): ComputedHash {
  const chunks = Array.from({ length: Math.ceil(file.length / chunkBytes) }, (_, index) =>
    file.subarray(index * chunkBytes, (index + 1) * chunkBytes),
  );
  const reading = createStructureReader();
  for (const chunk of chunks) reading.take(chunk);
  const check = reading.check();
  assert.ok(check.kind === 'intact');
  const { structure } = check;
  const { reader, visitor } = startHashing(structure, at);
  const leaves = createLeafReader(structure, visitor);
  for (const chunk of chunks) leaves.take(Buffer.from(chunk));
  assert.equal(leaves.end(), 'all');
  return reader.getHash();
}
