import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { once } from 'node:events';
import { test } from 'node:test';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';
import { freePort } from '../../support/util/free-port.ts';
import { assertMentions } from '../../support/util/mentions.ts';

// A server that refuses a bucket in the path, as some clouds do. None of the real servers of the tests can do that.

const EMPTY_LISTING = '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>';
const LIST = { args: ['list'], nodeArgs: ['--import=./test/support/process/loopback-dns.ts'] };

for (const code of ['SecondLevelDomainForbidden', 'PathStyleDomainForbidden', 'AccessDenied'])
  test(`if a server refuses a bucket in the path with ${code}, the advice names forcePathStyle, and works`, async () => {
    const port = await freePort();
    await using server = createServer(({ headers }, response) => {
      if (headers.host?.startsWith('backups.')) response.end(EMPTY_LISTING);
      else response.writeHead(403).end(`<Error><Code>${code}</Code></Error>`);
    });
    await once(server.listen(port, '127.0.0.1'), 'listening');
    const env = { ...buildAwsEnv(`http://s3.test:${port}`), CLUSTER_NAME: 'prod' };

    const refused = await runJob({ ...env, BACKUP_STORE: 's3://backups/etcd?forcePathStyle=true' }, LIST);
    assertMentions(assertCommandEnded(refused, 4).stderr, 'remove forcePathStyle');
    assert.equal(refused.stderr.includes('s3:ListBucket'), code === 'AccessDenied');
    assertCommandEnded(await runJob({ ...env, BACKUP_STORE: 's3://backups/etcd' }, LIST), 0);
  });
