import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { openDatabase } from '../../../src/bolt/database.ts';
import { BRANCH, BRANCH_FIELDS, HEADER } from '../bolt/tree.ts';
import type { Member } from './member.ts';

// Members whose data differs, and on which etcd still starts.

export const locateDatabase = ({ dataDir }: Pick<Member, 'dataDir'>): string =>
  join(dataDir, 'member/snap/db');

async function readIndex(path: string): Promise<Buffer> {
  await using database = await openDatabase(path);
  return (await database.readBucket('meta')).get('consistent_index') ?? assert.fail();
}

/** A member, or a node that runs one. */
interface Restartable extends Pick<Member, 'dataDir'> {
  stop(): Promise<unknown>;
  start(): Promise<unknown>;
  waitHealthy(): Promise<unknown>;
}

type Write = () => Promise<unknown>;

/** Makes a member lose what happens during `write`, although it has applied those entries. It restarts twice. */
export const loseWrites = (member: Restartable, write: Write) => mixStates(member, write, 0);

/** Makes a member apply the entries of `write` twice, so that its revision is ahead. It restarts twice. */
export const applyTwice = (member: Restartable, write: Write) => mixStates(member, write, 1);

/** Combines the data from before (0) or after (1) `write` with the other state's index. */
async function mixStates(member: Restartable, write: Write, data: 0 | 1): Promise<void> {
  const path = locateDatabase(member);
  async function stopAndRead() {
    await member.stop();
    return { file: await readFile(path), index: await readIndex(path) };
  }
  const before = await stopAndRead();
  await member.start();
  await write();
  await member.waitHealthy(); // it has applied them
  const after = await stopAndRead();
  const [{ file, index }, other] = data === 0 ? [before, after] : [after, before];
  const record = Buffer.concat([Buffer.from('consistent_index'), index]);
  for (let at = file.indexOf(record); at >= 0; at = file.indexOf(record, at + 1))
    other.index.copy(file, at + record.length - index.length);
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
