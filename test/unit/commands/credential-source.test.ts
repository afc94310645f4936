import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePort } from '../../support/util/free-port.ts';
import { runJob } from '../../support/process/run-job.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';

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
    const { lines } = await runJob({ ...env, ETCDCTL_ENDPOINTS: nobody, CLUSTER_NAME: 'prod' });
    const started = lines.find(({ msg }) => msg === 'run started');
    assert.equal(started?.credentialsFrom, source);
  });
}
