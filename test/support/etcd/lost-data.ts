import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { openDatabase } from '../../../src/bolt/database.ts';
import { BRANCH, BRANCH_FIELDS, HEADER } from '../bolt/tree.ts';
import type { Member } from './member.ts';

// Members that have lost data, and on which etcd still starts.

export const locateDatabase = ({ dataDir }: Member): string => join(dataDir, 'member/snap/db');

async function readIndex(path: string): Promise<Buffer> {
  await using database = await openDatabase(path);
  return (await database.readBucket('meta')).get('consistent_index') ?? assert.fail();
}

/** Makes a member lose what happens during `write`, although it has applied those entries. It restarts twice. */
export async function loseWrites(member: Member, write: () => Promise<unknown>): Promise<void> {
  const path = locateDatabase(member);
  await member.stop();
  const [file, before] = [await readFile(path), await readIndex(path)];
  await member.start();
  await write();
  await member.waitHealthy(); // it has applied them
  await member.stop();
  const [record, after] = [Buffer.concat([Buffer.from('consistent_index'), before]), await readIndex(path)];
  for (let at = file.indexOf(record); at >= 0; at = file.indexOf(record, at + 1))
    after.copy(file, at + record.length - after.length);
  await writeFile(path, file);
  await member.start();
}

const ELEMENT_BYTES = 16;

/** Removes children from the root page of the keys, in the file of a stopped member. */
export async function dropKeyPages(
  path: string,
  keep: (position: number, count: number) => boolean,
): Promise<void> {
  await using database = await openDatabase(path);
  const root = database.locateBucket('key') ?? assert.fail();
  const file = await readFile(path);
  assert.equal(file.readUInt16LE(root + HEADER.flags), BRANCH);
  const locate = (position: number) => root + ELEMENT_BYTES * (1 + position);
  const children = Array.from({ length: file.readUInt16LE(root + HEADER.count) }, (_, position) => {
    const at = locate(position);
    const keyAt = at + file.readUInt32LE(at + BRANCH_FIELDS.position);
    return {
      key: Buffer.from(file.subarray(keyAt, keyAt + file.readUInt32LE(at + BRANCH_FIELDS.keyLength))),
      page: file.readBigUInt64LE(at + BRANCH_FIELDS.child),
    };
  }).filter((_, position, { length }) => keep(position, length));

  file.writeUInt16LE(children.length, root + HEADER.count);
  let keyAt = locate(children.length);
  for (const [position, { key, page }] of children.entries()) {
    const at = locate(position);
    file.writeUInt32LE(keyAt - at, at + BRANCH_FIELDS.position);
    file.writeUInt32LE(key.length, at + BRANCH_FIELDS.keyLength);
    file.writeBigUInt64LE(page, at + BRANCH_FIELDS.child);
    keyAt += key.copy(file, keyAt);
  }
  await writeFile(path, file);
}
