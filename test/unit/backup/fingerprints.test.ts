import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { toManifestDigests, toWrittenDigests } from '../../../src/backup/fingerprints.ts';
import { verifyStored } from '../../../src/backup/verify.ts';
import { readBackup } from '../../../src/backup/read.ts';
import { writeSnapshot } from '../../../src/backup/write.ts';
import { flipBit, sampleOffsets, fakeSnapshot, toStream } from '../../support/util/chunks.ts';
import { isBackupFailure, neverAbort } from '../../support/stores/file-store.ts';
import { createPreparedStore } from '../../support/stores/scratch-store.ts';
import { deriveNameFields, buildManifest } from '../../support/backups/sample-manifest.ts';
import { type Format, NONE, ZSTD } from './formats.ts';

/** Stores a snapshot as a run does. */
async function stored(encoding: Format, name: string) {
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
      const { place, manifest, read } = await stored(encoding, name);
      await using _ = place;
      assert.ok(toWrittenDigests(manifest));
      await read();
      await read({ fingerprints: undefined });
    });

    test(`the fingerprints of a ${form} backup detect a flipped bit anywhere in its file`, async () => {
      const { place, path, read } = await stored(encoding, name);
      await using _ = place;
      const file = await readFile(path);
      for (const at of sampleOffsets(file.length)) {
        await writeFile(path, flipBit(file, at * 8 + (at % 8)));
        await assert.rejects(read(), isBackupFailure(/./), `byte ${at}`);
      }
    });

    test(`a ${form} backup differs from its manifest if a hash or a fingerprint there is damaged`, async () => {
      const { place, manifest, read } = await stored(encoding, name);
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
        await assert.rejects(
          read(change),
          isBackupFailure(/differs from its manifest/),
          JSON.stringify(change),
        );
      // Then the hashes decide.
      await read({ fingerprints: { ...fingerprints, key: otherKey } });
      await read({ fingerprints: { ...fingerprints, hashes: '0'.repeat(32) } });
    });
  });
}
