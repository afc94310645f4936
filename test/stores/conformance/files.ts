import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, test } from 'node:test';
import { copyBytes, viewBytes } from '../../../src/util/streams.ts';
import { collect, isStoreError, NAME } from '../../support/stores/file-store.ts';
import { MIB } from '../../support/util/units.ts';
import { type Fixture, write } from './root.ts';

export function testWrites(given: Fixture): void {
  describe('a file', () => {
    test('a stored file appears under its name only when it is published, with all its bytes', async () => {
      const { store } = given();
      const content = randomBytes(3 * MIB);
      const pending = await store.create(NAME);
      await pending.write(content);
      assert.deepEqual(await store.list(), []);
      await assert.rejects(collect(store.read(NAME)), isStoreError('not-found'));
      await pending.flush();
      assert.ok((await collect(pending.read())).equals(content));
      await pending.publish();
      // A reader may stop early.
      for await (const _ of store.read(NAME)) break;
      assert.ok((await collect(store.read(NAME))).equals(content));
      const [file, ...others] = await store.list();
      assert.deepEqual([file?.name, file?.size, others], [NAME, 3 * MIB, []]);
    });

    test('a stored file may be empty', async () => {
      const { store } = given();
      const pending = await store.create(NAME);
      await pending.write(new Uint8Array());
      await pending.flush();
      assert.equal((await collect(pending.read())).length, 0);
      await pending.publish();
      assert.deepEqual(
        (await store.list()).map(({ size }) => size),
        [0],
      );
    });

    test('a stored file may be large, and its writer uses one buffer for all of it', async () => {
      const { root, store } = given();
      const chunks = Array.from({ length: 17 }, () => randomBytes(MIB + 7));
      const buffer = Buffer.alloc(MIB + 7);
      const pending = await store.create(NAME);
      for (const chunk of chunks) {
        chunk.copy(buffer);
        await pending.write(buffer);
        buffer.fill(0);
      }
      await pending.flush();
      assert.ok((await collect(pending.read())).equals(Buffer.concat(chunks)));
      await pending.publish();
      assert.ok((await collect(store.read(NAME))).equals(Buffer.concat(chunks)));
      assert.deepEqual(await root.remains(), [NAME]);
    });

    test('a borrowed chunk of a file stays unchanged until two more are requested', async () => {
      const { store } = given();
      await write(store, NAME, randomBytes(5 * MIB));
      const chunks = store.read(NAME)[Symbol.asyncIterator]();
      let count = 0;
      for (let last = await chunks.next(); !last.done; count += 1) {
        const copy = copyBytes(last.value);
        const next = await chunks.next();
        assert.ok(viewBytes(last.value).equals(copy), `chunk ${count}`);
        last = next;
      }
      assert.ok(count > 2, `${count} chunks`);
    });

    test('a stored file never replaces another: the first keeps its name and its bytes', async () => {
      const { root, store } = given();
      const [first, second] = [await store.create(NAME), await store.create(NAME)];
      await first.write(Buffer.from('first'));
      await second.write(Buffer.from('second'));
      await first.flush();
      await first.publish();
      const publishSecond = async () => {
        await second.flush();
        await second.publish();
      };
      await assert.rejects(publishSecond, isStoreError('taken'));
      await second.discard();
      assert.deepEqual(await root.remains(), [NAME]);
      assert.equal(await store.readText(NAME), 'first');
    });

    test('a stored file can be removed, even if it is already gone', async () => {
      const { root, store } = given();
      await write(store, NAME, Buffer.from('bytes'));
      await store.remove(NAME);
      await store.remove(NAME);
      assert.deepEqual(await root.remains(), []);
    });
  });
}

export function testDiscards(given: Fixture): void {
  describe('discard', () => {
    for (const until of ['created', 'written', 'flushed', 'published'] as const) {
      test(`discard leaves nothing of a file that was ${until}, however often`, async () => {
        const { root, store } = given();
        const pending = await store.create(NAME);
        if (until !== 'created') await pending.write(Buffer.alloc(6 * MIB));
        if (until === 'flushed' || until === 'published') await pending.flush();
        if (until === 'published') await pending.publish();
        await pending.discard();
        await pending.discard();
        assert.deepEqual(await root.remains(), []);
      });
    }

    test('discard a second time does not take away what another published in between', async () => {
      const { store } = given();
      const pending = await store.create(NAME);
      await pending.publish();
      await pending.discard();
      await store.writeText(NAME, 'of another');
      await pending.discard();
      assert.equal(await store.readText(NAME), 'of another');
    });

    for (const publish of [false, true]) {
      test(`discard leaves nothing when the signal has come${publish ? ', also of a published file' : ''}`, async () => {
        const { root, store } = given();
        const end = new AbortController();
        const reason = new Error('that is enough');
        const pending = await store.withSignal(end.signal).create(NAME);
        await pending.write(Buffer.alloc(6 * MIB));
        if (publish) await pending.publish();
        end.abort(reason);
        if (!publish) await assert.rejects(pending.flush(), reason);
        await pending.discard();
        assert.deepEqual(await root.remains(), []);
      });
    }
  });
}
