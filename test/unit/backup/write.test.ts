import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { WrongSnapshot } from '../../../src/backup/verify.ts';
import { checkAnnouncedSize, writeSnapshot } from '../../../src/backup/write.ts';
import { splitRandomly, fakeSnapshot, toStream } from '../../support/util/chunks.ts';
import { collect, isBackupFailure, NAME, neverAbort } from '../../support/stores/file-store.ts';
import { createPreparedStore } from '../../support/stores/scratch-store.ts';
import { NONE } from './formats.ts';
import { MIB } from '../../support/util/units.ts';

describe('checkAnnouncedSize', () => {
  const GIB = 1024 * MIB;
  const rows: [announced: number, dbSize: number, judgement: ReturnType<typeof checkAnnouncedSize>][] = [
    [20_480, 20_480, 'fits'],
    [20_480 + GIB, 20_480, 'fits'],
    [17 * GIB, 8 * GIB, 'fits'],
    [2 * GIB, 20_480, 'too-large'],
    [18 * GIB, 8 * GIB, 'too-large'],
    [Number.MAX_SAFE_INTEGER, 8 * GIB, 'too-large'],
    [20_479, 20_480, 'too-small'],
    [512, 8 * GIB, 'too-small'],
    [0, 0, 'too-small'],
    [-1, -1, 'too-small'],
  ];
  for (const [announced, dbSize, judgement] of rows) {
    test(`${announced} announced bytes for a database of ${dbSize}: ${judgement}`, () => {
      assert.equal(checkAnnouncedSize(announced, dbSize), judgement);
    });
  }
});

/** Writes a snapshot with this announced size, and reports how many bytes reached the store. */
async function write(announcedBytes: number, bytes: Buffer) {
  await using place = await createPreparedStore();
  const pending = await place.store.create(NAME);
  const writing = { announcedBytes, signal: neverAbort(), onChunk: () => undefined };
  const error: unknown = await writeSnapshot(toStream(...splitRandomly(bytes, 9_000)), NONE, pending, writing)
    .then(() => undefined)
    .catch((thrown: unknown) => thrown);
  await pending.flush();
  const stored = await collect(pending.read());
  await pending.discard();
  return { error, stored };
}

describe('writeSnapshot and the announced size', () => {
  const snapshot = fakeSnapshot(4000);
  const size = snapshot.length - 32;

  test('writeSnapshot stores a snapshot of the announced size', async () => {
    const { error, stored } = await write(size, snapshot);
    assert.equal(error, undefined);
    assert.ok(stored.equals(snapshot));
  });

  test('writeSnapshot refuses a snapshot that is shorter than announced', async () => {
    const { error } = await write(size + 512, snapshot);
    assert.ok(error instanceof WrongSnapshot);
    isBackupFailure(/the snapshot ends after 2048000 of the 2048512 bytes that the member announced/)(error);
  });

  test('writeSnapshot refuses a longer snapshot immediately, and stores no extra byte', async () => {
    const { error, stored } = await write(MIB, snapshot);
    assert.ok(error instanceof WrongSnapshot);
    isBackupFailure(/the snapshot is longer than the 1048576 bytes that the member announced/)(error);
    assert.ok(stored.length <= MIB + 32 && stored.length > MIB - 10_000, `${stored.length} bytes`);
  });
});
