import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { Failure, toExitCode } from '../../src/errors.ts';
import type { Store } from '../../src/storage/store.ts';
import { isStoreError, NAME } from '../support/stores/file-store.ts';
import { testDiscards, testWrites } from './conformance/files.ts';
import { testLeftovers, testNames } from './conformance/names.ts';
import type { Fixture, Root } from './conformance/root.ts';
import { testSignals } from './conformance/signals.ts';
import { testSmallFiles } from './conformance/small-files.ts';

/**
 * Tests what every store must do: see docs/adding-a-store.md. Call it from `test/stores/<kind>/conformance.test.ts`.
 */
export function testConformance(kind: string, start: () => Promise<Root>): void {
  describe(`${kind} keeps the contract of a store`, () => {
    let root: Root;
    let store: Store;

    before(async () => {
      root = await start();
    });
    beforeEach(async () => {
      await root.clear();
      store = root.open();
      await store.prepare();
    });
    after(() => root[Symbol.asyncDispose]());

    const given: Fixture = () => ({ root, store });
    testPrepare(given);
    testWrites(given);
    testDiscards(given);
    testSmallFiles(given);
    testNames(given);
    testLeftovers(given);
    testSignals(given);
    testFaults(given);
  });
}

function testPrepare(given: Fixture): void {
  describe('prepare', () => {
    test('prepare leaves nothing behind and changes nothing, however often it runs', async () => {
      const { root, store } = given();
      await store.prepare();
      assert.deepEqual(await root.remains(), []);
      await store.writeText(NAME, 'text');
      await store.prepare();
      assert.deepEqual(await root.remains(), [NAME]);
    });

    test("a store's free bytes are a number, or unknown", async () => {
      const free = await given().store.readFreeBytes();
      assert.ok(free === undefined || (Number.isSafeInteger(free) && free > 0), String(free));
    });

    test('a cluster name that cannot name a directory is a configuration error', () => {
      for (const cluster of ['', '.', '..', 'a/b', '/etc', 'nul\0']) {
        assert.throws(
          () => given().root.open({ cluster }),
          (error) =>
            error instanceof Failure && toExitCode(error) === 2 && /CLUSTER_NAME/.test(error.message),
        );
      }
    });
  });
}

function testFaults(given: Fixture): void {
  for (const code of ['access', 'no-space'] as const) {
    test(`a store that cannot be written has the code ${code}, and keeps nothing of what was tried`, async (context) => {
      const { root, store } = given();
      if (root.faults === undefined) return context.skip('a real bucket has no fault injection');
      await root.faults[code](async () => {
        await assert.rejects(store.writeText('text', 'x'.repeat(10_000)), isStoreError(code));
      });
      assert.deepEqual(await root.remains(), []);
      await store.writeText('text', 'again');
    });
  }
}
