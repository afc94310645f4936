import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, before, describe, test } from 'node:test';
import type { Store } from '../../src/storage/store.ts';
import { isStoreError } from '../support/stores/file-store.ts';
import { freePort } from '../support/util/free-port.ts';

/** One page as a service may give it. Undefined leaves a field out. */
export interface ListedPage {
  names?: string[];
  size?: string | undefined;
  next?: string | undefined;
}

interface Dialect {
  type: string;
  /** Writes a page as the service does. */
  write: (page: ListedPage) => string;
  open: (url: string) => Store;
}

const FOLDER = 'etcd/prod/';

/** What a store makes of lists that its emulator never gives. */
export function testListing(kind: string, { type, write, open }: Dialect): void {
  describe(`a list of ${kind}`, () => {
    let respond: (count: number) => string;
    let count = 0;
    let store: Store;
    const server = createServer((_, response) => {
      response.writeHead(200, { 'content-type': type }).end(respond(count));
      count += 1;
    });

    before(async () => {
      const port = await freePort();
      server.listen(port, '127.0.0.1');
      await once(server, 'listening');
      store = open(`http://127.0.0.1:${port}`);
    });
    after(() => {
      server.closeAllConnections();
      server.close();
    });

    const pages = (pageOf: (count: number) => ListedPage) => {
      count = 0;
      respond = (index) => write({ names: [], size: '1', ...pageOf(index) });
    };

    test('a listing continues until the service names no next page, even after empty pages', async () => {
      pages((index) => ({
        names: index % 2 === 0 ? [`${FOLDER}${index}`] : [],
        next: index < 4 ? `page&${index}` : undefined,
      }));
      assert.deepEqual(
        (await store.list()).map(({ name }) => name),
        ['0', '2', '4'],
      );
    });

    const incomplete: Record<string, [pageOf: (count: number) => ListedPage, why: RegExp]> = {
      'leads back to a page': [() => ({ next: 'same' }), /refers back to an earlier page/],
      'has no end': [(index) => ({ next: String(index) }), /pages in a row/],
      'lacks a size': [() => ({ names: [`${FOLDER}a`], size: undefined }), /the size of "a"/],
      'has a name twice': [() => ({ names: [`${FOLDER}a`, `${FOLDER}a`] }), /has "a" twice/],
      'has what lies elsewhere': [() => ({ names: ['etcd/other/a'] }), /from another prefix/],
    };
    for (const [what, [pageOf, why]] of Object.entries(incomplete)) {
      test(`a listing that ${what} does not count as complete`, async () => {
        pages(pageOf);
        await assert.rejects(store.list(), isStoreError('incomplete', /could not list \S+ completely/, why));
      });
    }

    test('a truncated or foreign response does not count as a listing', async () => {
      const whole = write({ names: [`${FOLDER}a`], size: '1' });
      for (const text of [whole.slice(0, -12), '', '<html><p>Welcome</p></html>', '{}']) {
        respond = () => text;
        await assert.rejects(store.list(), isStoreError('not-a-store'));
      }
    });

    test('a listing response that is too large is not read to its end', async () => {
      respond = () => 'x'.repeat(9 * 2 ** 20);
      await assert.rejects(store.list(), isStoreError('not-a-store', /more than 8\.0 MiB/));
    });
  });
}
