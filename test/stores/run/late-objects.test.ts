import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { runJob } from '../../support/process/run-job.ts';
import type { FaultRule, S3Proxy } from '../../support/proxies/s3-proxy.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { startEtcdAndCloud } from '../../support/stores/etcd-and-cloud.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { refuse } from '../faults.ts';
import { S3_STORE, startProxiedS3 } from '../s3/setup.ts';

/** Hides each object until it was read so many times after it was written. */
const hideObjects =
  ({ requests }: S3Proxy, reads: number): FaultRule =>
  ({ operation, key }) => {
    const operations = requests.filter((one) => one.key === key).map((one) => one.operation);
    const since = operations.slice(operations.lastIndexOf('PutObject'));
    const isHidden = since.filter((one) => one === 'GetObject').length <= reads;
    return /^(Get|Head)Object$/.test(operation) && isHidden ? refuse(404, 'NoSuchKey') : undefined;
  };

describe('a bucket that shows new objects late', { concurrency: true }, () => {
  test('a run and check wait for a new object', async () => {
    await using server = await startProxiedS3();
    await using fixture = await startEtcdAndCloud(S3_STORE, server, 1);
    server.proxy.fail(hideObjects(server.proxy, 3));
    assertRunEnded(await runJob(fixture.env(BACKUP_ONLY)), 0, 'nothing-needed');
    const { code, stdout } = await runJob(fixture.env(), { args: ['check'] });
    assert.equal(code, 0, stdout);
    assert.equal((await server.keys()).length, 2);
  });

  test('a run fails and leaves nothing if its object never appears', async () => {
    await using server = await startProxiedS3();
    await using fixture = await startEtcdAndCloud(S3_STORE, server, 1);
    await fixture.assertRunFails(hideObjects(server.proxy, Infinity), 'store-failed');
    await fixture.assertEmpty();
  });

  test('check fails and leaves nothing if its object never appears', async () => {
    await using server = await startProxiedS3();
    await using fixture = await startEtcdAndCloud(S3_STORE, server, 1);
    server.proxy.fail(hideObjects(server.proxy, Infinity));
    const { code, stdout } = await runJob(fixture.env(), { args: ['check', '-o', 'json'] });
    assert.equal(code, 4, stdout);
    assertMentions(stdout, 'store-failed');
    await fixture.assertEmpty();
  });
});
