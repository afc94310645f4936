import assert from 'node:assert/strict';
import { chmod, mkdir, readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { createAgeKey } from '../../support/backups/age.ts';
import { fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { readSingleBackup } from '../../support/backups/stored-backup.ts';
import { assertUntouched, captureState } from '../../support/etcd/cluster-state.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import { getJobScript, runJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { startSilentServer } from '../../support/proxies/silent-server.ts';
import { assertCheck } from '../../support/run/check.ts';
import { startWebhook, WEBHOOK_TOKEN } from '../../support/run/webhook.ts';
import { runAsNonRoot, mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const auth = { user: 'root', password: 'the password of root' };
const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const cluster = stack.use(await startCluster({ tls: true, auth }));
const scratch = stack.use(await scratchFolder('check'));
await fill(cluster, { keys: 20, valueBytes: 10_000 });
const pki = cluster.pki ?? assert.fail();
const path = (name: string): string => join(scratch.path, name);
const env = { ...cluster.env, CLUSTER_NAME: 'prod', BACKUP_STORE: `file://${path('store')}` };
const NO_PASSWORD = { ETCDCTL_USER: '', ETCDCTL_PASSWORD: '' };
const NOWHERE = { ETCDCTL_ENDPOINTS: 'https://127.0.0.1:1', ETCDCTL_DIAL_TIMEOUT: '1s' };
const INVALID = 'failed configuration: config-invalid';

test('a good setup passes in 80 columns, changes nothing, and reports to no sink', async () => {
  await using empty = await scratchFolder('store');
  await using monitor = await startSilentServer();
  const traces = await captureState(cluster);
  const { code, shown } = await runOnTerminal(
    ['check'],
    {
      ...env,
      BACKUP_STORE: `file://${empty.path}/not/yet`,
      BACKUP_COPY_STORE: `file://${empty.path}`,
      HEARTBEAT_URL: `http://${monitor.address}/ping`,
      NOTIFY_WEBHOOK_URL: `http://${monitor.address}/chat`,
      NOTIFY_ON: 'always',
      METRICS_PUSHGATEWAY_URL: `http://${monitor.address}`,
      METRICS_TEXTFILE: join(empty.path, 'etcd.prom'),
      TERMINATION_LOG: join(empty.path, 'termination'),
    },
    '',
    80,
  );
  assert.equal(code, 0, shown);
  const stores = ['store', 'copy'].flatMap((store) =>
    ['list', 'write', 'read', 'delete', 'space'].map((action) => `${store} ${action}`),
  );
  const certificates = ['client certificate', 'CA certificate', 'certificate m0'];
  for (const name of ['member m0', 'permissions m0', 'quota', ...certificates, ...stores])
    assert.match(shown, new RegExp(`^${name} +ok +\\w`, 'm'));
  const wide = shown.split('\n').filter((line) => line.length > 80 && !line.includes(empty.path));
  assert.deepEqual(wide, []);
  assert.deepEqual(await readdir(empty.path), []);
  assert.equal(monitor.connections(), 0);
  await assertUntouched(cluster, traces);
  assert.match(await cluster.etcdctl('lease', 'list'), /found 0 leases/);
});

test('all problems are reported at once, and the exit code is that of the first one in a run', async () => {
  await writeFile(path('file'), '');
  const broken = { ...env, BACKUP_STORE: `file://${path('file')}/store` };
  const store = 'failed store list: store-not-found';
  const etcd = 'failed etcd: etcd-unreachable';
  await assertCheck(broken, 4, store);
  await assertCheck({ ...broken, ...NOWHERE }, 3, etcd, store);
  const text = await assertCheck({ ...broken, ...NOWHERE, QUOTA_BYTES: 'much' }, 2, INVALID, etcd, store);
  assertMentions(text, 'QUOTA_BYTES', 'ECONNREFUSED', path('file'));
  await assertCheck(
    { ...env, BACKUP_COPY_STORE: broken.BACKUP_STORE },
    5,
    'failed copy list: store-not-found',
  );
});

test('an invalid address is one problem, and its default is not tested instead', async () => {
  const invalid = {
    ETCDCTL_ENDPOINTS: 'ftp://etcd',
    BACKUP_STORE: 'ftp://first',
    BACKUP_COPY_STORE: 'ftp://second',
  };
  const text = await assertCheck(invalid, 2, INVALID, INVALID, INVALID);
  assertMentions(text, ...Object.keys(invalid));
  assert.match(text, /skipped etcd: .*\nskipped store: .*\nskipped copy: /);
});

test('without etcd and CLUSTER_NAME, a directory is still tested', async () => {
  const text = await assertCheck(
    { ...env, ...NOWHERE, CLUSTER_NAME: '' },
    3,
    'failed etcd: etcd-unreachable',
  );
  assert.match(text, /^ok store delete/m);
  assert.ok(!(await readdir(scratch.path)).some((name) => name === 'store' || name.startsWith('.')));
});

test('a wrong CA, an expired certificate and a silent member exit with 3', async () => {
  const other = await createAuthority(path('other'));
  await assertCheck({ ...env, ETCDCTL_CACERT: other.ca }, 3, 'failed etcd: etcd-ca-untrusted');
  const { cert, key } = await pki.authority.client({ name: 'old', validity: 'expired' });
  const expired = [
    'warning client certificate: certificate-expiring',
    'failed etcd: etcd-client-cert-rejected',
  ] as const;
  await assertCheck({ ...env, ETCDCTL_CERT: cert, ETCDCTL_KEY: key }, 3, ...expired);
  await using silent = await startSilentServer();
  const ETCDCTL_ENDPOINTS = `https://${silent.address}`;
  await assertCheck({ ...env, ...NOWHERE, ETCDCTL_ENDPOINTS }, 3, 'failed etcd: etcd-unreachable');
});

test('a wrong password, or a user without the root role, exits with 2', async () => {
  const text = await assertCheck(
    { ...env, ETCDCTL_PASSWORD: 'a wrong one' },
    2,
    'failed etcd: etcd-access-denied',
  );
  assert.ok(!text.includes('a wrong one'));
  await cluster.etcdctl('user', 'add', 'client:secret-of-client');
  await cluster.etcdctl('role', 'add', 'writer');
  await cluster.etcdctl('role', 'grant-permission', 'writer', 'readwrite', '', '--prefix');
  await cluster.etcdctl('user', 'grant-role', 'client', 'writer');
  const denied = 'failed permissions m0: etcd-access-denied';
  await assertCheck({ ...env, ETCDCTL_USER: 'client', ETCDCTL_PASSWORD: 'secret-of-client' }, 2, denied);
  assertMentions(await assertCheck({ ...env, ...NO_PASSWORD }, 2, denied), 'ETCDCTL_CERT');
  await cluster.etcdctl('user', 'grant-role', 'client', 'root');
  await assertCheck({ ...env, ...NO_PASSWORD }, 0);
});

test('a store that is full, read-only, or of another user exits with 4', async () => {
  await using disk = await mountTmpfs(path('disk'), 'size=64k');
  const small = { ...env, BACKUP_STORE: `file://${disk.path}`, BACKUP_COMPRESSION: 'none' };
  assertMentions(await assertCheck(small, 4, 'failed store space: store-full'), 'disk/prod');
  assert.deepEqual(await readdir(disk.path), []);
  await disk.remount('ro,size=64m');
  const denied = 'failed store write: store-access-denied';
  assertMentions(await assertCheck(small, 4, denied), 'disk/prod');

  await chmod(scratch.path, 0o755);
  await mkdir(path('of-root'), { mode: 0o755 });
  await writeFile(path('root.key'), await readFile(pki.client.key), { mode: 0o600 });
  const foreign = {
    ...NOWHERE,
    ETCDCTL_KEY: path('root.key'),
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: `file://${path('of-root')}`,
  };
  const text = await runAsNonRoot(() => assertCheck(foreign, 2, INVALID, INVALID, denied));
  assertMentions(text, 'ETCDCTL_KEY', 'ETCDCTL_CERT', 'of-root/prod');
});

test('the age key must open the newest backup, or match a recipient if there is none', async () => {
  const key = await createAgeKey(scratch.path, 'key');
  const other = await createAgeKey(scratch.path, 'other-key');
  const encrypted = { ...env, BACKUP_STORE: `file://${path('age')}`, BACKUP_AGE_RECIPIENTS: key.recipient };
  const withKey = (file: string) => ({ ...encrypted, BACKUP_AGE_IDENTITY_FILE: file });
  assert.match(await assertCheck(encrypted, 0), /^skipped age key/m);
  assert.match(await assertCheck(withKey(key.file), 0), /^ok age key: /m);
  const wrongKey = 'failed age key: backup-key-missing';
  assertMentions(await assertCheck(withKey(other.file), 2, wrongKey), other.recipient);
  await assertCheck(withKey(path('no-key')), 2, 'failed age key: config-invalid');

  assert.equal((await runJob(encrypted)).code, 0);
  assert.match(await assertCheck(withKey(key.file), 0), /^ok age key: .*\d+T.*\.age\b/m);
  assertMentions(
    await assertCheck(withKey(other.file), 2, wrongKey),
    '.db.zst.age',
    key.recipient.slice(0, 32),
  );
  const rotated = { ...withKey(key.file), BACKUP_AGE_RECIPIENTS: other.recipient };
  await assertCheck(rotated, 0, 'warning age key: backup-key-missing');

  await truncate((await readSingleBackup(path('age'))).file, 10);
  await assertCheck(
    withKey(key.file),
    0,
    'warning store retention: store-file-unexpected',
    'warning backups: backup-damaged',
  );
});

test('backups of another cluster under the same name are a warning', async () => {
  const foreign = fakeManifest({ at: Date.now() - 60_000, cluster: { name: 'prod', id: 'abc' } });
  await putFakeBackups(path('shared/prod'), [foreign]);
  const shared = { ...env, BACKUP_STORE: path('shared') };
  const warnings = [
    'warning store retention: store-file-unexpected',
    'warning backups: backup-not-found',
  ] as const;
  assertMentions(await assertCheck(shared, 0, ...warnings), 'abc');
});

test('paths that a run would only warn about are warnings', async () => {
  const paths = {
    BACKUP_AGE_RECIPIENTS: (await createAgeKey(scratch.path, 'files-key')).recipient,
    BACKUP_FILES: `${pki.ca},${path('no-file')}`,
    METRICS_TEXTFILE: path('no-directory/etcd.prom'),
  };
  const warnings = [
    'warning BACKUP_FILES: backup-files-missing',
    'warning METRICS_TEXTFILE: sink-failed',
  ] as const;
  assertMentions(await assertCheck({ ...env, ...paths }, 0, ...warnings), 'no-file', 'no-directory');
});

test('a wrong ETCD_DATA_DIR exits with 5 if a member would be defragmented', async () => {
  const eager = { ...env, DEFRAG_MIN_DB_SIZE: '0', DEFRAG_MIN_FRAGMENTATION: '0' };
  const unknown = ['warning cluster: etcd-disk-unknown', 'failed defragment: etcd-disk-unknown'] as const;
  await assertCheck({ ...eager, ETCD_DATA_DIR: scratch.path }, 5, ...unknown);
  const text = await assertCheck({ ...eager, ETCD_DATA_DIR: cluster.member(0).dataDir }, 0);
  assert.match(text, /^ok etcd disk: /m);
});

test('a lock without a lease exits with 6', async () => {
  await cluster.etcdctl('put', 'etcd-upkeep/lock', 'by hand');
  await assertCheck(env, 6, 'failed lock: lock-stuck');
  await cluster.etcdctl('del', 'etcd-upkeep/lock');
});

test('--notify sends a test message, and fails if the webhook refuses it or is not set', async () => {
  await using hook = await startWebhook();
  const check = async (more: Record<string, string>) => {
    const { code, stdout } = await runInProcess(['check', '--notify', '-o', 'json'], { ...env, ...more });
    assert.ok(!stdout.includes(WEBHOOK_TOKEN));
    const { name, status } = JSON.parse(stdout).checks.at(-1);
    return [code, name, status, hook.take().length];
  };
  assert.deepEqual(await check({ ...hook.env, DRY_RUN: 'true' }), [0, 'notification', 'ok', 1]);
  assert.deepEqual(await check({}), [2, 'notification', 'failed', 0]);
  assert.deepEqual(await check({ ...hook.env, HTTP_PROXY: 'socks5://a' }), [2, 'notification', 'skipped', 0]);
  hook.behaviour.status = 404;
  assert.deepEqual(await check(hook.env), [2, 'notification', 'failed', 0]);
});

test("check and a run warn if Kubespray's cleanup matches the store", async () => {
  await mkdir(path('kubespray/etcd-2026-01-02_03:04:05'), { recursive: true });
  const atRisk = { ...env, BACKUP_STORE: path('kubespray/etcd-upkeep') };
  await assertCheck(atRisk, 0, 'warning store location: store-misplaced');
  const { report } = await runJob(atRisk, { args: ['backup'] });
  assertMentions(String(report?.['warningCodes']), 'store-misplaced');
  await assertCheck({ ...env, BACKUP_STORE: path('kubespray/upkeep') }, 0);
});

test("in a pod on Kubespray, a run warns about the default directory, and the preset's commands find its backups", async () => {
  const { cert, key } = await pki.authority.client({ name: 'etcd-node-node1' });
  const node = path('node/var/backups');
  for (const name of ['etcd-upkeep', 'upkeep']) await mkdir(join(node, name), { recursive: true });
  await mkdir(path('backups'));
  const inPod = (directory: string, parent: string, certificate: object, ...args: string[]) => {
    const script =
      'mount --bind "$0" "$BACKUP_STORE" && mount --bind "$1" /var/backups && shift && exec "$@" 2>&1';
    const job = [process.execPath, getJobScript(), ...args];
    return runProgram('unshare', ['--mount', 'sh', '-c', script, join(node, directory), parent, ...job], {
      cwd: REPOSITORY,
      env: plainEnv({ ...env, ...certificate, BACKUP_STORE: path('backups'), TERMINATION_LOG: '/dev/null' }),
    });
  };
  await using empty = await scratchFolder('empty');
  const kubespray = { ETCDCTL_CERT: cert, ETCDCTL_KEY: key };
  assert.doesNotMatch(await inPod('etcd-upkeep', empty.path, {}, 'backup'), /store-misplaced/);
  assert.match(await inPod('etcd-upkeep', empty.path, kubespray, 'backup'), /store-misplaced/);
  assert.match(await inPod('upkeep', node, kubespray, 'list'), /--store \/var\/backups\/etcd-upkeep/);
  assertMentions(
    await inPod('upkeep', node, kubespray, 'list', '--store=/var/backups/etcd-upkeep'),
    '.db.zst',
  );
});
