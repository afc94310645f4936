import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadConfig, readConfiguration } from '../../src/config/config.ts';
import { readNotifySettings } from '../../src/config/sinks.ts';
import { parseAzureStore } from '../../src/config/stores/azure-store.ts';
import { parseGcsStore } from '../../src/config/stores/gcs-store.ts';
import { discover } from '../../src/etcd/cluster/discover.ts';
import { probeCluster } from '../../src/guard/observe/probe.ts';
import { sendHeartbeat } from '../../src/sinks/heartbeat.ts';
import { sendMetrics } from '../../src/sinks/metrics.ts';
import { notify } from '../../src/sinks/notify.ts';
import { post } from '../../src/sinks/send.ts';
import { createRedactor } from '../../src/util/redact.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { runInProcess } from '../support/process/in-process-command.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { startTcpProxy, type TcpProxy } from '../support/proxies/tcp-proxy.ts';
import { buildConnectionString, startAzure } from '../support/stores/azure-server.ts';
import { neverAbort } from '../support/stores/file-store.ts';
import { startGcs } from '../support/stores/gcs-server.ts';
import { startS3 } from '../support/stores/s3-server.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { startPushgateway } from '../support/tools/pushgateway.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { share, startHttpServer } from './fixtures.ts';
import { openBucket } from './open-bucket.ts';

// The first contact with each outside service survives two seconds of refused connections. The clouds' token services,
// the heartbeat monitor and the chat are mocks. late-network.long.test.ts adds DNS and a firewall.

const etcd = share(await startTcpProxiedCluster());
const s3 = share(await startS3());
const gcs = share(await startGcs());
const azure = share(await startAzure());
const gateway = share(await startPushgateway());
const folder = share(await scratchFolder('late-network'));
const tokenFile = join(folder.path, 'token');
await writeFile(tokenFile, 'token');

const EXPIRY = '2099-01-01T00:00:00Z';
const STS_RESPONSE = `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
<AccessKeyId>key</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken>
<Expiration>${EXPIRY}</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`;
const AWS_ROLE = { AccessKeyId: 'key', SecretAccessKey: 'secret', Token: 'session', Expiration: EXPIRY };

// The real servers refuse the tokens of a mock.
const EMPTY_BUCKET =
  '<ListBucketResult><Name>backups</Name><IsTruncated>false</IsTruncated></ListBucketResult>';
const EMPTY_CONTAINER =
  '<?xml version="1.0"?><EnumerationResults><Blobs></Blobs><NextMarker /></EnumerationResults>';

const mock = share(
  await startHttpServer((response, { url = '' }, body) => {
    if (body.includes('AssumeRole')) return response.end(STS_RESPONSE);
    // AWS's metadata service first returns a session token, and then the name of the role.
    if (/api\/token$|credentials\/$/.test(url)) return response.end('role');
    if (url.includes('list-type')) return response.end(EMPTY_BUCKET);
    if (url.includes('comp=list')) return response.end(EMPTY_CONTAINER);
    return response.end(JSON.stringify({ ...AWS_ROLE, access_token: 'token', expires_in: 3599 }));
  }),
);

const signal = neverAbort();

/** Asserts that the contact succeeds although the proxies refuse connections at first. */
async function assertWaits(proxies: readonly TcpProxy[], contact: () => Promise<void>): Promise<void> {
  await contact(); // loads the code, which could otherwise take the entire two seconds
  await Promise.all(proxies.map((proxy) => proxy.refuse()));
  const opened = sleep(2000).then(() => Promise.all(proxies.map((proxy) => proxy.reset())));
  try {
    await contact();
  } finally {
    await opened;
  }
}

function testService(service: string, target: string, contact: (url: string) => Promise<void>): void {
  test(`${service} is waited for`, async () => {
    await using proxy = await startTcpProxy(target);
    await assertWaits([proxy], () => contact(proxy.url));
  });
}

async function listStore(store: string, env: Record<string, string>): Promise<void> {
  const { code, stderr } = await runInProcess(['list'], { ...env, BACKUP_STORE: store, CLUSTER_NAME: 'a' });
  assert.equal(code, 0, stderr);
}

const listBucket = (env: Record<string, string>) => listStore('s3://backups?forcePathStyle=true', env);

const loadEtcd = (env: Record<string, string>) => loadConfig({ ...env, BACKUP_STORE: 'file:///unused' }).etcd;

async function findAllMembers(env: Record<string, string>): Promise<void> {
  const [client, { members }] = await Promise.all([
    discover(loadEtcd(env), signal),
    probeCluster(loadEtcd(env), undefined, signal),
  ]);
  client.close();
  assert.deepEqual([client.connections.size, members.filter(({ status }) => status).length], [3, 3]);
}

