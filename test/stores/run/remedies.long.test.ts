import assert from 'node:assert/strict';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { type CODE_GROUPS, explainCode, isCode } from '../../../src/codes.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { flipBitAfter } from '../../support/proxies/flip-bit.ts';
import { startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { startTcpProxiedCluster } from '../../support/proxies/tcp-proxied-cluster.ts';
import { getReport } from '../../support/run/report.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { injectAt, refuse } from '../faults.ts';
import { share } from '../fixtures.ts';
import { S3_STORE } from '../s3/setup.ts';

/** For each code of a failed connection or backup: causes it, does what the run advises, and expects the next run to succeed. */

type Env = Record<string, string>;

interface Steps {
  /** Expects a run to fail with the code, and its error or remedy to name what the test then changes. */
  fail: (env: Env, advice: string) => Promise<void>;
  succeed: (env: Env) => Promise<void>;
  store: string;
}

type Groups = typeof CODE_GROUPS;
type RunCode = keyof Groups['connection'] | keyof Groups['backup'];

const cluster = share(await startCluster({ tls: true }));
const { env } = cluster;
const { authority, ca } = cluster.pki ?? assert.fail('the cluster has no certificates');
const s3 = share(await startS3());
const front = share(await startS3Proxy(s3.url));
const bucket = { ...env, ...s3.env(front.url), BACKUP_STORE: S3_STORE };

/** Makes a member refuse snapshots until the run is repeated. */
const refuseSnapshots =
  (status: string, message: string) =>
  async ({ fail, succeed }: Steps) => {
    await using proxied = await startProxiedCluster();
    const headers = {
      ':status': 200,
      'content-type': 'application/grpc',
      'grpc-status': status,
      'grpc-message': message,
    };
    let isRefusing = true;
    proxied.before('Maintenance/Snapshot', async () =>
      isRefusing ? (stream) => stream.respond(headers, { endStream: true }) : undefined,
    );
    await fail(proxied.cluster.env, 'Retry');
    isRefusing = false;
    await succeed(proxied.cluster.env);
  };

/** A new code does not compile without a row. A string says why its remedy is not followed here. */
const REMEDIES: Record<RunCode, string | ((steps: Steps) => Promise<void>)> = {
  async 'config-invalid'({ fail, succeed }) {
    await fail({ ...bucket, CLUSTER_NAME: '' }, 'CLUSTER_NAME');
    await succeed(bucket);
  },
  async 'etcd-unreachable'({ fail, succeed }) {
    await using stopped = await startCluster({ unsafeNoFsync: false });
    await stopped.member(0).kill();
    await fail(stopped.env, 'running');
    await stopped.member(0).start();
    await stopped.etcdctl('put', 'ready', 'yes');
    await succeed(stopped.env);
  },
  async 'etcd-ca-untrusted'({ fail, succeed }) {
    const other = await createAuthority(join(cluster.folder, 'other'), 'kubernetes');
    await fail({ ...env, ETCDCTL_CACERT: other.ca }, 'ETCDCTL_CACERT');
    await succeed({ ...env, ETCDCTL_CACERT: ca });
  },
  async 'etcd-server-cert-invalid'({ fail, succeed }) {
    // The same socket, by an address that the certificate lacks.
    await fail(
      { ...env, ETCDCTL_ENDPOINTS: cluster.endpoints.replace('127.0.0.1', '[::ffff:127.0.0.1]') },
      '127.0.0.1',
    );
    await succeed(env);
  },
  async 'etcd-client-cert-rejected'({ fail, succeed }) {
    const expired = await authority.client({ name: 'expired', validity: 'expired' });
    await fail({ ...env, ETCDCTL_CERT: expired.cert, ETCDCTL_KEY: expired.key }, 'ETCDCTL_CERT');
    const renewed = await authority.client({ name: 'renewed' });
    await succeed({ ...env, ETCDCTL_CERT: renewed.cert, ETCDCTL_KEY: renewed.key });
  },
  async 'etcd-endpoint-unusable'({ fail, succeed }) {
    await using plain = await startCluster();
    await fail({ ETCDCTL_ENDPOINTS: plain.endpoints.replace('http:', 'https:') }, 'scheme');
    await succeed({ ETCDCTL_ENDPOINTS: plain.endpoints });
  },
  async 'etcd-access-denied'({ fail, succeed }) {
    await using closed = await startCluster({ auth: { user: 'root', password: 'first-password' } });
    await closed.etcdctl('user', 'add', 'upkeep:second-password');
    const user = { ...closed.env, ETCDCTL_USER: 'upkeep', ETCDCTL_PASSWORD: 'second-password' };
    await fail(user, 'root role');
    await closed.etcdctl('user', 'grant-role', 'upkeep', 'root');
    await succeed(user);
  },
  'etcd-token-rejected': refuseSnapshots('16', 'etcdserver: invalid auth token'),
  'etcd-is-kine': 'the remedy is another program',
  'etcd-request-failed': refuseSnapshots('13', 'internal error'),
  'cluster-ambiguous': 'a run only warns',

  async 'store-credentials-missing'({ fail, succeed }) {
    await fail({ ...bucket, AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' }, 'AWS_ACCESS_KEY_ID');
    await succeed(bucket);
  },
  async 'store-access-denied'({ fail, succeed, store }) {
    await fail({ ...bucket, AWS_SECRET_ACCESS_KEY: 'not-the-right-one' }, 'AWS_SECRET_ACCESS_KEY');
    await succeed(bucket);
    await using disk = await mountTmpfs(store, 'size=16m,ro');
    await fail(env, 'read-write');
    await disk.remount('rw');
    await succeed(env);
  },
  async 'store-unreachable'({ fail, succeed }) {
    await using secure = await startS3({ tls: await authority.server({ name: 's3' }) });
    await fail({ ...bucket, ...secure.env() }, 'AWS_CA_BUNDLE');
    await succeed({ ...bucket, ...secure.env(), AWS_CA_BUNDLE: ca });
  },
  async 'store-not-found'({ fail, succeed, store }) {
    const missing = { ...bucket, BACKUP_STORE: 's3://missing?forcePathStyle=true' };
    await fail(missing, 'create the bucket');
    await s3.client.send(new CreateBucketCommand({ Bucket: 'missing' }));
    await succeed(missing);
    await writeFile(join(store, 'prod'), '');
    await fail(env, 'Move');
    await rename(join(store, 'prod'), join(store, 'moved'));
    await succeed(env);
  },
  'store-full': 'test/etcd/small-store.long.test.ts follows it',
  async 'store-damages-data'({ fail, succeed }) {
    front.fail(injectAt('GetObject', { kind: 'flip', at: 100 }));
    await fail(bucket, 'proxies');
    await succeed({ ...bucket, ...s3.env(s3.url) });
  },
  'store-file-unexpected': 'a run takes another name, and warns',
  async 'store-failed'({ fail, succeed }) {
    front.fail(injectAt('PutObject', refuse(400, 'SomethingNew')));
    await fail(bucket, 'SomethingNew');
    front.reset();
    await succeed(bucket);
  },
  async 'backup-timeout'({ fail, succeed }) {
    await using slow = await startTcpProxiedCluster({ size: 1 });
    await fill(slow.cluster, { keys: 20, valueBytes: 100_000 });
    slow.proxies[0]?.throttle(1_000_000);
    await fail({ ...slow.cluster.env, BACKUP_TIMEOUT: '1s' }, 'BACKUP_TIMEOUT');
    await succeed({ ...slow.cluster.env, BACKUP_TIMEOUT: '5m' });
  },
  async 'snapshot-damaged'({ fail, succeed }) {
    await using noisy = await startTcpProxiedCluster({ size: 3 });
    await noisy.cluster.etcdctl('put', 'key', 'a marker in the snapshot');
    for (const proxy of noisy.proxies) proxy.tamper(flipBitAfter(Buffer.from('a marker'), 10));
    await fail(noisy.cluster.env, 'network');
    for (const proxy of noisy.proxies) await proxy.reset();
    await succeed(noisy.cluster.env);
  },
  'database-damaged': 'the remedy is a restore, which test/etcd/restore covers',
};

for (const [code, follow] of Object.entries(REMEDIES)) {
  if (typeof follow === 'string' || !isCode(code)) continue;
  test(`the remedy of ${code} works`, async () => {
    await using store = await scratchFolder('store');
    front.reset();
    const run = (own: Env) =>
      runJob({ ...BACKUP_ONLY, CLUSTER_NAME: 'prod', BACKUP_STORE: store.path, ...own });
    await follow({
      store: store.path,
      async fail(own, advice) {
        const { errorCode, exitCode, error, summary } = getReport(await run(own));
        assert.deepEqual([errorCode, [2, 3, 4].includes(exitCode)], [code, true], summary);
        assertMentions(`${summary} ${error} ${explainCode(code).remedy}`, advice);
      },
      succeed: async (own) => assert.ok(getReport(assertCommandEnded(await run(own), 0)).backup),
    });
  });
}
