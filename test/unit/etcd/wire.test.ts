import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, test } from 'node:test';
import { EtcdError } from '../../../src/etcd/errors.ts';
import { encodeMessage as encodeFields, Message } from '../../../src/etcd/grpc/message.ts';
import { readFields } from '../../../src/util/protobuf.ts';
import { BlobReader } from '../../../src/etcd/snapshot/chunks.ts';
import { SEED } from '../../runner/seed.ts';
import { createRandom } from '../../support/util/random.ts';
import {
  encodeMessage,
  encodeFrame,
  encodeFrames,
  type SnapshotMessage,
} from '../../support/etcd/snapshot-frames.ts';

test('Message reads the strings that encodeMessage wrote, including long ones', () => {
  const long = 'ä'.repeat(10_000);
  const message = new Message(encodeFields({ 1: 'key', 2: long }));
  assert.equal(message.getString(1), 'key');
  assert.equal(message.getString(2), long);
});

test('Message reads signed and unsigned varints, and 0 for a missing one', () => {
  const minusOne = Buffer.from([0x08, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]);
  const message = new Message(minusOne);
  assert.equal(message.getSigned(1), '-1');
  assert.equal(message.getUnsigned(1), '18446744073709551615');
  assert.equal(message.getSigned(2), '0');
  assert.equal(message.isTrue(2), false);
  assert.equal(message.getString(2), '');
});

test('Message skips fixed-size fields', () => {
  const message = new Message(Buffer.from([0x0d, 1, 2, 3, 4, 0x11, 1, 2, 3, 4, 5, 6, 7, 8, 0x18, 1]));
  assert.equal(message.isTrue(3), true);
});

for (const [name, bytes] of [
  ['that ends inside a string', [0x0a, 5, 65]],
  ['with an endless varint', [0x08, ...Array.from({ length: 11 }, () => 255)]],
  ['with an unknown wire type', [0x0f, 1]],
] as const) {
  test(`a message ${name}: Message throws an EtcdError, and readFields stops`, () => {
    const fields = [...readFields(Buffer.from([0x10, 7, ...bytes]))];
    assert.deepEqual(fields, [{ id: 2, bytes: Buffer.alloc(0), varint: 7 }]);
    assert.throws(() => new Message(Buffer.from(bytes)), EtcdError);
  });
}

const HEADER = {
  cluster_id: '6681237894',
  member_id: '18446744073709551615',
  revision: '4711',
  raft_term: '3',
};
/** The size of etcd's blobs. */
const BLOB_BYTES = 32 * 1024;
const GRPC_HEADER_BYTES = 5;

/** A snapshot of these blobs as etcd 3.6 sends it, its first message with a header too. */
function snapshot(...blobs: Buffer[]): Buffer {
  let remaining = blobs.reduce((sum, blob) => sum + blob.length, 0);
  const messages = blobs.map((blob, index): SnapshotMessage => {
    remaining -= blob.length;
    const header = index === 0 && { header: HEADER };
    return { ...header, remaining_bytes: remaining, blob, version: '3.6.0' };
  });
  return encodeFrames(...messages);
}

/** The bytes of the blobs in `parts`, fed one after another. */
function read(...parts: Buffer[]): Buffer {
  const reader = new BlobReader();
  return Buffer.concat(parts.flatMap((part) => [...reader.feed(part)]));
}

function announcedBy(...parts: Buffer[]): number {
  const reader = new BlobReader();
  for (const part of parts) for (const _ of reader.feed(part));
  return reader.getAnnouncedBytes();
}

