import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { fill } from '../support/etcd/fill.ts';
import { createJwtFlag } from '../support/etcd/jwt-keys.ts';
import { startProxiedCluster, beforeFirst } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles, readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { startTcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { LOW_THRESHOLDS } from '../support/run/settings.ts';

const TTL_SECONDS = 1;
const auth = { user: 'root', password: 'a pass:word, with "all" of it' };
const cluster = await startCluster({ tls: true, auth });
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 20, valueBytes: 1000, overwrites: 10 });
const env = { ...cluster.env, COMPACTION_RETENTION: '1' };

const callAuth = (path: string, body: object) =>
  callGateway(cluster.member(0).clientUrl, cluster.access, `auth/${path}`, { body });
await callAuth('user/add', { name: 'peter', password: 'secret-of-peter' });
await callAuth('user/add', { name: 'writer', password: 'secret-of-writer' });
await callAuth('role/add', { name: 'writer' });
await callAuth('role/grant', {
  name: 'writer',
  perm: { permType: 'READWRITE', key: btoa('\0'), range_end: btoa('\0') },
});
await callAuth('user/grant', { user: 'writer', role: 'writer' });

for (const [what, user, password, etcdError] of [
  ['a wrong password', 'root', 'not-this-one', /authentication failed/],
  ['a user that does not exist', 'nobody', 'secret-of-nobody', /authentication failed/],
  ['no password although etcd requires one', '', '', /permission denied|user name/],
  ['a user without any role', 'peter', 'secret-of-peter', /permission denied/],
  // In a cluster of one, the snapshot is the first request that needs the root role. The run has the lock by then.
  [
    'a user who may read and write every key but is not root',
    'writer',
    'secret-of-writer',
    /permission denied/,
  ],
] as const) {
  test(`${what}: exit 2, and nothing is changed`, async () => {
    const before = await captureState(cluster);
    const result = await runInNewStore({ ...env, ETCDCTL_USER: user, ETCDCTL_PASSWORD: password });
    const { error = '' } = assertRunEnded(result, 2, 'failed', 'etcd-access-denied');
    assert.match(error, etcdError);
    assert.equal(error.match(/etcdserver:|auth:/g)?.length, 1, `repeated: ${error}`);
    assert.ok(!password || !`${result.stdout}${result.terminationMessage}`.includes(password));
    assert.deepEqual(await listFiles(result.store), []);
    await assertUntouched(cluster, before, { locked: user === 'writer' });
  });
}

test('the correct password works as name:password in one variable, and the backup holds it', async () => {
  const result = await runInNewStore({ ...env, ETCDCTL_USER: `root:${auth.password}`, ETCDCTL_PASSWORD: '' });
  assertRunEnded(result, 0, 'ok');
  assert.ok(!result.stdout.includes('a pass:word'));
  await using restored = await restoreBackup(await readSingleBackup(result.store), { auth });
  assert.match(await restored.etcdctl('auth', 'status'), /Authentication Status: true/);
});

test('a token that expires during a slow snapshot is renewed, and no request goes to an HTTP proxy', async () => {
  const extraArgs = ['--auth-token=simple', `--auth-token-ttl=${TTL_SECONDS}`];
  await using slow = await startTcpProxiedCluster({ size: 1, auth, extraArgs });
  await fill(slow.cluster, { keys: 20, valueBytes: 15_000, overwrites: 7 });
  slow.proxies[0]?.throttle(800_000);
  const nowhere = 'http://127.0.0.1:1';
  const proxies = { http_proxy: nowhere, https_proxy: nowhere, grpc_proxy: nowhere };
  const result = await runInNewStore({
    ...slow.cluster.env,
    ...LOW_THRESHOLDS,
    ...proxies,
    DEFRAG_WAIT: '2s',
  });
  const report = assertRunEnded(result, 0, 'ok');
  assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done' });
  assert.ok(report.steps.backup.durationMs > 2 * TTL_SECONDS * 1000, 'the token did not expire meanwhile');
});

test('a role that is added during the run invalidates every JWT token, and the run continues with new ones', async () => {
  await using keys = await scratchFolder('jwt');
  await using proxied = await startProxiedCluster({
    auth,
    extraArgs: [createJwtFlag(keys.path)],
  });
  await fill(proxied.cluster, { keys: 20, valueBytes: 1000, overwrites: 10 });
  const { clientUrl } = proxied.cluster.member(0);
  const addRole = (name: string) =>
    callGateway(clientUrl, proxied.cluster.access, 'auth/role/add', { body: { name } });
  const added = new Set<string>();
  // Adds a role once before each kind of call, so that the run's next call has a token that is older than the role.
  for (const method of ['HashKV', 'Alarm', 'Snapshot', 'Defragment']
    .map((name) => `Maintenance/${name}`)
    .concat('KV/Txn', 'KV/Compact')) {
    proxied.before(method, async () => {
      if (added.has(method)) return;
      added.add(method);
      await addRole(method);
    });
  }
  // Without the structure check, the run requests the hash of the only member.
  const result = await runJob(proxied.env({ BACKUP_CHECK_STRUCTURE: 'false' }));
  const report = assertRunEnded(result, 0, 'ok');
  assertSteps(report, { lock: 'done', backup: 'done', compact: 'done', defragment: 'done' });
  assert.deepEqual(report.problems, []);
  assert.equal(added.size, 6, [...added].join(', '));
  await assertUnlocked(proxied.cluster);
});

test('a password that is changed in the middle of the run: exit 5, and the report has what was done', async () => {
  await using proxied = await startProxiedCluster({ auth });
  const { access } = proxied.cluster;
  await fill(proxied.cluster, { keys: 20, valueBytes: 1000, overwrites: 10 });
  const body = { name: auth.user, password: 'another' };
  beforeFirst(proxied, 'Maintenance/Defragment', () =>
    callGateway(proxied.cluster.member(0).clientUrl, access, 'auth/user/changepw', { body }),
  );
  const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
  assertSteps(report, { backup: 'done', compact: 'done', defragment: ['failed', 'etcd-access-denied'] });
});
