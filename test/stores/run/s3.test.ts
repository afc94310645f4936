import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runJob } from '../../support/process/run-job.ts';
import { startTcpProxy } from '../../support/proxies/tcp-proxy.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { isBackupRetry } from '../../support/run/failing-backup.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { startEtcdAndCloud } from '../../support/stores/etcd-and-cloud.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';
import { testCloudRuns } from '../cloud-runs.ts';
import { injectAt, refuse, S3_DENIED } from '../faults.ts';
import { share } from '../fixtures.ts';
import { listOperations, S3_STORE, startProxiedS3 } from '../s3/setup.ts';

const server = share(await startProxiedS3());
const fixture = share(await startEtcdAndCloud(S3_STORE, server));
const { cluster, env, assertEmpty } = fixture;
const FLIP = injectAt('GetObject', { kind: 'flip', at: 2_000_000 });

testCloudRuns(fixture, {
  location: 's3://backups/etcd/prod',
  part: 'UploadPart',
  faults: {
    'a flipped bit': [FLIP, 'store-damages-data'],
    'a flipped bit, with zstd': [FLIP, 'store-damages-data', 's3://', { BACKUP_COMPRESSION: 'zstd' }],
    'a read-back that is always cut': [injectAt('GetObject', { kind: 'cut', at: 1000 }), 'store-unreachable'],
    'a refused manifest': [injectAt('PutObject', S3_DENIED), 'store-access-denied', 's3:PutObject'],
  },
  transientFaults: {
    'three 500s for each operation': injectAt(/./, refuse(500, 'InternalError'), 0, 3),
    'resets and cuts': (request) =>
      injectAt(/^(UploadPart|Complete)/, { kind: 'reset' }, 0, 2)(request) ??
      injectAt('GetObject', { kind: 'cut', at: 3_000_000 }, 0, 2)(request),
  },
});

for (const [cuts, code, outcome] of [
  [1, 0, 'nothing-needed'],
  [2, 4, 'failed'],
] as const) {
  test(`a backup to S3 leaves nothing of ${cuts} snapshots that broke off`, async () => {
    await using etcd = await startTcpProxy(cluster.member(0).clientUrl);
    etcd.throttle(20 * MIB);
    etcd.cutAfter(8 * MIB);
    // The first abort is that of the probe. The second attempt starts after the next one.
    server.proxy.fail(({ operation, count }) => {
      if (operation === 'AbortMultipartUpload' && count > 0 && count < cuts) etcd.cutAfter(8 * MIB);
      return undefined;
    });
    const result = await runJob(
      env({ ...BACKUP_ONLY, ETCDCTL_ENDPOINTS: etcd.url, DISCOVER_MEMBERS: 'false' }),
    );
    const { backup } = assertRunEnded(result, code, outcome);
    assert.ok(result.lines.some(isBackupRetry) && listOperations(server).includes('UploadPart'));
    if (backup === undefined) return assertEmpty();
    const name = `etcd/prod/${backup.name}`;
    assert.deepEqual([await server.keys(), await server.uploads()], [[name, `${name}.json`], []]);
  });
}

test('a backup to S3 uses TLS with the CA in NODE_EXTRA_CA_CERTS', async () => {
  await using folder = await scratchFolder('pki');
  const authority = await createAuthority(folder.path);
  await using secure = await startS3({ tls: await authority.server({ name: 's3' }) });
  const result = await runJob(env({ ...BACKUP_ONLY, ...secure.env(), NODE_EXTRA_CA_CERTS: authority.ca }));
  assertRunEnded(result, 0, 'nothing-needed');
});

test("a bucket's retention is not a failure: the run reports how many backups it keeps, and until when", async (t) => {
  await using small = await startCluster();
  await using locking = await startS3({ objectLock: true });
  const run = (BACKUP_STORE: string) =>
    runJob(env({ ...small.env, ...locking.env(), ...BACKUP_ONLY, BACKUP_KEEP_LAST: '1', BACKUP_STORE }));
  const locked = `${S3_STORE}&objectLockMode=COMPLIANCE&objectLockUntil=2131-05-01T00:00:00Z`;
  assertRunEnded(await run(S3_STORE), 0, 'nothing-needed');
  const first = assertRunEnded(await run(locked), 0, 'nothing-needed');
  const result = await run(locked);
  const second = assertRunEnded(result, 0, 'nothing-needed');
  assertSteps(second, { prune: 'done' });
  const kept = result.lines
    .filter(hasMessage('old backup kept by the store'))
    .map(({ backupName }) => backupName);
  assert.deepEqual([kept, second.backups, (await locking.keys()).length], [[first.backup?.name], 2, 4]);
  t.assert.snapshot([first, second].map(({ steps }) => steps.prune.reason.replace(/\w+-\d+\.db/, 'NAME')));
});