describe('BlobReader', () => {
  const rows: [name: string, blobs: Buffer[]][] = [
    ['of no bytes', [Buffer.alloc(0)]],
    ['of one byte', [Buffer.from([7])]],
    ['of zeros, which look like frames', [Buffer.alloc(40)]],
    ['of bytes that are frames themselves', [snapshot(Buffer.from('inner')), Buffer.from('after')]],
    ['of 127 and 128 bytes, where a length grows to two bytes', [randomBytes(127), randomBytes(128)]],
    ['of some sizes, empty ones between', [5, 0, 300, 0, 0, 1, 32].map((size) => randomBytes(size))],
    ['of 32 KiB and the checksum', [randomBytes(BLOB_BYTES), randomBytes(32)]],
  ];
  for (const [name, blobs] of rows) {
    const stream = snapshot(...blobs);
    const expected = Buffer.concat(blobs);

    test(`BlobReader reads ${name}, split in two at any position`, () => {
      // In a long blob, all positions are alike.
      for (let cut = 0; cut <= stream.length; cut += cut > 600 && cut < stream.length - 600 ? 499 : 1) {
        const found = read(stream.subarray(0, cut), stream.subarray(cut));
        assert.ok(found.equals(expected), `cut at ${cut} of ${stream.length}`);
      }
    });

    test(`BlobReader reads ${name} byte by byte`, () => {
      const bytes = Array.from(stream, (_, at) => stream.subarray(at, at + 1));
      assert.ok(read(...bytes).equals(expected));
    });
  }

  test('BlobReader reads blobs of random sizes in random chunks', () => {
    const random = createRandom(SEED);
    for (let round = 0; round < 200; round += 1) {
      const blobs = Array.from({ length: 1 + random.below(7) }, () => randomBytes(random.below(2_000)));
      const stream = snapshot(...blobs);
      const parts: Buffer[] = [];
      for (let at = 0; at < stream.length;) {
        const size = random.below(400);
        parts.push(stream.subarray(at, at + size));
        at += size;
      }
      const sizes = { blobs: blobs.map(({ length }) => length), parts: parts.map(({ length }) => length) };
      assert.ok(read(...parts).equals(Buffer.concat(blobs)), JSON.stringify(sizes));
    }
  });

  test('BlobReader yields views of its input, not copies', () => {
    const stream = snapshot(randomBytes(100), randomBytes(100));
    const blobs = [...new BlobReader().feed(stream)];
    assert.deepEqual(
      blobs.map(({ length }) => length),
      [100, 100],
    );
    for (const blob of blobs) assert.equal(blob.buffer, stream.buffer);
  });
});

describe('BlobReader skips other fields', () => {
  const blob = Buffer.from('blob');
  const around = (field: Buffer) => encodeFrame(Buffer.concat([field, encodeMessage({ blob }), field]));
  const rows: [name: string, stream: Buffer][] = [
    ['a version, as newer servers send it', encodeFrames({ version: '3.6.0', blob })],
    ['empty messages', Buffer.concat([encodeFrames({}), encodeFrames({ blob }), encodeFrames({})])],
    ['a message without a blob', encodeFrames({ header: HEADER, version: '3.6.0' }, { blob })],
    ['an unknown number (field 15)', around(Buffer.from([0x78, 0xff, 0xff, 0x01]))],
    ['unknown bytes with a two-byte tag (field 16)', around(Buffer.from([0x82, 0x01, 0x02, 9, 9]))],
    ['an empty unknown field', around(Buffer.from([0x2a, 0x00]))],
    ['a negative number', around(Buffer.from([0x78, ...Array(9).fill(0xff), 0x01]))],
  ];
  for (const [name, stream] of rows) {
    test(name, () => {
      for (let cut = 0; cut <= stream.length; cut += 1) {
        assert.deepEqual(read(stream.subarray(0, cut), stream.subarray(cut)), blob, `cut at ${cut}`);
      }
    });
  }
});

