import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { isStoreError } from '../../support/stores/file-store.ts';
import { MIB } from '../../support/util/units.ts';
import { type Fixture, write } from './root.ts';

export function testSmallFiles(given: Fixture): void {
  describe('a text file', () => {
    test('a text file is written completely, and read back', async () => {
      const { root, store } = given();
      const text = '{"text": "ä€😀"}\n';
      await store.writeText('text.json', text);
      assert.equal(await store.readText('text.json'), text);
      assert.deepEqual(await root.remains(), ['text.json']);
    });

    test('a missing text file is read as undefined', async () => {
      const { store } = given();
      assert.equal(await store.readText('text.json'), undefined);
      assert.equal(await given().root.open({ cluster: 'never' }).readText('text.json'), undefined);
    });

    test('a text file never overwrites another', async () => {
      const { root, store } = given();
      await store.writeText('text.json', 'first');
      await assert.rejects(store.writeText('text.json', 'second'), isStoreError('taken'));
      assert.equal(await store.readText('text.json'), 'first');
      assert.deepEqual(await root.remains(), ['text.json']);
    });

    test('a text file is read up to 1 MiB, the limit for a manifest', async () => {
      const { store } = given();
      await write(store, 'largest', Buffer.alloc(MIB, 'x'));
      assert.equal((await store.readText('largest'))?.length, MIB);
      await write(store, 'larger', Buffer.alloc(MIB + 1, 'x'));
      await assert.rejects(store.readText('larger'), isStoreError('too-large'));
    });
  });
}
