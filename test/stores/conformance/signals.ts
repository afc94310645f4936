import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Store } from '../../../src/storage/store.ts';
import { collect, NAME } from '../../support/stores/file-store.ts';
import { MIB } from '../../support/util/units.ts';
import { acceptAnyName, type Fixture, listNames, write } from './root.ts';

/** Everything that a store can be asked for. */
const CALLS: [name: string, call: (store: Store) => Promise<unknown>][] = [
  ['prepare', (store) => store.prepare()],
  ['readFreeBytes', (store) => store.readFreeBytes()],
  ['list', (store) => store.list()],
  ['create', (store) => store.create('new')],
  ['writeText', (store) => store.writeText('new', 'text')],
  ['read', (store) => collect(store.read(NAME))],
  ['readText', (store) => store.readText(NAME)],
  ['remove', (store) => store.remove(NAME)],
  ['removeLeftovers', (store) => store.removeLeftovers(0, acceptAnyName)],
];

export function testSignals(given: Fixture): void {
  const reason = new Error('that is enough');

  describe('the signal', () => {
    test('the signal aborts every call with its reason, and nothing is done', async () => {
      const { root, store } = given();
      await store.writeText(NAME, 'text');
      for (const [name, call] of CALLS) {
        await assert.rejects(call(root.open({ signal: AbortSignal.abort(reason) })), reason, name);
        await assert.rejects(call(store.withSignal(AbortSignal.abort(reason))), reason, name);
        assert.deepEqual(await root.remains(), [NAME], name);
      }
      assert.equal(await store.readText(NAME), 'text');
    });

    test('the signal aborts every call of a pending file', async () => {
      const { root, store } = given();
      const end = new AbortController();
      const pending = await store.withSignal(end.signal).create(NAME);
      await pending.write(Buffer.alloc(6 * MIB));
      end.abort(reason);
      await assert.rejects(pending.write(Buffer.alloc(6 * MIB)), reason);
      await assert.rejects(pending.flush(), reason);
      await assert.rejects(collect(pending.read()), reason);
      await assert.rejects(pending.publish(), reason);
      await pending.discard();
      assert.deepEqual(await root.remains(), []);
    });

    test('the signal aborts a stream in the middle', async () => {
      const { store } = given();
      await write(store, NAME, Buffer.alloc(6 * MIB));
      const end = new AbortController();
      let chunks = 0;
      const reading = async () => {
        for await (const _ of store.withSignal(end.signal).read(NAME)) {
          chunks += 1;
          end.abort(reason);
        }
      };
      await assert.rejects(reading, reason);
      assert.equal(chunks, 1);
    });

    test('a signal during writeText leaves the complete file, or nothing', async () => {
      const { root, store } = given();
      for (const ticks of [0, 1, 3, 10]) {
        const end = new AbortController();
        const ended = store.withSignal(end.signal).writeText('text', 'text');
        for (let tick = 0; tick < ticks; tick += 1) await new Promise((done) => setImmediate(done));
        end.abort(reason);
        const [outcome] = await Promise.allSettled([ended]);
        if (outcome.status === 'rejected') assert.equal(outcome.reason, reason);
        assert.deepEqual(await root.remains(), outcome.status === 'rejected' ? [] : ['text']);
        await store.remove('text');
      }
    });

    test('the signal of a derived store aborts only that store, and the original signal aborts both', async () => {
      const { root } = given();
      const [outer, inner] = [new AbortController(), new AbortController()];
      const store = root.open({ signal: outer.signal });
      const bounded = store.withSignal(inner.signal);
      const other = store.withSignal(new AbortController().signal);
      assert.equal(bounded.location, store.location);
      await bounded.writeText(NAME, 'text');
      inner.abort(reason);
      await assert.rejects(bounded.list(), reason);
      assert.deepEqual(await listNames(store), [NAME]);
      assert.equal(await other.readText(NAME), 'text');
      const last = new Error('for all of them');
      outer.abort(last);
      await assert.rejects(store.list(), last);
      await assert.rejects(other.list(), last);
      await assert.rejects(bounded.list(), reason);
    });
  });
}
