import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePort } from '../../support/util/free-port.ts';
import { runJob } from '../../support/process/run-job.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

// The AWS SDK warns through `console.warn`, in two lines, that a token and its file are both set.
test('the console output of a library goes through the print functions', async () => {
  await using scratch = await scratchFolder('library');
  const token = join(scratch.path, 'token');
  await writeFile(token, 'one');
  const url = `http://127.0.0.1:${await freePort()}`;
  const env = {
    ...buildAwsEnv(url, { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' }),
    AWS_CONTAINER_CREDENTIALS_FULL_URI: url,
    AWS_CONTAINER_AUTHORIZATION_TOKEN: 'other',
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: token,
    BACKUP_STORE: 's3://backups/etcd?forcePathStyle=true',
    CLUSTER_NAME: 'prod',
  };
  const { stderr, stdout } = await runJob(env, { args: ['list'] });
  const lines = stderr.trim().split('\n');
  assert.equal(stdout, '');
  assert.equal(lines.length, 3, stderr);
  assert.match(lines[0] ?? '', /^warning: .*you have set both awsContainerAuthorizationToken and/);
  assert.match(lines[1] ?? '', /^warning: .*will take precedence/);
  assert.match(lines[2] ?? '', /^etcd-upkeep: no credentials were found/);
});
