import assert from 'node:assert/strict';
import { beforeEach, test } from 'node:test';
import { isBackupFile } from '../../../src/backup/catalog.ts';
import { isStoreError, NAME } from '../../support/stores/file-store.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { listNames } from '../conformance/root.ts';
import { S3_DENIED } from '../faults.ts';
import { share } from '../fixtures.ts';
import { KEY, listOperations, listS3Clusters, startS3Fixture } from './setup.ts';

const server = share(await startS3Fixture());
const { proxy, store } = server;
beforeEach(() => server.clear().then(() => proxy.reset()));

const put = (...keys: string[]) => server.putMany(keys.map((key) => [key, 'x']));

test('the clusters in an S3 bucket are the prefixes that have a backup', async () => {
  put(
    ...['etcd/prod', 'etcd/.hidden', 'etcd/#recycle/prod', 'b/etcd/a', 'top'].map(
      (path) => `${path}/${NAME}`,
    ),
  );
  put('etcd/logs/today.txt', 'etcd/lost+found/deeper/file');
  for (const [path, names] of Object.entries({ etcd: ['prod'], 'b/etcd': ['a'], none: [] }))
    assert.deepEqual(await listS3Clusters(`backups/${path}`, isBackupFile), { names, unreadable: [] });
  assert.deepEqual(await listNames(server.open({ cluster: 'top', prefix: '' })), [NAME]);
  await assert.rejects(listS3Clusters('nowhere'), isStoreError('no-store'));
});

test('an S3 prefix that the credentials may not list is named, and so are the clusters beside it', async () => {
  put(`etcd/open/${NAME}`, `etcd/closed/${NAME}`);
  proxy.fail(({ prefix }) => (prefix === 'etcd/closed/' ? S3_DENIED : undefined));
  const { names, unreadable } = await listS3Clusters('backups/etcd', isBackupFile);
  assert.deepEqual([names, unreadable.map(({ name }) => name)], [['open'], ['closed']]);
  assertMentions(unreadable[0]?.problem, '/etcd/closed/', 's3:ListBucket');
});

test('prepare writes no object to an S3 bucket, whose free space is unlimited', async () => {
  await store.prepare();
  assert.equal(await store.readFreeBytes(), undefined);
  assert.deepEqual(listOperations(server), [
    'ListObjectsV2',
    'CreateMultipartUpload',
    'AbortMultipartUpload',
  ]);
});

test("this cluster's unfinished uploads are aborted in MinIO, which lists no uploads by prefix", async () => {
  const other = `etcd/produce/${NAME}`;
  for (const key of [KEY, other]) await server.beginUpload(key);
  proxy.fail(({ prefix }) => ({
    kind: 'change',
    body: (text) => (prefix ? text.replace(/<Upload>.*<\/Upload>/s, '') : text),
    headers: { server: 'MinIO' },
  }));
  const later = server.open({ now: () => Date.now() + 61_000 });
  assert.deepEqual(await later.removeLeftovers(60_000, isBackupFile), [NAME]);
  assert.deepEqual(await server.uploads(), [other]);
});

test("unfinished S3 uploads of this cluster's killed runs are aborted", async () => {
  const ours = [KEY, 'etcd/prod/.etcd-upkeep-probe'];
  const others = [`etcd/produce/${NAME}`, `etcd/${NAME}`, 'etcd/prod/of-another-tool', `etcd/prod/x/${NAME}`];
  for (const key of [...ours, ...others]) await server.beginUpload(key);
  assert.deepEqual(await store.removeLeftovers(60_000, isBackupFile), []);
  const later = server.open({ now: () => Date.now() + 61_000 });
  assert.deepEqual((await later.removeLeftovers(60_000, isBackupFile)).toSorted(), [
    '.etcd-upkeep-probe',
    NAME,
  ]);
  assert.deepEqual(await server.uploads(), others.toSorted());
});
