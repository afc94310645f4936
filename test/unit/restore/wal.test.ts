import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { commitAlone, createEmptyWal, readWal } from '../../../src/restore/data/wal.ts';
import { scratchFolder } from '../../support/scratch-folder.ts';

/** test/etcd/restore shows that etcd accepts these records. */

const IDENTITY = { clusterId: 'cdf818194e3a8c32', memberId: 'ffffffffffffffff' };

/** A WAL with the entries 1 and 2. `change` gets its bytes, and the offset of the last record. */
async function readChanged(change: (bytes: Buffer, last: number) => Buffer) {
  await using directory = await scratchFolder('wal');
  const { path } = directory;
  await createEmptyWal(path, IDENTITY);
  await commitAlone(path, await readWal(path), ['a', 'b']);
  const wal = await readWal(path);
  await commitAlone(path, wal, []);
  const file = join(path, 'wal', wal.end.segment);
  await writeFile(file, change(await readFile(file), wal.end.offset));
  return await readWal(path, 1);
}

test('a WAL yields its IDs, and the entries after the applied index', async () => {
  const wal = await readChanged((bytes) => Buffer.concat([bytes, Buffer.alloc(4096)]));
  assert.partialDeepStrictEqual(wal, { ...IDENTITY, lastIndex: 2, pendingEntries: 1, changedMembers: ['b'] });
});

test('a last record that was not completely written ends the WAL', async () => {
  assert.equal((await readChanged((bytes) => bytes.subarray(0, -3))).lastIndex, 2);
  assert.equal((await readChanged((bytes, last) => bytes.fill(0, last + 8))).lastIndex, 2);
});

test('a changed byte in a record is damage, not the end of the WAL', async () => {
  await assert.rejects(
    readChanged((bytes) => bytes.fill(1, 48, 49)),
    /damaged at byte/,
  );
});
