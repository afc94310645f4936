import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertOnlyBackedUp, DEGRADED_SETTINGS } from '../support/etcd/degraded-cluster.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { type PeerProxy, startPeerProxy } from '../support/proxies/peer-proxy.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const peerProxies: PeerProxy[] = [];
const cluster = stack.use(
  await startCluster({
    size: 3,
    advertisePeer: async ({ peerUrl }) => {
      const proxy = stack.use(await startPeerProxy(peerUrl));
      peerProxies.push(proxy);
      return proxy.url;
    },
  }),
);
await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 30 });

test('the leader is down: the other two elect a new one, and the cluster is backed up, exit 5', async () => {
  const down = await cluster.leader();
  await down.kill();
  try {
    await cluster.leader();
    await assertOnlyBackedUp(cluster, new RegExp(`member ${down.name} .*ECONNREFUSED`));
  } finally {
    await down.start();
  }
});

test('a member that follows its leader but lags behind: backed up from another, exit 5', async () => {
  await cluster.waitHealthy();
  const [slow] = await cluster.followers();
  assert.ok(slow);
  for (const proxy of peerProxies) proxy.starve(slow.id);
  try {
    await fill(cluster, { keys: 2, valueBytes: 10_000, overwrites: 2 });
    const behind = await slow.status();
    assert.equal(behind.leaderId, (await cluster.leader()).id);
    await using store = await scratchFolder('store');
    const result = await runJob({
      ...cluster.env,
      ...DEGRADED_SETTINGS,
      BACKUP_STORE: `file://${store.path}`,
    });
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'refused', defragment: 'refused' });
    assert.match(
      report.problems.join('; '),
      new RegExp(`^member ${slow.name} .*: it lags: it has applied \\d+ of \\d+ committed entries$`),
    );
    const { manifest } = await readSingleBackup(store.path);
    assert.notEqual(manifest.member.name, slow.name);
    assert.ok(manifest.revision > behind.revision);
  } finally {
    for (const proxy of peerProxies) proxy.feed();
  }
});

test('a member that was added and never started: backed up, nothing else is done, exit 5', async () => {
  await cluster.waitHealthy();
  const added = await cluster.addMember({ start: false });
  try {
    await assertOnlyBackedUp(cluster, new RegExp(`member ${added.id}: it was added and never started`), {
      ETCDCTL_ENDPOINTS: cluster.member(0).clientUrl,
    });
  } finally {
    await cluster.etcdctl('member', 'remove', added.id);
    cluster.members.pop();
  }
});

test('a learner is left alone and disturbs nothing: exit 0', async () => {
  await cluster.waitHealthy();
  const learner = await cluster.addMember({ learner: true });
  await using store = await scratchFolder('store');
  const env = { ...cluster.env, ...DEGRADED_SETTINGS, BACKUP_STORE: `file://${store.path}` };
  const before = (await learner.status()).dbSize;
  // The learner comes first: it responds, but refuses nearly everything.
  const endpoints = [learner.clientUrl, cluster.member(0).clientUrl].join(',');
  const report = assertRunEnded(await runJob({ ...env, ETCDCTL_ENDPOINTS: endpoints }), 0, 'ok');
  assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done' });
  assert.equal(report.members.filter(({ defragmented }) => defragmented).length, 3);
  const told = report.members.find(({ id }) => id === learner.id);
  assert.equal(told?.role, 'learner');
  assert.equal(told?.defragmented, false);
  assert.match(told?.reason ?? '', /learner/);
  assert.ok((await learner.status()).dbSize >= before);
  const { manifest } = await readSingleBackup(store.path);
  assert.notEqual(manifest.member.id, learner.id);

  await using other = await scratchFolder('store');
  const only = await runJob({
    ...env,
    ETCDCTL_ENDPOINTS: learner.clientUrl,
    BACKUP_STORE: `file://${other.path}`,
  });
  const refused = assertRunEnded(only, 3, 'failed');
  assert.match(refused.error ?? '', /has only learners .* the endpoint of a voting member/);
  assert.deepEqual(await listFiles(other.path), []);

  await learner.kill();
  const down = assertRunEnded(await runJob({ ...env, DEFRAG_ENABLED: 'false' }), 0, 'ok');
  assert.deepEqual(down.problems, []);
  assert.ok(down.warnings.some((warning) => warning.startsWith(`learner ${learner.name}`)));
});
