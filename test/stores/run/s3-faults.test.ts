import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { startEtcdAndCloud, TWO_PARTS } from '../../support/stores/etcd-and-cloud.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { HANG, injectAt } from '../faults.ts';
import { listOperations, S3_STORE, startProxiedS3 } from '../s3/setup.ts';

const backdateUploads = (xml: string): string => xml.replaceAll(/<Initiated>\d{4}/g, '<Initiated>2020');

// These tests mostly wait for retries and timeouts. So they run concurrently, each with its own cluster and server.
describe('a backup to S3', { concurrency: 3 }, () => {
  test('a backup to S3 stays after a timeout or a signal while the server hangs during pruning', async () => {
    await using server = await startProxiedS3();
    await using fixture = await startEtcdAndCloud(S3_STORE, server, 1);
    const env = fixture.env({ ...BACKUP_ONLY, BACKUP_KEEP_LAST: '1' });
    const hangAfterBackup = (name: string): void => {
      server.proxy.reset();
      server.proxy.fail(({ operation }) => {
        const isStored = server.proxy.requests.some(
          (one) => one.operation === 'PutObject' && one.key.endsWith('.json'),
        );
        return operation === name && isStored ? HANG : undefined;
      });
    };
    // The first run has nothing to delete.
    for (const operation of ['ListObjectsV2', 'DeleteObject']) {
      hangAfterBackup(operation);
      const report = assertRunEnded(await runJob({ ...env, BACKUP_TIMEOUT: '9s' }), 5, 'partial');
      assertSteps(report, { backup: 'done', prune: ['failed', 'backup-timeout'] });
    }
    hangAfterBackup('DeleteObject');
    await using job = await startJob(env);
    await waitUntil('the run prunes', () => listOperations(server).includes('DeleteObject'));
    job.kill('SIGTERM');
    assertRunEnded(await job.finished, 143, 'aborted', 'interrupted');
    assert.equal((await server.keys()).length, 6);
  });

  test('a backup to S3 fails if the server dies, and the next run aborts its upload', async () => {
    await using server = await startProxiedS3();
    await using fixture = await startEtcdAndCloud(S3_STORE, server);
    await fixture.assertRunFails(
      ({ part }) => (part === 2 ? server.kill().then(() => undefined) : undefined),
      'store-unreachable',
    );
    await server.start();
    assert.deepEqual([await server.keys(), (await server.uploads()).length], [[], 1]);
    // A run aborts only uploads that are older than BACKUP_TIMEOUT.
    server.proxy.fail(injectAt('ListMultipartUploads', { kind: 'change', body: backdateUploads }));
    const next = await runJob(fixture.env(BACKUP_ONLY));
    assertRunEnded(next, 0, 'nothing-needed');
    assert.ok(next.lines.some(hasMessage('temporary file of a dead run deleted')));
    assert.deepEqual([(await server.keys()).length, await server.uploads()], [2, []]);
  });

  const TIMEOUT = { BACKUP_TIMEOUT: '4s' };
  for (const [operation, fault, keys, code, extra] of [
    ['UploadPart', { kind: 'reset' }, TWO_PARTS, 'store-unreachable', {}],
    ['UploadPart', HANG, TWO_PARTS, 'backup-timeout', TIMEOUT],
    ['CompleteMultipartUpload', HANG, TWO_PARTS, 'backup-timeout', TIMEOUT],
    ['ListMultipartUploads', HANG, 1, 'backup-timeout', TIMEOUT],
    ['PutObject', HANG, 1, 'backup-timeout', TIMEOUT],
    ['GetObject', HANG, 1, 'backup-timeout', TIMEOUT],
  ] as const) {
    test(`a backup to S3 fails and leaves nothing after a ${fault.kind} at every ${operation}`, async () => {
      await using server = await startProxiedS3();
      await using fixture = await startEtcdAndCloud(S3_STORE, server, keys);
      await fixture.assertRunFails(injectAt(operation, fault), code, extra);
      await fixture.assertEmpty();
    });
  }
});
