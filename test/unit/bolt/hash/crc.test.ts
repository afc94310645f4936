import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { combineCrcs, computeCrc } from '../../../../src/bolt/hash.ts';
import { SEED } from '../../../runner/seed.ts';
import { createRandom } from '../../../support/util/random.ts';
import { MIB } from '../../../support/util/units.ts';

test('computeCrc is CRC-32C', () => {
  // The check value of every catalogue of CRCs, and two of RFC 3720.
  assert.equal(computeCrc(Buffer.from('123456789')), 0xe3069283);
  assert.equal(computeCrc(Buffer.alloc(32)), 0x8a9136aa);
  assert.equal(computeCrc(Buffer.alloc(32, 0xff)), 0x62a8ab43);
});

test('computeCrc continues from an earlier CRC', () => {
  assert.equal(computeCrc(Buffer.from('56789'), computeCrc(Buffer.from('1234'))), 0xe3069283);
});

test('combineCrcs gives the CRC of two joined segments of any lengths', () => {
  const lengths = [0, 1, 2, 31, 4095, 4096, 4097, 16 * MIB - 1, 16 * MIB, 17 * MIB + 5];
  const second = randomBytes(18 * MIB);
  const first = Buffer.from('what stands before');
  for (const length of lengths) {
    const chunk = second.subarray(0, length);
    assert.equal(
      combineCrcs(computeCrc(first), computeCrc(chunk), length),
      computeCrc(chunk, computeCrc(first)),
      `${length} bytes`,
    );
  }
});

test('combineCrcs gives the CRC of many joined segments', () => {
  const random = createRandom(SEED);
  const whole = randomBytes(100_000);
  let crc = 0;
  for (let at = 0; at < whole.length; ) {
    const chunk = whole.subarray(at, at + random.below(3000));
    crc = combineCrcs(crc, computeCrc(chunk), chunk.length);
    at += chunk.length;
  }
  assert.equal(crc, computeCrc(whole));
});
