import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isStoreError } from '../support/stores/file-store.ts';
import { MIB } from '../support/util/units.ts';
import { openAzure } from './azure/setup.ts';
import { listNames } from './conformance/root.ts';
import { assertExplained } from './errors.ts';
import { startHttpServer } from './fixtures.ts';
import { openGcs } from './gcs/setup.ts';

// Listings that the emulators never return.

/** One page of a listing. Undefined leaves a field out. */
interface Page {
  names?: string[];
  size?: string | undefined;
  next?: string | undefined;
}

const formatGcsPage = ({ names = [], size, next }: Page): string =>
  JSON.stringify({
    kind: 'storage#objects',
    items: names.map((name) => ({ name, size })),
    nextPageToken: next,
  });

function formatAzurePage({ names = [], size, next }: Page): string {
  const length = size === undefined ? '' : `<Content-Length>${size}</Content-Length>`;
  const blobs = names.map((name) => `<Blob><Name>${name}</Name><Properties>${length}</Properties></Blob>`);
  const marker =
    next === undefined ? '<NextMarker />' : `<NextMarker>${next.replace('&', '&amp;')}</NextMarker>`;
  return `\uFEFF<?xml version="1.0" encoding="utf-8"?><EnumerationResults ServiceEndpoint="x"><Blobs>${blobs.join('')}</Blobs>${marker}</EnumerationResults>`;
}

const FILE = 'etcd/prod/a';
const INCOMPLETE: Record<string, (index: number) => Page> = {
  'leads back to a page': () => ({ next: 'same' }),
  'has no end': (index) => ({ next: String(index) }),
  'lacks a size': () => ({ names: [FILE], size: undefined }),
  'has a name twice': () => ({ names: [FILE, FILE] }),
  'has a name of another directory': () => ({ names: ['etcd/other/a'] }),
};

for (const [kind, type, format, open] of [
  ['Google Cloud Storage', 'application/json', formatGcsPage, openGcs],
  ['Azure Blob Storage', 'application/xml', formatAzurePage, openAzure],
] as const) {
  const list = async (respond: (index: number) => string): Promise<string[]> => {
    let index = 0;
    await using server = await startHttpServer((response) =>
      response.writeHead(200, { 'content-type': type }).end(respond(index++)),
    );
    return await listNames(open(server.url));
  };
  const respondWith = (text: string) => list(() => text);
  const listPages = (getPage: (index: number) => Page) =>
    list((index) => format({ size: '1', ...getPage(index) }));

  test(`a listing of ${kind} continues until there is no next page, even after empty pages`, async () => {
    const names = await listPages((index) => ({
      names: index % 2 === 0 ? [`etcd/prod/${index}`] : [],
      next: index < 4 ? `page&${index}` : undefined,
    }));
    assert.deepEqual(names, ['0', '2', '4']);
  });

  for (const [what, getPage] of Object.entries(INCOMPLETE))
    test(`a listing of ${kind} that ${what} is incomplete`, (t) =>
      assertExplained(t, listPages(getPage), 'incomplete'));

  test(`a truncated, foreign or oversized response is not a listing of ${kind}`, async (t) => {
    for (const text of [
      format({ names: [FILE], size: '1' }).slice(0, -12),
      '',
      '<html><p>Welcome</p></html>',
      '{}',
    ])
      await assert.rejects(respondWith(text), isStoreError('not-a-store'));
    await assertExplained(t, respondWith('x'.repeat(9 * MIB)), 'not-a-store', '8.0 MiB');
  });
}
