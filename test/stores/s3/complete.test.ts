import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { CreateMultipartUploadCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { parseS3Store } from '../../../src/config/stores/s3-store.ts';
import { listClusters } from '../../../src/storage/open.ts';
import { neverAbort, isStoreError } from '../../support/stores/file-store.ts';
import type { Fault } from '../../support/proxies/s3-proxy.ts';
import { BUCKET } from '../../support/stores/s3-server.ts';
import { listOperations, type S3Fixture, startS3Fixture } from './setup.ts';

/** A page of S3's takes a thousand. */
const NAMES = Array.from({ length: 1_500 }, (_, index) => String(index).padStart(5, '0'));
const YEAR_MS = 365 * 86_400_000;

/** Changes the pages of a listing: the text of each, and how many came before. */
const pages =
  (change: (text: string, count: number) => string, listing = 'ListObjectsV2') =>
  ({ operation, count }: { operation: string; count: number }): Fault | undefined =>
    operation === listing ? { kind: 'change', body: (text) => change(text, count) } : undefined;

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
const clusters = async () => {
  const store = parseS3Store(`s3://${BUCKET}/etcd?forcePathStyle=true`);
  return (await listClusters(store, () => true, neverAbort())).names;
};

const incomplete = (why: RegExp) =>
  isStoreError(
    'incomplete',
    /could not list s3:\/\/backups\/etcd\/prod\/ completely/,
    why,
    /Check the server/,
  );

describe('an S3 listing is complete or fails', () => {
  let place: S3Fixture;

  before(async () => {
    place = await startS3Fixture();
    for (let from = 0; from < NAMES.length; from += 50) {
      await Promise.all(NAMES.slice(from, from + 50).map((name) => put(`etcd/prod/${name}`)));
    }
    await put('etcd/other/1');
  });
  beforeEach(() => place.proxy.reset());
  after(() => place[Symbol.asyncDispose]());

  const put = (Key: string) =>
    place.server.client.send(new PutObjectCommand({ Bucket: BUCKET, Key, Body: 'x' }));
  const listed = async () => (await place.store.list()).map(({ name }) => name);
  const refuses = (why: RegExp) => assert.rejects(place.store.list(), incomplete(why));

  test('an S3 listing without a token continues after the last key if the keys are in order', async () => {
    place.proxy.fail(pages(withoutToken));
    assert.deepEqual(await listed(), NAMES);
    assert.deepEqual(listOperations(place), ['ListObjectsV2', 'ListObjectsV2']);
  });

  test('an S3 listing without a token fails if the keys are not in order', async () => {
    place.proxy.fail(pages((text) => swapped(withoutToken(text))));
    await refuses(/not where the next page starts/);
  });

  test('an S3 listing without a token fails if the server starts again each time', async () => {
    let first = '';
    place.proxy.fail(pages((text) => (first ||= withoutToken(text))));
    await refuses(/does not continue after "etcd\/prod\/00999"/);
  });

  test('an S3 listing fails if an empty page reports more, without a token', async () => {
    place.proxy.fail(pages((text) => truncated(emptied(withoutToken(text)))));
    await refuses(/not where the next page starts/);
  });

  test('an S3 listing fails if the server does not report whether there is more', async () => {
    for (const said of [
      '',
      '<IsTruncated/>',
      '<IsTruncated> true </IsTruncated>',
      '<IsTruncated>1</IsTruncated>',
    ]) {
      place.proxy.fail(pages((text) => text.replace(/<IsTruncated>\w+<\/IsTruncated>/, said)));
      await assert.rejects(
        place.store.list(),
        isStoreError('not-a-store', /its listing does not indicate whether there are more pages/),
      );
    }
  });

  test('an S3 listing fails if the same page arrives with a new token each time', async () => {
    place.proxy.fail(pages((text) => endless(text, listOperations(place).length)));
    await assert.rejects(clusters(), isStoreError('incomplete', /101 pages in a row/));
  });

  test('an S3 listing fails if the server refers to the same page again', async () => {
    let first = '';
    place.proxy.fail(pages((text) => (first ||= text)));
    await refuses(/has "00000" twice/);
    first = '';
    await assert.rejects(
      place.store.list(() => false),
      incomplete(/back to an earlier page/),
    );
  });

  test('an S3 listing fails if empty pages never end', async () => {
    place.proxy.fail(pages((text, count) => endless(emptied(text), count)));
    await assert.rejects(
      place.open({ cluster: 'other' }).list(),
      isStoreError('incomplete', /101 pages in a row/),
    );
  });

  test('an S3 listing accepts an empty last page, as some real servers send', async () => {
    const more = '<NextContinuationToken>etcd/prod/01499</NextContinuationToken>';
    place.proxy.fail(
      pages((text, count) => (count === 1 ? truncated(text).replace('</IsTruncated>', `$&${more}`) : text)),
    );
    assert.deepEqual(await listed(), NAMES);
    assert.equal(listOperations(place).length, 3);
  });

  test('an S3 listing fails if it has keys of another prefix', async () => {
    place.proxy.fail(pages((text) => text.replaceAll('<Key>etcd/prod/', '<Key>etcd/other/')));
    await refuses(/from another prefix/);
  });

  test('an S3 listing fails if a size is missing or not a number', async () => {
    for (const size of ['', '<Size>many</Size>']) {
      place.proxy.fail(pages((text) => text.replace(/<Size>1<\/Size>/, size)));
      await refuses(/the size of "00000"/);
    }
  });

  test('an S3 listing fails if its response is truncated', async () => {
    place.proxy.fail(pages((text) => text.slice(0, text.length / 2)));
    await assert.rejects(place.store.list(), isStoreError('not-a-store', /its response cannot be read/));
  });

  test('the list of clusters in S3 is complete or fails', async () => {
    assert.deepEqual(await clusters(), ['other', 'prod']);
    place.proxy.fail(pages((text) => truncated(withoutToken(text))));
    await assert.rejects(clusters(), isStoreError('incomplete'));
    place.proxy.fail(pages((text) => text.replaceAll('<Prefix>etcd/', '<Prefix>elsewhere/')));
    await assert.rejects(clusters(), isStoreError('incomplete', /from another prefix/));
  });

  test("the list of unfinished S3 uploads follows the server's markers, and is complete or fails", async () => {
    const later = place.open({ now: () => Date.now() + YEAR_MS });
    const begin = (name: string) =>
      place.server.client.send(
        new CreateMultipartUploadCommand({ Bucket: BUCKET, Key: `etcd/prod/${name}` }),
      );
    await begin('one');
    const rest = () => later.removeLeftovers(0, (name) => name === 'never');
    place.proxy.fail(pages(truncated, 'ListMultipartUploads'));
    await assert.rejects(rest(), isStoreError('incomplete', /more unfinished uploads.*next page/));
    place.proxy.fail(
      pages(
        (text) =>
          truncated(text)
            .replaceAll(/<Next\w+Marker>[^<]*<\/Next\w+Marker>/g, '')
            .replace('<IsTruncated>', '<NextKeyMarker>etcd/prod/one</NextKeyMarker><IsTruncated>'),
        'ListMultipartUploads',
      ),
    );
    await assert.rejects(rest(), isStoreError('incomplete', /back to an earlier page/));
    place.proxy.reset();
    assert.deepEqual(await later.removeLeftovers(0, (name) => name === 'one'), ['one']);
  });

  test('an S3 listing keeps no unwanted names in memory', async () => {
    assert.deepEqual(
      (await place.store.list((name) => name.startsWith('0000'))).map(({ name }) => name),
      NAMES.slice(0, 10),
    );
  });
});
