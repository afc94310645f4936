import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { copyWalForReplay, createEmptyWal, readWal } from '../../../src/restore/data/wal.ts';
import { REPLAY_CLUSTER_ID } from '../../../src/restore/plan/members.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

/** test/etcd/restore shows that etcd accepts these records. */

const LAST_RECORD_BYTES = 32;
const IDENTITY = { clusterId: 'cdf818194e3a8c32', memberId: 'ffffffffffffffff' };

/** A WAL with the entries 1 and 2. `change` gets its bytes. */
async function readChanged(change: (bytes: Buffer) => Buffer) {
  await using directory = await scratchFolder('wal');
  const { path } = directory;
  const empty = join(path, 'empty');
  await createEmptyWal(empty, IDENTITY);
  await copyWalForReplay(empty, path, await readWal(empty), ['a', 'b'], { index: 0, term: 0 });
  const { lastSegment } = await readWal(path);
  await writeFile(lastSegment, change(await readFile(lastSegment)));
  return await readWal(path, 1);
}

test('a WAL yields its IDs, and the entries after the applied index', async () => {
  const wal = await readChanged((bytes) => Buffer.concat([bytes, Buffer.alloc(4096)]));
  assert.partialDeepStrictEqual(wal, {
    ...IDENTITY,
    clusterId: REPLAY_CLUSTER_ID,
    lastIndex: 2,
    pendingEntries: 1,
    changedMembers: ['b'],
  });
});

test('a last record that was not completely written ends the WAL', async () => {
  assert.equal((await readChanged((bytes) => bytes.subarray(0, -3))).lastIndex, 2);
  assert.equal((await readChanged((bytes) => bytes.fill(0, bytes.length - LAST_RECORD_BYTES))).lastIndex, 2);
});

test('a changed byte in a record is damage, not the end of the WAL', async () => {
  await assert.rejects(
    readChanged((bytes) => bytes.fill(1, 40, 41)),
    /0{16}-0{16}\.wal/,
  );
});
