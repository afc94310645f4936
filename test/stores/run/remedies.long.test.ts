import assert from 'node:assert/strict';
import { mkdir, open, readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { formatBackupName } from '../../../src/backup/catalog.ts';
import { type CODE_GROUPS, explainCode, isCode } from '../../../src/codes.ts';
import type { Report } from '../../../src/run/report.ts';
import { startFakeCluster } from '../../etcd/restore/fake-node.ts';
import { backUp, buildNodeEnv, FORCE, KEY, readKey, restoreOn } from '../../etcd/restore/operator.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { assertCommandEnded, getPrintedCode, runCommand } from '../../support/process/run-command.ts';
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
import { waitForNextSecond } from '../../support/util/wait.ts';
import { injectAt, refuse } from '../faults.ts';
import { share } from '../fixtures.ts';
import { S3_STORE } from '../s3/setup.ts';

/** For each code of a failed connection or backup: causes it, does what the run advises, and expects the next run to succeed. */

type Env = Record<string, string>;

interface Steps {
  /** Expects a run to fail with the code, and its error or remedy to name what the test then changes. */
  fail: (env: Env, advice: string) => Promise<void>;
  /** Expects a run to take a backup and exit with 0. @returns its report */
  succeed: (env: Env) => Promise<Report>;
  store: string;
}

type Groups = typeof CODE_GROUPS;
/** The last two usually end a run with 5, but they can also prevent the backup. */
type RunCode =
  keyof Groups['connection'] | keyof Groups['backup'] | 'member-unreachable' | 'cluster-no-leader';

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

/** Moves files out of the cluster's directory. */
async function moveAway(store: string, isMoved: (name: string) => boolean): Promise<void> {
  await mkdir(join(store, '.moved'));
  for (const name of (await readdir(join(store, 'prod'))).filter(isMoved))
    await rename(join(store, 'prod', name), join(store, '.moved', name));
}

/** Overwrites the first byte of the KeyValue of `KEY` in the file of a running member, as a failing disk could. */
async function damageKeyValue(database: string): Promise<void> {
  const bytes = await readFile(database);
  await using file = await open(database, 'r+');
  // The field's tag and its length precede the key.
  for (let at = bytes.indexOf(KEY); at >= 0; at = bytes.indexOf(KEY, at + 1))
    await file.write(Buffer.alloc(1), 0, 1, at - 2);
}

/** A new code does not compile without a row. A string names the test that follows its remedy instead. */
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
  'etcd-is-kine': 'test/etcd/unsupported-servers.long.test.ts',
  'etcd-request-failed': refuseSnapshots('13', 'internal error'),
  // It ends only the commands that read the store. A run warns.
  async 'cluster-ambiguous'({ succeed, store }) {
    await using other = await startCluster();
    const shared = { BACKUP_STORE: store, CLUSTER_NAME: 'prod', BACKUP_LOSS_THRESHOLD: '0' };
    const own = { ...env, ...shared };
    for (const one of [cluster, other]) await one.etcdctl('put', KEY, 'value');
    await succeed(own);
    // Backups of one second are ordered by their revision, and the clusters would then not take turns.
    await waitForNextSecond();
    const foreign = (await succeed({ ...other.env, ...shared })).backup?.name ?? assert.fail();
    await waitForNextSecond();
    const report = await succeed(own);
    assertMentions(
      report.warnings[report.warningCodes.indexOf('cluster-ambiguous')],
      'CLUSTER_NAME',
      foreign,
    );
    const refused = assertCommandEnded(await runCommand(['verify', 'latest'], shared), 2);
    assert.equal(getPrintedCode(refused), 'cluster-ambiguous');
    const CLUSTER_ID = report.clusterId ?? assert.fail();
    assertMentions(refused.stderr, 'CLUSTER_ID', CLUSTER_ID);
    assertCommandEnded(await runCommand(['verify', 'latest'], { ...shared, CLUSTER_ID }), 0);

    assert.deepEqual((await succeed({ ...other.env, ...shared, CLUSTER_NAME: 'other' })).warnings, []);
    await moveAway(store, (name) => name.startsWith(foreign));
    assert.deepEqual((await succeed(own)).warnings, []);
    assertCommandEnded(await runCommand(['verify', 'latest'], shared), 0);
  },
  'cluster-no-leader': 'test/etcd/emergency.test.ts',
  async 'member-unreachable'({ fail, succeed }) {
    await using proxied = await startProxiedCluster({ unsafeNoFsync: false });
    const member = proxied.cluster.member(0);
    let crashes = 1;
    proxied.before('Maintenance/Snapshot', async () => {
      if (crashes-- > 0) await member.kill();
    });
    await fail({ ...proxied.cluster.env, LOCK_TTL: '5s' }, 'Recover');
    await member.start();
    await succeed(proxied.cluster.env);
  },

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
  'store-full': 'test/etcd/small-store.long.test.ts',
  async 'store-damages-data'({ fail, succeed }) {
    front.fail(injectAt('GetObject', { kind: 'flip', at: 100 }));
    await fail(bucket, 'proxies');
    await succeed({ ...bucket, ...s3.env(s3.url) });
  },
  async 'store-file-unexpected'({ fail, succeed, store }) {
    // Another program has taken every name that the backup can get in the next two minutes.
    await mkdir(join(store, 'prod'));
    const { revision } = await cluster.member(0).status();
    const now = Date.now();
    for (let second = 0; second < 120; second += 1)
      for (const writes of [0, 1, 2, 3]) {
        const at = new Date(now + second * 1000);
        const name = formatBackupName({ at, revision: revision + writes, compression: 'zstd' });
        await writeFile(join(store, 'prod', name), 'foreign');
      }
    await fail(env, 'move it away');
    await moveAway(store, () => true);
    await succeed(env);
  },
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
  // With several members, a run takes the backup from another one, and test/etcd/restore/join.test.ts replaces the member.
  async 'database-damaged'({ fail, succeed }) {
    await using nodes = await startFakeCluster(1);
    const node = nodes.node(0);
    const own = { ETCDCTL_ENDPOINTS: node.clientUrl, ...buildNodeEnv(node) };
    await node.etcdctl('put', KEY, 'good');
    const good = await backUp(node);
    await damageKeyValue(join(node.data, 'member/snap/db'));
    await fail(own, 'verify all');

    assertCommandEnded(await runCommand(['verify', 'all'], own), 0);
    await succeed({ ...own, BACKUP_CHECK_STRUCTURE: 'false' });
    await restoreOn(node, good, ...FORCE);
    assert.equal(await readKey(node), 'good');
    await succeed(own);
  },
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
      async succeed(own) {
        const report = getReport(assertCommandEnded(await run(own), 0));
        assert.ok(report.backup);
        return report;
      },
    });
  });
}