describe('the announced snapshot size', () => {
  test('the announced size is the remaining bytes of the first message plus its blob', () => {
    const stream = snapshot(randomBytes(BLOB_BYTES), randomBytes(BLOB_BYTES), randomBytes(32));
    assert.equal(announcedBy(stream), 2 * BLOB_BYTES + 32);
  });

  test('the announced size is known when the first blob begins, and does not change', () => {
    const stream = snapshot(Buffer.alloc(400), Buffer.alloc(32));
    const reader = new BlobReader();
    const seen = Array.from(stream, (_, at) => {
      for (const _chunk of reader.feed(stream.subarray(at, at + 1)));
      return reader.getAnnouncedBytes();
    });
    assert.deepEqual([...new Set(seen)], [0, 432]);
    assert.ok(seen.indexOf(432) < 50, 'before the first byte of the blob');
  });

  test('the announced size is that of the blob if nothing remains, because a server omits zeros', () => {
    assert.equal(announcedBy(encodeFrames({ blob: Buffer.alloc(20) })), 20);
  });

  test('the announced size may exceed 32 bits', () => {
    const remaining = 2 ** 40 + 1;
    assert.equal(
      announcedBy(encodeFrames({ remaining_bytes: String(remaining), blob: Buffer.alloc(9) })),
      remaining + 9,
    );
  });

  test('the announced size comes from the first message only', () => {
    const blob = Buffer.alloc(10);
    const messages = [20, 500, 2 ** 40, 0].map((remaining_bytes) => ({ remaining_bytes, blob }));
    assert.equal(announcedBy(encodeFrames(...messages)), 30);
  });

  test('the announced size is that of the blob if the remaining bytes follow it', () => {
    const [head = 0, ...number] = encodeMessage({ remaining_bytes: 300 });
    const behind = Buffer.concat([encodeMessage({ blob: Buffer.alloc(10) }), Buffer.from([head, ...number])]);
    assert.equal(announcedBy(encodeFrame(behind)), 10);
  });

  test('the announced size is 0 before any data has arrived', () =>
    assert.equal(new BlobReader().getAnnouncedBytes(), 0));
});

const announce = (remaining_bytes: string) => encodeFrames({ remaining_bytes, blob: Buffer.alloc(9) });
const frame = (...bytes: number[]) => encodeFrame(Buffer.from(bytes));

test('BlobReader refuses an invalid stream, however it is split', (t) => {
  const message = encodeMessage({ remaining_bytes: 300, blob: Buffer.alloc(10) });
  // Of `remaining_bytes` the message has the tag and the first byte of two; the second one lies outside.
  const cutShort = encodeFrame(message);
  cutShort.writeUInt32BE(2, 1);
  const streams = {
    'a compressed message': encodeFrame(message, 1),
    'a 64-bit field': frame(0x09, 1, 2, 3, 4, 5, 6, 7, 8),
    'a 32-bit field': frame(0x0d, 1, 2, 3, 4),
    'a group': frame(0x0b, 0x00, 0x0c),
    'a blob longer than its message': frame(0x1a, 0x05, 1, 2, 3, 4),
    'a blob longer than anything': frame(0x1a, ...Array(9).fill(0xff), 0x01, 1),
    'a number that ends behind its message': cutShort,
    'a tag that ends behind its message': Buffer.concat([frame(0x90), encodeFrames({})]),
    'a number that never ends': encodeFrame(Buffer.alloc(60, 0xff)),
    'an announcement of 2^53 bytes': announce('9007199254740992'),
    'an announcement of 2^64 - 1 bytes': announce('18446744073709551615'),
    text: Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'),
  };
  const reasons: Record<string, string> = {};
  for (const [name, stream] of Object.entries(streams))
    for (const parts of [[stream], Array.from(stream, (_, at) => stream.subarray(at, at + 1))])
      assert.throws(
        () => read(...parts),
        (error) => error instanceof EtcdError && error.message === (reasons[name] ??= error.message),
      );
  t.assert.snapshot(reasons);
});

test('BlobReader terminates with any flipped bit, and yields no byte that it did not receive', () => {
  const blobs = [randomBytes(50), randomBytes(0), randomBytes(32)];
  const stream = snapshot(...blobs);
  let refused = 0;
  let changed = 0;
  for (let bit = 0; bit < stream.length * 8; bit += 1) {
    const damaged = Buffer.from(stream);
    damaged.writeUInt8(damaged.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3);
    try {
      const views = [...new BlobReader().feed(damaged)];
      const found = Buffer.concat(views);
      assert.ok(found.length <= stream.length - GRPC_HEADER_BYTES);
      assert.ok(views.every((view) => view.buffer === damaged.buffer));
      if (!found.equals(Buffer.concat(blobs))) changed += 1;
    } catch (error) {
      assert.ok(error instanceof EtcdError, String(error));
      refused += 1;
    }
  }
  assert.ok(refused > 100, `${refused} were refused`);
  assert.ok(
    changed >= 82 * 8,
    `${changed} are for the checksum to find: every bit of a blob, and some lengths`,
  );
});
