import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertOnlyBackedUp, DEGRADED_SETTINGS } from '../support/etcd/degraded-cluster.ts';
import { ALLOW_ANY_MEMBER_CHANGE } from '../support/etcd/flags.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { type PeerProxy, startPeerProxy } from '../support/proxies/peer-proxy.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { getMember } from '../support/run/report.ts';
import { assertMentions } from '../support/util/mentions.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const peerProxies: PeerProxy[] = [];
const cluster = stack.use(
  await startCluster({
    size: 3,
    extraArgs: [ALLOW_ANY_MEMBER_CHANGE],
    advertisePeer: async ({ peerUrl }) => {
      const proxy = stack.use(await startPeerProxy(peerUrl));
      peerProxies.push(proxy);
      return proxy.url;
    },
  }),
);
await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 10 });
const env = { ...cluster.env, ...DEGRADED_SETTINGS };

test('a member that follows its leader but lags behind: backed up from another, exit 5', async () => {
  await cluster.waitHealthy();
  const [slow] = await cluster.followers();
  assert.ok(slow);
  for (const proxy of peerProxies) proxy.starve(slow.id);
  try {
    await fill(cluster, { keys: 2, valueBytes: 10_000, overwrites: 2 });
    const behind = await slow.status();
    assert.equal(behind.leaderId, (await cluster.leader()).id);
    const result = await runInNewStore(env);
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'refused', defragment: 'refused' });
    assert.deepEqual(report.problemCodes, ['member-lagging']);
    assertMentions(report.problems[0], slow.id);
    const { manifest } = await readSingleBackup(result.store);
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
    const report = await assertOnlyBackedUp(cluster, new RegExp(added.id), env);
    assert.equal(report.errorCode, 'member-not-started');
  } finally {
    await cluster.etcdctl('member', 'remove', added.id);
    cluster.members.pop();
  }
});

test('a learner is left alone and disturbs nothing: exit 0', async () => {
  await cluster.waitHealthy();
  const learner = await cluster.addMember({ learner: true });
  const before = (await learner.status()).dbSize;
  // The learner comes first: it responds, but refuses nearly everything.
  const endpoints = [learner.clientUrl, cluster.member(0).clientUrl].join(',');
  const report = assertRunEnded(await runInNewStore({ ...env, ETCDCTL_ENDPOINTS: endpoints }), 0, 'ok');
  assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done' });
  assert.equal(report.members.filter(({ defragmented }) => defragmented).length, 3);
  assert.partialDeepStrictEqual(getMember(report, learner.name), { role: 'learner', defragmented: false });
  assert.ok((await learner.status()).dbSize >= before);
  assert.notEqual(report.backup?.member.id, learner.id);

  const only = await runInNewStore({ ...env, ETCDCTL_ENDPOINTS: learner.clientUrl });
  assertRunEnded(only, 3, 'failed', 'etcd-endpoint-unusable');
  assert.deepEqual(await listFiles(only.store), []);

  await learner.kill();
  const down = assertRunEnded(await runInNewStore({ ...env, DEFRAG_ENABLED: 'false' }), 0, 'ok');
  assert.deepEqual([down.problems, down.warningCodes], [[], ['member-unreachable']]);
  assertMentions(down.warnings[0], learner.id);
});
