import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { after, test } from 'node:test';
import type { ClusterOptions } from '../../support/etcd/cluster-layout.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../../support/etcd/full-cluster.ts';
import { runJson } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { startGrpcProxy } from '../../support/proxies/grpc-proxy.ts';
import { assertCheck } from '../../support/run/check.ts';
import { getReport } from '../../support/run/report.ts';
import { startAzure } from '../../support/stores/azure-server.ts';
import { startGcs } from '../../support/stores/gcs-server.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const scratch = await scratchFolder('check');
after(() => scratch[Symbol.asyncDispose]());
const store = { BACKUP_STORE: `file://${scratch.path}` };

/** A cluster without keys gives a warning. */
async function startWithKey(options?: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(options);
  await cluster.etcdctl('put', 'key', 'value');
  return cluster;
}

for (const version of ['3.4', '3.5', '3.7'] as const) {
  test(`check distinguishes root from a user with all keys on etcd ${version}`, async () => {
    const auth = { user: 'root', password: 'secret-of-root' };
    await using cluster = await startWithKey({ version, auth });
    const env = { ...cluster.env, ...store, DEFRAG_ENABLED: 'false' };
    assert.match(await assertCheck(env, 0), /^ok permissions m0/m);
    await cluster.etcdctl('user', 'add', 'writer:secret-of-writer');
    await cluster.etcdctl('role', 'add', 'writer');
    await cluster.etcdctl('role', 'grant-permission', 'writer', 'readwrite', '', '--prefix');
    await cluster.etcdctl('user', 'grant-role', 'writer', 'writer');
    const writer = { ...env, ETCDCTL_USER: 'writer', ETCDCTL_PASSWORD: 'secret-of-writer' };
    const { checks } = await runJson(['check'], writer, 2);
    assert.partialDeepStrictEqual(checks, [{ status: 'failed', code: 'etcd-access-denied' }]);
  });
}

test('check names mixed versions, a member that is down, and a lost quorum', async () => {
  await using cluster = await startWithKey({ size: 3, version: ['3.5', '3.5', '3.6'] });
  const env = { ...cluster.env, ...store, ETCDCTL_DIAL_TIMEOUT: '3s', ETCDCTL_COMMAND_TIMEOUT: '6s' };
  assertMentions(JSON.stringify(await runJson(['check'], env, 0)), 'etcd-upgrade-unfinished');
  await cluster.member(2).stop();
  await cluster.leader();
  await assertCheck(env, 5, 'failed member m2: member-unreachable');
  await cluster.member(1).stop();
  const { checks } = await runJson(['check'], env, 5);
  assert.partialDeepStrictEqual(checks, [
    { name: 'permissions m0', status: 'ok' },
    { name: 'member m1', status: 'failed' },
    { name: 'member m2', status: 'failed' },
    { name: 'store write', status: 'ok' },
  ]);
});

test('at NOSPACE, check exits with 5, and status predicts whether a run disarms the alarm', async () => {
  await using full = await startFullCluster();
  const env = { ...full.cluster.env, ...store, ...QUOTA_RULE_ONLY, DEFRAG_WAIT: '0s' };
  const { checks } = await runJson(['check'], env, 5);
  assert.partialDeepStrictEqual(checks, [{ name: 'quota', status: 'failed', code: 'etcd-nospace' }]);
  for (const [extra, would, status] of [
    [{ DEFRAG_ENABLED: 'false', COMPACTION_ENABLED: 'false' }, 'refuse', 'refused'],
    [{}, 'do', 'done'],
  ] as const) {
    assert.equal((await runJson(['status'], { ...env, ...extra }, 5)).steps.disarm.would, would);
    assert.equal(getReport(await runJob({ ...env, ...extra })).steps.disarm.status, status);
  }
});

test('check passes on Google Cloud Storage and Azure, and leaves nothing there', async () => {
  await using cluster = await startWithKey();
  await using gcs = await startGcs();
  await using azure = await startAzure();
  const stores = { BACKUP_STORE: 'gs://backups/etcd', BACKUP_COPY_STORE: 'azblob://backups/etcd' };
  const text = await assertCheck(
    { ...cluster.env, ...gcs.env, ...azure.env, ...stores, CLUSTER_NAME: 'prod' },
    0,
  );
  assert.match(text, /ok store write: [^]*ok store delete: [^]*ok copy write: [^]*ok copy delete: /);
  assert.deepEqual([await gcs.names(), gcs.unfinished(), await azure.names()], [[], [], []]);
});

test('check names a grpc-proxy, a compact_rev_key that is not a revision, and a member that was never started', async () => {
  await using cluster = await startWithKey();
  await using proxy = await startGrpcProxy([cluster.member(0).clientUrl], {});
  await assertCheck({ ...store, ETCDCTL_ENDPOINTS: proxy.url }, 3, 'failed etcd: etcd-endpoint-unusable');
  const env = { ...cluster.env, ...store };
  await cluster.etcdctl('put', 'compact_rev_key', 'soon');
  await assertCheck(env, 5, 'failed compact: compact-key-unreadable');
  await cluster.etcdctl('del', 'compact_rev_key');
  const { id } = await cluster.addMember({ learner: true, start: false });
  await assertCheck(env, 0, `warning member ${id}: member-not-started`);
});

test('check names a proxy, an STS and a metadata server that do not respond', async () => {
  await using cluster = await startWithKey();
  const [closed, credentialServer] = ['http://127.0.0.1:1', '127.0.0.1:2'];
  const token = `${scratch.path}/token`;
  await writeFile(token, 'a-token');
  const role = {
    AWS_ACCESS_KEY_ID: '',
    AWS_SECRET_ACCESS_KEY: '',
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/backup',
    AWS_WEB_IDENTITY_TOKEN_FILE: token,
    AWS_ENDPOINT_URL_STS: `http://${credentialServer}`,
  };
  const s3 = { BACKUP_STORE: 's3://backups?forcePathStyle=true' };
  for (const [variables, cause] of [
    [{ ...s3, ...buildAwsEnv('https://s3.invalid'), HTTPS_PROXY: closed }, 'HTTPS_PROXY'],
    [{ ...s3, ...buildAwsEnv(closed, role) }, credentialServer],
    [{ BACKUP_STORE: 'gs://backups', GCE_METADATA_HOST: credentialServer }, credentialServer],
  ] as const) {
    const { checks } = await runJson(['check'], { ...cluster.env, CLUSTER_NAME: 'prod', ...variables }, 4);
    const listing = checks.find(({ name }: { name: string }) => name === 'store list');
    assert.equal(listing.code, 'store-unreachable', listing.message);
    assertMentions(listing.message, cause);
  }
});
