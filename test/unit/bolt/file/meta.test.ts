import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { createMetaReader, NotADatabase } from '../../../../src/bolt/file/layout.ts';
import { SEED } from '../../../runner/seed.ts';
import { createRandom } from '../../../support/util/random.ts';
import { type BoltOptions, buildBoltFile, META } from '../../../support/bolt/file.ts';

/** What the file says of its own length, read in these parts. */
function readSize(...parts: Buffer[]): number | undefined {
  const head = createMetaReader();
  for (const part of parts) head.take(part);
  return head.getDatabaseBytes();
}

const refuses = (file: Buffer, why: RegExp): void =>
  assert.throws(
    () => readSize(file),
    (error) => {
      assert.ok(error instanceof NotADatabase);
      assert.match(error.message, why);
      return true;
    },
  );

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
    for (let at = 0; at < end; ) {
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
  const rows: [name: string, options: BoltOptions, why: RegExp][] = [
    ['with another magic number', both((meta) => meta.writeUInt32LE(0xed0cdaee, META.magic)), /magic number/],
    ['of another format', both((meta) => meta.writeUInt32LE(3, META.version)), /format 3 instead of 2/],
    ['with pages of no bytes', both((meta) => meta.writeUInt32LE(0, META.pageSize)), /size is 0 bytes/],
    ['with pages of 256 bytes', both((meta) => meta.writeUInt32LE(256, META.pageSize)), /size is 256 bytes/],
    ['with pages of 600 bytes', both((meta) => meta.writeUInt32LE(600, META.pageSize)), /size is 600 bytes/],
    ['with pages of 2 GiB', both((meta) => meta.writeUInt32LE(2 ** 31, META.pageSize)), /size is 2147483648/],
    ['of no pages', both((meta) => meta.writeBigUInt64LE(0n, META.pages)), /root is page 2 of 0/],
    [
      'of more pages than there can be',
      both((meta) => meta.writeBigUInt64LE(2n ** 64n - 1n, META.pages)),
      /number of pages is 18446744073709551615/,
    ],
    ['with its root in a meta page', both((meta) => meta.writeBigUInt64LE(1n, META.root)), /root is/],
    ['with its root behind its end', both((meta) => meta.writeBigUInt64LE(3n, META.root)), /page 3 of 3/],
    [
      'with two metas of other lengths',
      { pages: 3, change: (meta, index) => void meta.writeBigUInt64LE(BigInt(3 + index), META.pages) },
      /do not belong together/,
    ],
    [
      'with two metas of one number, as no snapshot has them',
      both((meta) => meta.writeBigUInt64LE(9n, META.transaction)),
      /not those of a snapshot/,
    ],
  ];
  for (const [name, options, why] of rows) test(name, () => refuses(buildBoltFile(options), why));

  test('a file without its second meta page is not a database', () => {
    const file = buildBoltFile({ pages: 3 });
    refuses(Buffer.concat([file.subarray(0, 512), Buffer.alloc(1024)]), /magic number/);
  });

  test('a file with any flipped bit in a meta page is not a database', () => {
    for (const page of [0, 512])
      for (let at = page + META.magic; at < page + META.checksum + 8; at += 1)
        for (let bit = 0; bit < 8; bit += 1) {
          const file = buildBoltFile({ pages: 3 });
          file.writeUInt8(file.readUInt8(at) ^ (1 << bit), at);
          refuses(file, /magic number|format|checksum/);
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
      refuses(file, /wrong type/);
    }
  });

  test('a file of zeros or text is not a database', () => {
    refuses(Buffer.alloc(512), /magic number/);
    refuses(Buffer.from('HTTP/1.1 200 OK\r\ncontent-type: text/html\r\n\r\n'.padEnd(99)), /magic number/);
  });
});
