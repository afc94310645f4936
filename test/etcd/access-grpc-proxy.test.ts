import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { startGrpcProxy } from '../support/proxies/grpc-proxy.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';

const cluster = await startCluster({ size: 3 });
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 1, valueBytes: 1 });
const members = cluster.members.map(({ clientUrl }) => clientUrl);

for (const [what, options, env] of [
  ['DISCOVER_MEMBERS=false', {}, { DISCOVER_MEMBERS: 'false' }],
  ['registered under a prefix', { resolverPrefix: '/proxies' }, {}],
  // Even if the proxy advertises a member's address, the member list is still the proxy's.
  ["advertising a member's address", { advertised: members[0] }, {}],
] as const) {
  test(`a grpc-proxy as the only endpoint is refused with exit 3: ${what}`, async () => {
    await using proxy = await startGrpcProxy(members, options);
    if ('resolverPrefix' in options)
      await waitUntil('the proxy has registered', async () => (await readKeys(cluster, '/proxies')).size > 0);
    const result = await runInNewStore({ ...env, ETCDCTL_ENDPOINTS: proxy.url });
    const report = assertRunEnded(result, 3, 'failed', 'etcd-endpoint-unusable');
    assertMentions(report.error, proxy.url, 'grpc-proxy');
    assertSteps(report, { lock: ['skipped', 'step-not-reached'] });
    assert.deepEqual([report.problems, report.warnings, await listFiles(result.store)], [[], [], []]);
  });
}

test('with a grpc-proxy and a member as endpoints, the member list comes from the member, with a warning', async () => {
  await using proxy = await startGrpcProxy(members);
  for (const given of [members.slice(0, 1), members]) {
    const env = {
      ETCDCTL_ENDPOINTS: [proxy.url, ...given].join(),
      DISCOVER_MEMBERS: String(given !== members),
    };
    const report = assertRunEnded(await runInNewStore(env), 0, 'nothing-needed');
    assert.deepEqual(report.members.map(({ name }) => name).toSorted(), ['m0', 'm1', 'm2']);
    assert.deepEqual(report.warningCodes, ['etcd-endpoint-unusable']);
    assertMentions(report.warnings[0], proxy.url, 'grpc-proxy');
  }
});

test('a member that advertises a grpc-proxy is not contacted through it: backed up, the rest left alone, exit 5', async () => {
  await using stack = new AsyncDisposableStack();
  await using three = await startCluster({
    size: 3,
    advertise: async ({ index, clientUrl }) =>
      index === 1 ? stack.use(await startGrpcProxy([clientUrl])).url : clientUrl,
  });
  const result = await runInNewStore({ ETCDCTL_ENDPOINTS: three.member(0).clientUrl });
  const report = assertRunEnded(result, 5, 'partial', 'etcd-endpoint-unusable');
  assertSteps(report, { backup: 'done', compact: 'refused' });
  assertMentions(report.problems.join(), 'm1', 'grpc-proxy');
  assert.notEqual(report.backup?.member.name, 'm1');
});
