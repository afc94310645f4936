import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { createMetaReader, NotADatabase } from '../../../../src/bolt/file/layout.ts';
import { createLeafReader } from '../../../../src/bolt/leaves.ts';
import { SEED } from '../../../runner/seed.ts';
import { type BoltOptions, buildBoltFile, META } from '../../../support/bolt/file.ts';
import { writeLeaf } from '../../../support/bolt/hostile-file.ts';
import { createRandom } from '../../../support/util/random.ts';

/** What the file says of its own length, read in these parts. */
function readSize(...parts: Buffer[]): number | undefined {
  const head = createMetaReader();
  for (const part of parts) head.take(part);
  return head.getDatabaseBytes();
}

/** Asserts that the file is not a database, and returns the reason. */
function getRefusal(file: Buffer): string {
  try {
    readSize(file);
  } catch (error) {
    if (error instanceof NotADatabase) return error.message;
    throw error;
  }
  return assert.fail('the file was accepted');
}

/** Both metas changed. */
const both = (change: (meta: Buffer) => void): BoltOptions => ({ pages: 3, change });

describe('the meta pages of a database', () => {
  for (const pageBytes of [512, 1024, 4096, 16_384, 65_536]) {
    for (const bigEndian of [false, true]) {
      test(`the meta pages give the size with pages of ${pageBytes} bytes, written by a ${bigEndian ? 'big' : 'little'} endian machine`, () => {
        const file = buildBoltFile({ pages: 3, pageBytes, bigEndian });
        assert.equal(readSize(file), file.length);
      });
    }
  }

  test('the size is known as soon as both meta pages have arrived, in chunks of any size', () => {
    const random = createRandom(SEED);
    const file = buildBoltFile({ pages: 5, pageBytes: 4096 });
    const end = 4096 + META.checksum + 8;
    const head = createMetaReader();
    for (let at = 0; at < end;) {
      assert.equal(head.getDatabaseBytes(), undefined, `after ${at} bytes`);
      const next = Math.min(end, at + random.below(300));
      head.take(file.subarray(at, next));
      at = next;
    }
    assert.equal(head.getDatabaseBytes(), file.length);
    head.take(Buffer.from('whatever follows'));
    assert.equal(head.getDatabaseBytes(), file.length);
  });

  test('the size in the meta pages may exceed 32 bits', () => {
    const pages = 2n ** 33n + 3n;
    const change = (meta: Buffer) => void meta.writeBigUInt64LE(pages, META.pages);
    assert.equal(readSize(buildBoltFile({ pages: 3, change })), Number(pages) * 512);
  });
});

describe('files that are not a database', () => {
  const rows: [name: string, options: BoltOptions][] = [
    ['with another magic number', both((meta) => meta.writeUInt32LE(0xed0cdaee, META.magic))],
    ['of another format', both((meta) => meta.writeUInt32LE(3, META.version))],
    ['with pages of no bytes', both((meta) => meta.writeUInt32LE(0, META.pageSize))],
    ['with pages of 256 bytes', both((meta) => meta.writeUInt32LE(256, META.pageSize))],
    ['with pages of 600 bytes', both((meta) => meta.writeUInt32LE(600, META.pageSize))],
    ['with pages of 2 GiB', both((meta) => meta.writeUInt32LE(2 ** 31, META.pageSize))],
    ['of no pages', both((meta) => meta.writeBigUInt64LE(0n, META.pages))],
    ['of more pages than there can be', both((meta) => meta.writeBigUInt64LE(2n ** 64n - 1n, META.pages))],
    ['with its root in a meta page', both((meta) => meta.writeBigUInt64LE(1n, META.root))],
    ['with its root behind its end', both((meta) => meta.writeBigUInt64LE(3n, META.root))],
    [
      'with two metas of other lengths',
      { pages: 3, change: (meta, index) => void meta.writeBigUInt64LE(BigInt(3 + index), META.pages) },
    ],
    [
      'with two metas of one number, as no snapshot has them',
      both((meta) => meta.writeBigUInt64LE(9n, META.transaction)),
    ],
  ];
  test('a file with invalid meta pages is refused with the reason', (t) =>
    t.assert.snapshot(
      rows.map(([name, options]) => `${name}: ${getRefusal(buildBoltFile(options))}`).join('\n'),
    ));

  test('a file without its second meta page is not a database', () => {
    const file = buildBoltFile({ pages: 3 });
    getRefusal(Buffer.concat([file.subarray(0, 512), Buffer.alloc(1024)]));
  });

  test('a file with any flipped bit in a meta page is not a database', () => {
    for (const page of [0, 512])
      for (let at = page + META.magic; at < page + META.checksum + 8; at += 1)
        for (let bit = 0; bit < 8; bit += 1) {
          const file = buildBoltFile({ pages: 3 });
          file.writeUInt8(file.readUInt8(at) ^ (1 << bit), at);
          getRefusal(file);
        }
  });

  test('a file whose meta page has a wrong number or wrong flags is not a database', () => {
    for (const [at, value] of [
      [0, 1],
      [512, 0],
      [8, 2],
      [520, 0x14],
    ] as const) {
      const file = buildBoltFile({ pages: 3 });
      file.writeUInt8(value, at);
      getRefusal(file);
    }
  });

  test('a file of zeros or text is not a database', () => {
    getRefusal(Buffer.alloc(512));
    getRefusal(Buffer.from('HTTP/1.1 200 OK\r\ncontent-type: text/html\r\n\r\n'.padEnd(99)));
  });
});

/** A member that deleted much keeps a large file whose pages are free but for a few. */
test('the leaf reader scans a database of mostly free pages only once', () => {
  const pages = 2 ** 20;
  const pageSize = 512;
  const structure = { meta: { pageSize, pages, root: 2, littleEndian: true }, leaves: Uint32Array.of(3) };
  const reader = createLeafReader(structure, { entry: () => assert.fail('there is none') });
  // A scan of the free pages for each of these chunks would take many minutes.
  const chunk = Buffer.alloc(1024);
  const timeout = performance.now() + 60_000;
  for (let at = 0; at < pages * pageSize; at += chunk.length) {
    reader.take(chunk);
    assert.ok(performance.now() < timeout, 'the reader hangs');
  }
  assert.equal(reader.end(), 'changed', 'it was not there');
});

/** With `--max-request-bytes` raised, four such values can be in one. */
test('the leaf reader distinguishes a leaf that is too large from one that changed', () => {
  const pageSize = 4096;
  const pages = 4 + 2 ** 26 / pageSize;
  const structure = { meta: { pageSize, pages, root: 2, littleEndian: true }, leaves: Uint32Array.of(3) };
  const reader = createLeafReader(structure, { entry: () => assert.fail('there is none') });
  const chunk = Buffer.alloc(2 ** 16);
  writeLeaf(chunk.subarray(3 * pageSize), 3, [], pages - 4);
  for (let at = 0; at < pages * pageSize; at += chunk.length, chunk.fill(0)) reader.take(chunk);
  assert.equal(reader.end(), 'too-large');
});
