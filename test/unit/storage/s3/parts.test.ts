import assert from 'node:assert/strict';
import { test } from 'node:test';
import { choosePartSize } from '../../../../src/storage/object-store/parts.ts';
import { S3_PART_LIMITS } from '../../../../src/storage/s3/client.ts';
import { isStoreError } from '../../../support/stores/file-store.ts';
import { MIB } from '../../../support/util/units.ts';

const [GIB, TIB] = [2 ** 30, 2 ** 40];
const URL = 's3://backups/etcd/prod/x';

test('S3 parts are as large as the snapshot needs, a multiple of 1 MiB, and at least 5 MiB', () => {
  const EXPECTED: [snapshot: number, part: number, buffers: number][] = [
    [0, 5, 4],
    [8 * GIB, 5, 4],
    [48 * GIB, 5, 4],
    [48.8 * GIB, 6, 4],
    [100 * GIB, 11, 4],
    [300 * GIB, 32, 3],
    [450 * GIB, 47, 2],
    [900 * GIB, 94, 1],
  ];
  for (const [bytes, part, buffers] of EXPECTED)
    assert.deepEqual(
      choosePartSize(S3_PART_LIMITS, URL, bytes),
      { partBytes: part * MIB, buffers },
      `${bytes}`,
    );
});

test('10,000 parts hold the snapshot and what zstd and age add to it, and their buffers fit into the pod', () => {
  for (let bytes = GIB; bytes <= 900 * GIB; bytes *= 1.37) {
    const { partBytes, buffers } = choosePartSize(S3_PART_LIMITS, URL, bytes);
    assert.ok(partBytes * S3_PART_LIMITS.maxParts >= bytes * 1.005, `${bytes}`);
    assert.ok(partBytes * buffers <= 96 * MIB, `${bytes}`);
  }
});

test('a snapshot that does not fit into an S3 upload is refused', () => {
  for (const [bytes, size] of [
    [TIB, '1.0 TiB'],
    [5 * TIB + 1, '5.0 TiB'],
  ] as const)
    assert.throws(
      () => choosePartSize(S3_PART_LIMITS, URL, bytes),
      isStoreError(
        'too-large',
        new RegExp(`^could not write s3://.*/x: the snapshot has ${size}, and .* 928.2 GiB\\. Use`),
      ),
    );
});