describe('etcd or a cloud refuses connections for two seconds', { concurrency: true }, () => {
  test('a run and the guard wait for each member, whether it is configured or advertised', async () => {
    const { proxies } = etcd;
    const urls = proxies.map(({ url }) => url);
    const patient = { ETCDCTL_DIAL_TIMEOUT: '1m' };
    await assertWaits(proxies, () => findAllMembers({ ...patient, ETCDCTL_ENDPOINTS: urls.join() }));
    await assertWaits(proxies.slice(1), () =>
      findAllMembers({ ...patient, ETCDCTL_ENDPOINTS: urls[0] ?? '' }),
    );
  });

  testService('Google Cloud Storage', gcs.url, (url) =>
    listStore('gs://backups', { ...gcs.env, STORAGE_EMULATOR_HOST: url }),
  );
  testService('Azure Blob Storage', azure.proxy.url, (url) =>
    listStore('azblob://backups', { AZURE_STORAGE_CONNECTION_STRING: buildConnectionString(url) }),
  );
  testService("Google's metadata server", mock.url, async (url) => {
    const access = { endpoint: gcs.url, credentials: { kind: 'metadata', host: new URL(url).host } } as const;
    await openBucket({ config: { ...parseGcsStore('gs://backups'), access }, cluster: 'a', signal }).list();
  });
  testService("Azure's token service", mock.url, async (authority) => {
    const credentials = { kind: 'federated', clientId: 'a', tenantId: 'a', authority, tokenFile } as const;
    const config = { ...parseAzureStore('azblob://backups'), access: { endpoint: mock.url, credentials } };
    await openBucket({ config, cluster: 'a', signal }).list();
  });
});

// One at a time, because the SDK reads its variables from this process.
describe('AWS refuses connections for two seconds', { concurrency: false }, () => {
  const withoutKeys = { ...s3.env(mock.url), AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' };
  const listWith = (env: Record<string, string>) => listBucket({ ...withoutKeys, ...env });

  testService('S3', s3.url, (url) => listBucket(s3.env(url)));
  testService('STS', mock.url, (url) =>
    listWith({
      AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/etcd-upkeep',
      AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile,
      AWS_ENDPOINT_URL_STS: url,
    }),
  );
  testService('the credentials agent of a pod', mock.url, (url) =>
    listWith({ AWS_CONTAINER_CREDENTIALS_FULL_URI: url }),
  );
  testService('the metadata service of a machine', mock.url, (url) =>
    listWith({ AWS_EC2_METADATA_DISABLED: 'false', AWS_EC2_METADATA_SERVICE_ENDPOINT: url }),
  );
});

describe('a sink refuses connections for two seconds', { concurrency: true }, () => {
  testService('the Pushgateway', gateway.url, async (url) => {
    const batch = { job: 'test', action: 'push', metrics: [], subject: {}, cluster: 'a' };
    const { sinks } = readConfiguration({ METRICS_PUSHGATEWAY_URL: url }).reporting;
    assert.deepEqual(await sendMetrics(batch, sinks, signal), []);
  });
  testService('a heartbeat monitor', mock.url, (url) =>
    sendHeartbeat(new URL(url), { exitCode: 0 }, { signal }),
  );
  testService('a chat', mock.url, async (url) => {
    const message = { command: 'run', cluster: 'a', summary: 'Failed.', isProblem: true, report: {} };
    const { sinks } = readNotifySettings({ NOTIFY_WEBHOOK_URL: url });
    assert.deepEqual(await notify(message, sinks, { redactor: createRedactor([]), signal }), []);
  });
});

test('a rejected certificate is not waited for', { timeout: 60_000 }, async () => {
  await using secure = await startCluster({ tls: true });
  const stranger = await createAuthority(folder.path);
  const client = await stranger.client({ name: 'client' });
  for (const [errorCode, files] of [
    ['etcd-ca-untrusted', { ETCDCTL_CACERT: stranger.ca }],
    ['etcd-client-cert-rejected', { ETCDCTL_CERT: client.cert, ETCDCTL_KEY: client.key }],
  ] as const) {
    const env = { ...secure.env, ...files, ETCDCTL_DIAL_TIMEOUT: '1h' };
    await assert.rejects(discover(loadEtcd(env), signal), { errorCode });
    await assert.rejects(probeCluster(loadEtcd(env), undefined, signal), { errorCode });
  }

  await using sink = await startHttpServer(undefined, await stranger.server({ name: 'server' }));
  await assert.rejects(post({ url: new URL(sink.url) }, { signal }), /certificate/);
  assert.equal(sink.countConnections(), 1);
});
