import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { runJob } from '../../support/process/run-job.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';
import { freePort } from '../../support/util/free-port.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const nobody = `http://127.0.0.1:${await freePort()}`;

const CASES: Record<string, Record<string, string>> = {
  AWS_ACCESS_KEY_ID: { ...buildAwsEnv(nobody), BACKUP_STORE: 's3://backups/etcd' },
  STORAGE_EMULATOR_HOST: { STORAGE_EMULATOR_HOST: nobody, BACKUP_STORE: 'gs://backups/etcd' },
  AZURE_STORAGE_SAS_TOKEN: {
    AZURE_STORAGE_ACCOUNT: 'backups',
    AZURE_STORAGE_SERVICE_ENDPOINT: nobody,
    AZURE_STORAGE_SAS_TOKEN: 'sv=1&sig=abcdefgh',
    BACKUP_STORE: 'azblob://backups/etcd',
  },
};

for (const [source, env] of Object.entries(CASES)) {
  test(`the log of a run names ${source} as the source of the credentials for the store`, async () => {
    const { lines } = await runJob({
      ...env,
      ETCDCTL_ENDPOINTS: nobody,
      ETCDCTL_DIAL_TIMEOUT: '100ms',
      CLUSTER_NAME: 'prod',
    });
    const started = lines.find(({ msg }) => msg === 'run started');
    assert.equal(started?.credentialsFrom, source);
  });
}

/** Ways to a process's streams that the linter does not see; `src/main.ts` hands them to the printer, `src/log.ts` has its own. */
const STREAMS =
  /process\.std|writeSync|\bdest: [12]\b|createWriteStream|console\.|\/dev\/std|\/dev\/tty|node:(?:process|console|tty)\b/;

test('only the print functions and the log write to the process streams', () => {
  const files = globSync('src/**/*.ts').filter((file) =>
    STREAMS.test(withoutComments(readFileSync(file, 'utf8'))),
  );
  assert.deepEqual(files.toSorted(), ['src/log.ts', 'src/main.ts']);
});

const withoutComments = (text: string): string => text.replaceAll(/\/\*[^]*?\*\/|^\s*\/\/.*$/gm, '');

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
  const { stderr, stdout } = await runJob(env, { args: ['list'], isCold: true });
  const lines = stderr.trim().split('\n');
  assert.equal(stdout, '');
  assert.equal(lines.length, 3, stderr);
  assert.match(lines[0] ?? '', /^warning: .*you have set both awsContainerAuthorizationToken and/);
  assert.match(lines[1] ?? '', /^warning: .*will take precedence/);
  assert.match(lines[2] ?? '', /^etcd-upkeep: .*\[store-credentials-missing\]$/);
});
