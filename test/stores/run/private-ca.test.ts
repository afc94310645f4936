import assert from 'node:assert/strict';
import { copyFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { getJobScript, runJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { startHttpProxy } from '../../support/proxies/http-proxy.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { share, startHttpServer } from '../fixtures.ts';

// A company's CA has signed the bucket, the chat and the heartbeat monitor.

const scratch = share(await scratchFolder('private-ca'));
const company = await createAuthority(scratch.path, 'company');
const other = await createAuthority(scratch.path, 'other');
const certificate = await company.server({ name: 'server', hosts: ['127.0.0.1', 's3.test'] });
const cluster = share(await startCluster({ tls: true }));
const s3 = share(await startS3({ tls: certificate }));
const sinks = share(await startHttpServer(undefined, certificate));
await cluster.etcdctl('put', 'key', 'value'); // an empty cluster causes a warning

const env = {
  ...cluster.env,
  ...BACKUP_ONLY,
  ...s3.env(),
  BACKUP_STORE: `s3://${s3.bucket}?forcePathStyle=true`,
  CLUSTER_NAME: 'prod',
  HEARTBEAT_URL: sinks.url,
  NOTIFY_WEBHOOK_URL: sinks.url,
  NOTIFY_ON: 'always',
};

async function assertReachesAll(more: Record<string, string>): Promise<void> {
  sinks.requests.length = 0;
  const result = await runJob({ ...env, ...more });
  assert.deepEqual(assertRunEnded(result, 0, 'nothing-needed').warnings, []);
  assert.deepEqual([sinks.requests.length, result.stderr], [2, '']);
}

test("AWS_CA_BUNDLE does not apply to sinks, and their warnings name the chart's values that help", async () => {
  const bundle = { AWS_CA_BUNDLE: company.ca };
  const { warnings } = assertRunEnded(await runJob({ ...env, ...bundle }), 0, 'nothing-needed');
  assert.equal(warnings.length, 2);
  for (const warning of warnings) assertMentions(JSON.stringify(warning), 'NODE_EXTRA_CA_CERTS', 'extraEnv');
  await assertReachesAll({ ...bundle, NODE_EXTRA_CA_CERTS: company.ca });
});

test('the bucket and the sinks trust SSL_CERT_FILE', () => assertReachesAll({ SSL_CERT_FILE: company.ca }));

test('NODE_EXTRA_CA_CERTS is still trusted if SSL_CERT_FILE has another CA, or is missing', async () => {
  for (const SSL_CERT_FILE of [other.ca, join(scratch.path, 'missing')])
    await assertReachesAll({ SSL_CERT_FILE, NODE_EXTRA_CA_CERTS: company.ca });
});

test('the bucket and the sinks trust a CA in /etc/ssl/certs', async () => {
  const certs = join(scratch.path, 'certs');
  await mkdir(certs);
  await copyFile(company.ca, join(certs, 'ca-certificates.crt'));
  sinks.requests.length = 0;
  const script = 'mount --bind "$0" /etc/ssl/certs && exec "$@"';
  await runProgram('unshare', ['--mount', 'sh', '-c', script, certs, process.execPath, getJobScript()], {
    cwd: REPOSITORY,
    env: plainEnv({ ...env, TERMINATION_LOG: join(scratch.path, 'termination-log') }),
  });
  assert.equal(sinks.requests.length, 2);
});

test("an https:// proxy is trusted by the system's CAs, although the bucket has its own", async () => {
  await using proxy = await startHttpProxy({ tls: await other.server({ name: 'proxy' }) });
  const bucket = { ...s3.env(s3.url.replace('127.0.0.1', 's3.test')), AWS_CA_BUNDLE: company.ca };
  const proxied = { ...env, ...bucket, HTTPS_PROXY: proxy.url, SSL_CERT_FILE: other.ca };
  const { code, stderr } = await runJob(proxied, { args: ['list'] });
  assert.equal(code, 0, stderr);
});

test('a CA that is set for the bucket or for etcd stays the only one', async () => {
  const bucket = { AWS_CA_BUNDLE: other.ca, SSL_CERT_FILE: company.ca };
  // It is not used for loopback, but makes the job load the system's CAs first.
  await using proxy = await startHttpProxy({ tls: certificate });
  const loaded = { ...env, HTTPS_PROXY: proxy.url };
  assertRunEnded(await runJob({ ...loaded, ...bucket }), 4, 'failed', 'store-unreachable');
  const etcd = { ETCDCTL_CACERT: other.ca, SSL_CERT_FILE: cluster.env.ETCDCTL_CACERT ?? '' };
  assertRunEnded(await runJob({ ...env, ...etcd }), 3, 'failed', 'etcd-ca-untrusted');
});
