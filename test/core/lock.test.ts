import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { pino } from 'pino';
import { loadConfig } from '../../src/config/config.ts';
import { discover } from '../../src/etcd/cluster/discover.ts';
import { RoleLock } from '../../src/etcd/lock/role-lock.ts';
import { type ClusterState, captureState } from '../support/etcd/cluster-state.ts';
import { fill } from '../support/etcd/fill.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { holdCalls, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { assertUnlocked, LOCK_KEY, readLockLease } from '../support/run/lock.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { startWebhook } from '../support/run/webhook.ts';

const proxied = await startProxiedCluster();
const { cluster, store } = proxied;
after(() => proxied[Symbol.asyncDispose]());
await fill(cluster, { keys: 20, valueBytes: 16_384, overwrites: 5 });
afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));

/** The calls that change or copy a cluster. */
const WORK = ['Maintenance/Snapshot', 'KV/Compact', 'Maintenance/Defragment', 'Maintenance/MoveLeader'];

const listWork = (): string[] =>
  proxied.proxies.flatMap(({ calls }) => calls.filter((call) => WORK.includes(call)));

const summarize = ({ revision, members }: ClusterState) => [
  revision,
  [...members.values()].map(({ hash }) => hash),
];

test('a second run exits with 6 while the lock holder is alive, and takes over after its SIGKILL', async () => {
  const hold = holdCalls(proxied, 'Maintenance/Snapshot');
  await using holder = await startJob(proxied.env());
  await hold.reached();
  const [before, lease] = [await captureState(cluster), await readLockLease(cluster)];
  await using chat = await startWebhook();
  const env = proxied.env(chat.env);
  const report = assertRunEnded(await runJob(env), 6, 'busy', 'lock-held');
  assertSteps(report, { lock: ['refused', 'lock-held'] });
  for (const step of ['backup', 'prune', 'compact', 'defragment', 'disarm'])
    assertSteps(report, { [step]: ['skipped', 'step-not-reached'] });
  assert.deepEqual(listWork(), ['Maintenance/Snapshot'], 'only the first run has done anything');
  assert.deepEqual(summarize(await captureState(cluster)), summarize(before));
  assert.deepEqual(await listFiles(store), []);
  assert.equal(await readLockLease(cluster), lease ?? 'a lease');

  holder.kill('SIGKILL');
  await holder.finished;
  hold.release();
  await cluster.etcdctl('lease', 'keep-alive', '--once', BigInt(String(lease)).toString(16));
  const result = await runJob(env);
  assertSteps(assertRunEnded(result, 0, 'ok'), { lock: 'done', compact: 'done', defragment: 'done' });
  assert.ok(result.lines.some(hasMessage('lock is held, waiting for it to expire or be renewed')));
  assert.equal((await listFiles(store)).length, 2);
  assert.deepEqual(chat.take(), [], 'neither run is a problem for the chat');
  await assertUnlocked(cluster);
});

test('two runs that claim the role lock at the same moment do not both get it', async (t) => {
  using client = await discover(loadConfig(cluster.env).etcd, t.signal);
  const options = {
    ttlMs: 60_000,
    waitMs: 0,
    holder: 'a test',
    log: pino({ level: 'silent' }),
    signal: t.signal,
  };
  const locks = [new RoleLock(client, options), new RoleLock(client, options)];
  // Neither adds its role before both have found the lock free.
  const bothArrived = Promise.withResolvers<void>();
  let claims = 0;
  proxied.before('Auth/RoleAdd', () => {
    claims += 1;
    if (claims === 2) bothArrived.resolve();
    return bothArrived.promise;
  });
  const held = await Promise.all(locks.map((lock) => lock.ensure()));
  for (const lock of locks) await lock.release();
  assert.notDeepEqual(held, [true, true]);
  await assertUnlocked(cluster);
});

test('a run stops with exit code 5 if another run takes its lock, and leaves that lock alone', async () => {
  await fill(cluster, { keys: 1, valueBytes: 100, overwrites: 9 });
  const hold = holdCalls(proxied, 'Maintenance/Snapshot');
  const finished = runJob(proxied.env());
  await hold.reached();
  const [, lease] = (await cluster.etcdctl('lease', 'grant', '600')).split(' ');
  await cluster.etcdctl('put', LOCK_KEY, 'another-run', `--lease=${lease}`);
  const before = await captureState(cluster);
  hold.release();
  const report = assertRunEnded(await finished, 5, 'partial', 'lock-held');
  assertSteps(report, { backup: 'done', compact: 'refused', defragment: ['skipped', 'step-not-reached'] });
  assertMentions(report.error, 'another-run');
  assert.deepEqual(listWork(), ['Maintenance/Snapshot']);
  assert.deepEqual(summarize(await captureState(cluster)), summarize(before));
  assert.match(await cluster.etcdctl('get', LOCK_KEY), /another-run/);
});
