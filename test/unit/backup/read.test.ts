import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { constants, zstdCompressSync } from 'node:zlib';
import type { Manifest } from '../../../src/backup/manifest.ts';
import { readBackup } from '../../../src/backup/read.ts';
import { toManifestDigests, toWrittenDigests, verifyStored } from '../../../src/backup/verify.ts';
import { writeSnapshot } from '../../../src/backup/write.ts';
import { Failure } from '../../../src/errors.ts';
import type { Store } from '../../../src/storage/store.ts';
import { type Chunks, type BorrowedChunk, toBorrowedChunk } from '../../../src/util/streams.ts';
import { deriveNameFields, buildManifest } from '../../support/backups/sample-manifest.ts';
import { neverAbort, overrideMethods } from '../../support/stores/file-store.ts';
import { createPreparedStore } from '../../support/stores/scratch-store.ts';
import { createEmptyStore } from '../../support/stores/small-store.ts';
import { flipBit, fakeSnapshot, toStream } from '../../support/util/chunks.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { MIB } from '../../support/util/units.ts';
import { type Format, NONE, ZSTD, backupFailure, sampleSparsely } from './formats.ts';

/** Stores a snapshot as a run does. */
async function storeBackup(encoding: Format, name: string) {
  const place = await createPreparedStore();
  const pending = await place.store.create(name);
  const snapshot = fakeSnapshot(3);
  const written = await writeSnapshot(toStream(snapshot), encoding, pending, {
    announcedBytes: snapshot.length - 32,
    signal: neverAbort(),
    onChunk: () => undefined,
  });
  await pending.flush();
  const proved = await verifyStored(pending, { ...encoding, ...written }, neverAbort());
  await pending.publish();
  const manifest = buildManifest({ ...deriveNameFields(name), ...toManifestDigests(written, proved.stored) });
  const read = (changes = {}) =>
    readBackup({
      store: place.store,
      manifest: { ...manifest, ...changes },
      identities: [],
      signal: neverAbort(),
      onRead: () => undefined,
      checkStructure: false,
    });
  return { place, path: join(place.folder, name), manifest, read };
}

for (const [form, encoding, name] of [
  ['plain', NONE, '20260305T021500Z-4711.db'],
  ['compressed', ZSTD, '20260305T021500Z-4711.db.zst'],
] as const) {
  describe(`a ${form} backup with fingerprints`, () => {
    test(`a ${form} backup is verified with its fingerprints, and also with only its hashes`, async () => {
      const { place, manifest, read } = await storeBackup(encoding, name);
      await using _ = place;
      assert.ok(toWrittenDigests(manifest));
      await read();
      await read({ fingerprints: undefined });
    });

    test(`the fingerprints of a ${form} backup detect a flipped bit anywhere in its file`, async () => {
      const { place, path, read } = await storeBackup(encoding, name);
      await using _ = place;
      const file = await readFile(path);
      for (const at of sampleSparsely(file.length)) {
        await writeFile(path, flipBit(file, at * 8 + (at % 8)));
        await assert.rejects(read(), backupFailure('backup-damaged'), `byte ${at}`);
      }
    });

    test(`a ${form} backup differs from its manifest if a hash or a fingerprint there is damaged`, async () => {
      const { place, manifest, read } = await storeBackup(encoding, name);
      await using _ = place;
      const { raw, fingerprints } = manifest;
      assert.ok(fingerprints);
      const [zeros, otherKey] = ['0'.repeat(64), 'f'.repeat(64)];
      for (const change of [
        { raw: { ...raw, sha256: zeros } },
        { stored: { ...manifest.stored, sha256: zeros } },
        { fingerprints: { ...fingerprints, snapshot: '0'.repeat(32) } },
        { fingerprints: { ...fingerprints, crc32: fingerprints.crc32 ^ 1 } },
      ])
        await assert.rejects(read(change), backupFailure('backup-damaged'), JSON.stringify(change));
      // Then the hashes decide.
      await read({ fingerprints: { ...fingerprints, key: otherKey } });
      await read({ fingerprints: { ...fingerprints, hashes: '0'.repeat(32) } });
    });
  });
}

const RAW = 64 * 512;
const IDENTITY = 'AGE-SECRET-KEY-1QQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQ';

