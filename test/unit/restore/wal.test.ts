import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { encodeMessage } from '../../../src/etcd/grpc/message.ts';
import { RECORD } from '../../../src/etcd/wal-frame.ts';
import { writeSegment } from '../../../src/restore/data/wal-segment.ts';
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

// `e2:3` is the entry of term 2 at index 3, and `s2:3` is a snapshot there. `starts` are the indexes from which a replay can start.
for (const [title, log, starts, lastIndex] of [
  ["the member's own snapshot", 'e2:1 e2:2 e3:3 s2:2 e3:4', [0, 2], 4],
  ['its own snapshot of overwritten entries', 'e2:1 e2:2 e2:3 e3:2 s3:2', [0, 2], 2],
  ['a snapshot after a gap', 'e2:1 s2:3 e2:4', [3], 4],
  ['a last snapshot from the same leader', 'e2:1 s2:3', [0, 3], 1],
  ['a last snapshot from a later leader', 'e2:1 s3:3', [3], 1],
  ['a snapshot within uncommitted entries', 'e2:1 e2:2 e2:3 e2:4 s3:2 e3:3', [2], 3],
  ['a snapshot at the last uncommitted entry', 'e2:1 e2:2 s3:2 e3:3', [2], 3],
  ['uncommitted entries that nothing has overwritten yet', 'e2:1 e2:2 e2:3 e2:4 s3:2', [2], 2],
  ['a snapshot whose entries were sent after a crash', 'e2:1 e2:2 s3:2 e3:1 e3:2 e3:3', [0, 2], 3],
] as const)
  test(`a WAL with ${title} is replayed only where Raft has kept it`, async () => {
    await using directory = await scratchFolder('wal');
    const records = `s0:0 ${log}`.split(' ').map((word) => {
      const [term = 0, index = 0] = word.slice(1).split(':').map(Number);
      return word.startsWith('s')
        ? { type: RECORD.snapshot, data: encodeMessage({ 1: index, 2: term }) }
        : { type: RECORD.entry, data: encodeMessage({ 2: term, 3: index, 4: 'request' }) };
    });
    const metadata = { type: RECORD.metadata, data: encodeMessage({ 1: 1, 2: 2 }) };
    await writeSegment(directory.path, `${'0'.repeat(16)}-${'0'.repeat(16)}.wal`, [metadata, ...records]);
    const wal = await readWal(directory.path, lastIndex);
    assert.deepEqual(
      [wal.snapshots.map(({ index }) => index), wal.lastIndex, wal.pendingEntries],
      [starts, lastIndex, 0],
    );
  });
