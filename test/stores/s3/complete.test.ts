import assert from 'node:assert/strict';
import { beforeEach, test } from 'node:test';
import { isStoreError } from '../../support/stores/file-store.ts';
import { listNames } from '../conformance/root.ts';
import { assertExplained } from '../errors.ts';
import { share } from '../fixtures.ts';
import { listOperations, listS3Clusters, startS3Fixture } from './setup.ts';

/** A page of S3 has 1,000 names. */
const NAMES = Array.from({ length: 1_100 }, (_, index) => String(index).padStart(5, '0'));
const YEAR_MS = 365 * 86_400_000;

const server = share(await startS3Fixture());
const { proxy, store } = server;
server.putMany([...NAMES.map((name) => [`etcd/prod/${name}`, 'x'] as const), ['etcd/other/1', 'x']]);
beforeEach(() => proxy.reset());

/** Changes the pages of a listing. `change` gets the text of each page, and how many came before. */
const changePages = (change: (text: string, count: number) => string, listing = 'ListObjectsV2'): void =>
  proxy.fail(({ operation, count }) =>
    operation === listing ? { kind: 'change', body: (text) => change(text, count) } : undefined,
  );

const withoutToken = (text: string): string =>
  text.replace(/<NextContinuationToken>.*<\/NextContinuationToken>/s, '');
const truncated = (text: string): string =>
  text.replace('<IsTruncated>false</IsTruncated>', '<IsTruncated>true</IsTruncated>');
const endless = (text: string, count: number): string =>
  truncated(withoutToken(text)).replace(
    '</IsTruncated>',
    `</IsTruncated><NextContinuationToken>${count}</NextContinuationToken>`,
  );

const swapped = (text: string): string => text.replace(/>etcd\/prod\/00007</, '>etcd/prod/_<');
const emptied = (text: string): string => text.replaceAll(/<Contents>.*<\/Contents>/gs, '');
const listAll = () => listS3Clusters('backups/etcd');

test('an S3 listing takes one request for each page, and keeps only the wanted names', async () => {
  assert.deepEqual(await listNames(store), NAMES);
  assert.deepEqual(listOperations(server), ['ListObjectsV2', 'ListObjectsV2']);
  assert.equal((await store.list((name) => name.startsWith('0000'))).length, 10);
});

test('an S3 listing without a token continues after the last key if the keys are in order', async () => {
  changePages(withoutToken);
  assert.deepEqual(await listNames(store), NAMES);
  assert.equal(proxy.requests.length, 2);
});

test('an S3 listing accepts an empty last page, as some real servers send', async () => {
  const more = '<NextContinuationToken>etcd/prod/01099</NextContinuationToken>';
  changePages((text, count) => (count === 1 ? truncated(text).replace('</IsTruncated>', `$&${more}`) : text));
  assert.deepEqual(await listNames(store), NAMES);
  assert.equal(proxy.requests.length, 3);
});

const INCOMPLETE: Record<string, (text: string, count: number) => string> = {
  'it has no token, and its keys are not in order': (text) => swapped(withoutToken(text)),
  'an empty page reports more, without a token': (text) => truncated(emptied(withoutToken(text))),
  'it has keys of another prefix': (text) => text.replaceAll('<Key>etcd/prod/', '<Key>etcd/other/'),
  'a size is missing': (text) => text.replace('<Size>1</Size>', ''),
  'a size is not a number': (text) => text.replace('<Size>1</Size>', '<Size>many</Size>'),
};
for (const [what, change] of Object.entries(INCOMPLETE)) {
  test(`an S3 listing fails if ${what}`, async (t) => {
    changePages(change);
    await assertExplained(t, store.list(), 'incomplete');
  });
}

test('an S3 listing fails if the server sends its first page again, with or without a token', async (t) => {
  let first = '';
  changePages((text) => (first ||= text));
  await assertExplained(t, store.list(), 'incomplete', '00000');
  await assertExplained(
    t,
    store.list(() => false),
    'incomplete',
  );
  changePages(() => withoutToken(first));
  await assertExplained(t, store.list(), 'incomplete', 'etcd/prod/00999');
});

test('an S3 listing fails if it is truncated, or does not report whether there is more', async (t) => {
  const small = server.open({ cluster: 'other' });
  for (const element of [
    '',
    '<IsTruncated/>',
    '<IsTruncated> true </IsTruncated>',
    '<IsTruncated>1</IsTruncated>',
  ]) {
    changePages((text) => text.replace(/<IsTruncated>\w+<\/IsTruncated>/, element));
    await assert.rejects(small.list(), isStoreError('not-a-store'));
  }
  changePages((text) => text.slice(0, text.length / 2));
  await assertExplained(t, store.list(), 'not-a-store');
});

test('an S3 listing fails if empty pages, or the same page with new tokens, never end', async (t) => {
  changePages((text, count) => endless(emptied(text), count));
  await assertExplained(t, server.open({ cluster: 'other' }).list(), 'incomplete');
  changePages(endless);
  await assertExplained(t, listAll(), 'incomplete');
});

test('the list of clusters in S3 is complete or fails', async (t) => {
  assert.deepEqual((await listAll()).names, ['other', 'prod']);
  changePages((text) => truncated(withoutToken(text)));
  await assert.rejects(listAll(), isStoreError('incomplete'));
  changePages((text) => text.replaceAll('<Prefix>etcd/', '<Prefix>elsewhere/'));
  await assertExplained(t, listAll(), 'incomplete');
});

test("the list of unfinished S3 uploads follows the server's markers, and is complete or fails", async (t) => {
  const later = server.open({ now: () => Date.now() + YEAR_MS });
  const abort = (wanted: string) => later.removeLeftovers(0, (name) => name === wanted);
  await server.beginUpload('etcd/prod/one');
  changePages(truncated, 'ListMultipartUploads');
  await assertExplained(t, abort('never'), 'incomplete');
  const pointBack = (text: string): string =>
    truncated(text)
      .replaceAll(/<Next\w+Marker>[^<]*<\/Next\w+Marker>/g, '')
      .replace('<IsTruncated>', '<NextKeyMarker>etcd/prod/one</NextKeyMarker><IsTruncated>');
  changePages(pointBack, 'ListMultipartUploads');
  await assertExplained(t, abort('never'), 'incomplete');
  proxy.reset();
  assert.deepEqual(await abort('one'), ['one']);
});
