import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Store } from '../../../src/storage/store.ts';
import { collect, isStoreError, NAME } from '../../support/stores/file-store.ts';
import { HOUR_MS } from '../../support/util/units.ts';
import { acceptAnyName, type Fixture, listNames, type Root } from './root.ts';

const INVALID_NAMES = ['', '.', '..', '../outside', '/etc/passwd', 'a/b', 'nul\0'];

export function testNames(given: Fixture): void {
  describe('names', () => {
    test("every operation refuses a name that could lead out of the cluster's directory", async () => {
      const { root, store } = given();
      await root.put('outside', 'of another');
      const refused = isStoreError('invalid-name');
      for (const name of INVALID_NAMES) {
        await assert.rejects(store.create(name), refused);
        await assert.rejects(store.writeText(name, 'text'), refused);
        await assert.rejects(collect(store.read(name)), refused);
        await assert.rejects(store.readText(name), refused);
        await assert.rejects(store.remove(name), refused);
      }
      assert.deepEqual(await root.remains(), []);
    });

    test("a store lists names in order, and only those directly in the cluster's directory", async () => {
      const { root, store } = given();
      for (const path of ['prod/b', 'prod/a', 'prod/deeper/c', 'beside', 'other/d'])
        await root.put(path, path);
      assert.deepEqual(
        (await store.list()).map(({ name, size }) => ({ name, size })),
        [
          { name: 'a', size: 'prod/a'.length },
          { name: 'b', size: 'prod/b'.length },
        ],
      );
    });

    test('a store lists only the wanted names', async () => {
      const { store } = given();
      for (const name of ['a', 'b', 'c']) await store.writeText(name, name);
      const found = await store.list((name) => name !== 'b');
      assert.deepEqual(
        found.map(({ name }) => name),
        ['a', 'c'],
      );
    });

    test('a store does not mix up clusters whose names begin alike', async () => {
      const { root, store } = given();
      const others = ['pro', 'prod2', 'prod-2'].map((cluster) => root.open({ cluster }));
      for (const other of others) {
        await other.prepare();
        await other.writeText(NAME, other.location);
      }
      assert.deepEqual(await listNames(store), []);
      assert.equal(await store.readText(NAME), undefined);
      await store.writeText(NAME, 'ours');
      await store.remove(NAME);
      for (const other of others) assert.equal(await other.readText(NAME), other.location);
    });

    test('an unused store lists nothing', async () => {
      const store = given().root.open({ cluster: 'never' });
      assert.deepEqual(await store.list(), []);
      await store.remove(NAME);
      assert.deepEqual(await store.removeLeftovers(0, acceptAnyName), []);
    });
  });
}

/** The store as it is for a run whose clock is so far ahead. */
const openLater = (root: Root, ms: number): Store => root.open({ now: () => Date.now() + ms });

const NO_LEFTOVERS = 'the service removes them by itself';

export function testLeftovers(given: Fixture): void {
  describe('leftovers of a killed run', () => {
    test('a leftover of a killed run is not listed, and is removed once it is old enough', async (context) => {
      const { root, store } = given();
      if (root.leave === undefined) return context.skip(NO_LEFTOVERS);
      await root.leave(NAME);
      const [leftover = '', ...others] = await root.remains();
      assert.ok(leftover.includes(NAME) && others.length === 0);
      assert.deepEqual(await store.list(), []);
      assert.deepEqual(await store.removeLeftovers(HOUR_MS, acceptAnyName), []);
      assert.deepEqual(await openLater(root, -24 * HOUR_MS).removeLeftovers(HOUR_MS, acceptAnyName), []);
      assert.deepEqual(await root.remains(), [leftover]);
      const [removed = ''] = await openLater(root, 2 * HOUR_MS).removeLeftovers(HOUR_MS, acceptAnyName);
      assert.ok(removed.includes(NAME), removed);
      assert.deepEqual(await root.remains(), []);
    });

    test('leftovers of other programs stay, and so does every finished file', async (context) => {
      const { root, store } = given();
      if (root.leave === undefined) return context.skip(NO_LEFTOVERS);
      await root.leave('of-another');
      await root.leave(NAME);
      await store.writeText('finished', 'text');
      const before = await root.remains();
      const removed = await openLater(root, 2 * HOUR_MS).removeLeftovers(HOUR_MS, (name) => name === NAME);
      assert.equal(removed.length, 1);
      const stays = before.filter((name) => !name.includes(NAME));
      assert.deepEqual(await root.remains(), stays);
      assert.equal(stays.length, 2);
    });

    test('leftovers of another cluster stay', async (context) => {
      const { root } = given();
      if (root.leave === undefined) return context.skip(NO_LEFTOVERS);
      await root.leave(NAME);
      const other = root.open({ cluster: 'pro', now: () => Date.now() + 2 * HOUR_MS });
      assert.deepEqual(await other.removeLeftovers(HOUR_MS, acceptAnyName), []);
      assert.equal((await root.remains()).length, 1);
    });

    test('removeLeftovers removes nothing but leftovers', async () => {
      const { root, store } = given();
      await store.writeText(NAME, 'text');
      assert.deepEqual(await openLater(root, 2 * HOUR_MS).removeLeftovers(HOUR_MS, acceptAnyName), []);
      assert.deepEqual(await root.remains(), [NAME]);
    });
  });
}
