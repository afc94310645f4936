import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeText } from '../../../src/util/encoding.ts';

const TEXT = '# für die Sicherung\r\nkey: value\r\n';
const utf16le = Buffer.from(TEXT, 'utf16le');
const utf16be = Buffer.from(utf16le).swap16();

for (const [name, bytes] of [
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-8 with a byte-order mark, as Notepad writes it', Buffer.from(`\uFEFF${TEXT}`)],
  ['UTF-16 as PowerShell writes it', Buffer.from(`\uFEFF${TEXT}`, 'utf16le')],
  ['UTF-16 in the other byte order', Buffer.from(`\uFEFF${TEXT}`, 'utf16le').swap16()],
  ['UTF-16 without a byte-order mark', utf16le],
  ['UTF-16 in the other byte order, without a byte-order mark', utf16be],
] as const) {
  test(`decodeText reads a file in ${name}`, () => assert.equal(decodeText(bytes), TEXT));
}

test('decodeText reads an empty or binary file without an error', () => {
  assert.equal(decodeText(Buffer.alloc(0)), '');
  assert.equal(decodeText(Buffer.from([0xff])), '\uFFFD');
  assert.equal(decodeText(Buffer.from([0x30, 0x82, 0x01])), '0\uFFFD\u0001');
  assert.equal(decodeText(Buffer.from([0xff, 0xfe])), '');
});