/** Reads `stored` as a backup that must be refused as damaged. @returns the size of the output, and the error message */
async function readRefused(
  stored: () => Chunks,
  changes: Partial<Manifest>,
): Promise<{ written: number; message: string }> {
  await using place = await createEmptyStore();
  const store: Store = overrideMethods(place.store, { read: stored });
  let written = 0;
  const sink = async (chunks: Chunks): Promise<void> => {
    for await (const chunk of chunks) written += chunk.length;
  };
  const manifest = buildManifest({ raw: { size: RAW, sha256: 'a'.repeat(64) }, ...changes });
  const given = { store, manifest, identities: [IDENTITY], signal: neverAbort(), sink };
  try {
    await readBackup({ ...given, checkStructure: true, onRead: () => undefined });
  } catch (error) {
    assert.ok(error instanceof Failure);
    assert.equal(error.errorCode, 'backup-damaged', error.message);
    return { written, message: error.message };
  }
  return assert.fail('it was taken for a backup');
}

describe('a decompression bomb', () => {
  test('a decompression bomb yields no more bytes than its manifest states', async () => {
    const bomb = zstdCompressSync(Buffer.alloc(64 * MIB));
    assert.ok(bomb.length < 20_000, `${bomb.length}`);
    const { written, message } = await readRefused(() => toStream(bomb), {
      stored: { size: bomb.length, sha256: 'b'.repeat(64) },
    });
    assert.ok(written <= RAW + 32, `${written} bytes were written`);
    assertMentions(message, RAW + 32);
  });

  test('a decompression bomb in many zstd frames yields no more bytes than its manifest states', async () => {
    const frame = zstdCompressSync(Buffer.alloc(1000));
    const bomb = Buffer.concat(Array.from({ length: 1000 }, () => frame));
    const { written } = await readRefused(() => toStream(bomb), {
      stored: { size: bomb.length, sha256: 'b'.repeat(64) },
    });
    assert.ok(written <= RAW + 32, `${written} bytes were written`);
  });

  test('a zstd file cannot request a window above 8 MiB', async () => {
    const params = { [constants.ZSTD_c_windowLog]: 27 };
    const snapshot = fakeSnapshot(20_000);
    const wide = zstdCompressSync(snapshot, { params });
    const { written } = await readRefused(() => toStream(wide), {
      stored: { size: wide.length, sha256: 'b'.repeat(64) },
      raw: { size: snapshot.length - 32, sha256: 'a'.repeat(64) },
    });
    assert.equal(written, 0);
  });
});

describe('an endless file', () => {
  const stored = { size: 4 * MIB, sha256: 'b'.repeat(64) };
  const FORMS: [what: string, chunk: Buffer, changes: Partial<Manifest>][] = [
    [
      'that is plain',
      Buffer.alloc(MIB),
      { compression: 'none', raw: { size: 4 * MIB - 32, sha256: 'a'.repeat(64) } },
    ],
    // A frame that decoders skip, of 1 MiB with its head.
    ['of frames with nothing in them', buildSkippableFrame(MIB), {}],
    [
      'with the head of an age file and no end of it',
      buildAgeHeader(MIB),
      { encryption: { recipients: ['age1x'] } },
    ],
  ];
  for (const [what, chunk, changes] of FORMS) {
    test(`an endless file is read only up to the size in its manifest: ${what}`, {
      timeout: 60_000,
    }, async () => {
      let given = 0;
      async function* endless(): AsyncGenerator<BorrowedChunk, void> {
        for (;;) {
          given += 1;
          yield toBorrowedChunk(chunk);
        }
      }
      await readRefused(endless, { stored, ...changes });
      assert.ok(given <= 8, `${given} MiB were read`);
    });
  }
});

function buildSkippableFrame(bytes: number): Buffer {
  const frame = Buffer.alloc(bytes);
  frame.writeUInt32LE(0x184d2a50, 0);
  frame.writeUInt32LE(bytes - 8, 4);
  return frame;
}

function buildAgeHeader(bytes: number): Buffer {
  const stanza =
    '-> X25519 TEiF0ypqr+bpvcqXNyCVJpL7OuwPdVwPL7KQEbFDOCc\nEmECAEcKN+n/Vs9SbWiV+Hu0r+E8R77DdWYyd83nw7U\n';
  return Buffer.from(`age-encryption.org/v1\n${stanza.repeat(Math.ceil(bytes / stanza.length))}`);
}
