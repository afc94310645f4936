import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { CreateMultipartUploadCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { isBackupFile } from '../../../src/backup/catalog.ts';
import { parseS3Store } from '../../../src/config/stores/s3-store.ts';
import { listClusters } from '../../../src/storage/open.ts';
import { NAME, neverAbort, isStoreError } from '../../support/stores/file-store.ts';
import { BUCKET } from '../../support/stores/s3-server.ts';
import { KEY, listOperations, type S3Fixture, startS3Fixture } from './setup.ts';

describe('a bucket', () => {
  let place: S3Fixture;

  before(async () => {
    place = await startS3Fixture();
  });
  beforeEach(() => place.proxy.reset());
  after(() => place[Symbol.asyncDispose]());

  const put = (Key: string, Body = 'x') =>
    place.server.client.send(new PutObjectCommand({ Bucket: place.server.bucket, Key, Body }));
  const begin = (Key: string) =>
    place.server.client.send(new CreateMultipartUploadCommand({ Bucket: place.server.bucket, Key }));
  const namesOf = async (cluster: string, prefix?: string) => {
    const store = place.open({ cluster, ...(prefix !== undefined && { prefix }) });
    return (await store.list()).map(({ name }) => name);
  };

  test('each cluster in an S3 bucket sees only its own backups', async () => {
    for (const key of ['etcd/a/1', 'etcd/ab/2', 'etcd/a/deeper/3', 'etcd.a/4', 'a/5', 'b/etcd/a/6']) {
      await put(key);
    }
    assert.deepEqual(await namesOf('a'), ['1']);
    assert.deepEqual(await namesOf('ab'), ['2']);
    assert.deepEqual(await namesOf('b'), []);
    assert.deepEqual(await namesOf('a', ''), ['5']);
    await place.open({ cluster: 'a' }).remove('2');
    await place.open({ cluster: 'a' }).remove('1');
    assert.deepEqual(await namesOf('a'), []);
    assert.deepEqual(await namesOf('ab'), ['2']);
  });

  test('the clusters in an S3 bucket are listed', async () => {
    await put('etcd/prod/1');
    await put('etcd/.hidden/1');
    assert.deepEqual(await clustersBelow('/etcd'), ['ab', 'prod']);
    assert.deepEqual(await clustersBelow('/b/etcd'), ['a']);
    assert.deepEqual(await clustersBelow('/none'), []);
    await assert.rejects(
      listClusters(parseS3Store('s3://nowhere?forcePathStyle=true'), () => true, neverAbort()),
      isStoreError('no-store', /the bucket does not exist/),
    );
  });

  test('an S3 prefix without a backup is not a cluster', async () => {
    await put(`shared/prod/${NAME}`);
    await put('shared/logs/today.txt');
    await put(`shared/#recycle/prod/${NAME}`);
    await put('shared/lost+found/deeper/file');
    assert.deepEqual(await clustersBelow('/shared', isBackupFile), ['prod']);
  });

  test('an S3 prefix that the credentials may not list is named, and so are the clusters beside it', async () => {
    await put(`partly/open/${NAME}`);
    await put(`partly/closed/${NAME}`);
    place.proxy.fail(({ operation, prefix }) =>
      operation === 'ListObjectsV2' && prefix === 'partly/closed/'
        ? { kind: 'answer', status: 403, code: 'AccessDenied' }
        : undefined,
    );
    const store = parseS3Store(`s3://${BUCKET}/partly?forcePathStyle=true`);
    const { names, unreadable } = await listClusters(store, isBackupFile, neverAbort());
    assert.deepEqual(names, ['open']);
    assert.deepEqual(
      unreadable.map(({ name }) => name),
      ['closed'],
    );
    assert.match(String(unreadable[0]?.problem), /could not list .*\/partly\/closed\/: access denied/);
  });

  test('an S3 bucket is listed with one request per thousand objects', async () => {
    const store = place.open({ cluster: 'many' });
    const names = Array.from({ length: 2_001 }, (_, index) => String(index).padStart(5, '0'));
    for (let from = 0; from < names.length; from += 50) {
      await Promise.all(names.slice(from, from + 50).map((name) => put(`etcd/many/${name}`)));
    }
    assert.deepEqual(
      (await store.list()).map(({ name }) => name),
      names,
    );
    assert.deepEqual(listOperations(place), ['ListObjectsV2', 'ListObjectsV2', 'ListObjectsV2']);
  });

  test('prepare leaves an S3 bucket unchanged', async () => {
    const keys = await place.server.keys();
    await place.store.prepare();
    assert.deepEqual(listOperations(place), [
      'ListObjectsV2',
      'CreateMultipartUpload',
      'AbortMultipartUpload',
    ]);
    assert.deepEqual(await place.server.keys(), keys);
    assert.deepEqual(await place.server.uploads(), []);
  });

  test('an S3 bucket reports no limit of free space', async () => {
    assert.equal(await place.store.readFreeBytes(), undefined);
  });

  test("this cluster's unfinished uploads are aborted in MinIO, which lists no uploads by prefix", async () => {
    const other = `etcd/produce/${NAME}`;
    for (const key of [KEY, other]) await begin(key);
    place.proxy.fail(({ prefix }) => ({
      kind: 'change',
      body: (text) => (prefix ? text.replace(/<Upload>.*<\/Upload>/s, '') : text),
      headers: { server: 'MinIO' },
    }));
    const later = place.open({ now: () => Date.now() + 61_000 });
    assert.deepEqual(await later.removeLeftovers(60_000, isBackupFile), [NAME]);
    assert.deepEqual(await place.server.uploads(), [other]);
    await place.server.clear();
  });

  test("unfinished S3 uploads of this cluster's killed runs are aborted", async () => {
    const ours = [KEY, 'etcd/prod/.etcd-upkeep-probe'];
    const others = [
      `etcd/produce/${NAME}`,
      `etcd/${NAME}`,
      'etcd/prod/of-another-tool',
      `etcd/prod/x/${NAME}`,
    ];
    for (const key of [...ours, ...others]) await begin(key);
    assert.deepEqual(await place.store.removeLeftovers(60_000, isBackupFile), []);
    const later = place.open({ now: () => Date.now() + 61_000 });
    assert.deepEqual((await later.removeLeftovers(60_000, isBackupFile)).toSorted(), [
      '.etcd-upkeep-probe',
      NAME,
    ]);
    assert.deepEqual(await place.server.uploads(), others.toSorted());
    await place.server.clear();
  });
});

async function clustersBelow(path: string, isBackup: (name: string) => boolean = () => true) {
  const store = parseS3Store(`s3://${BUCKET}${path}?forcePathStyle=true`);
  return (await listClusters(store, isBackup, neverAbort())).names;
}
