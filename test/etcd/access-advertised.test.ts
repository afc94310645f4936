import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { freePort } from '../support/util/free-port.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { startTcpProxy, type TcpProxy } from '../support/proxies/tcp-proxy.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** Members that serve https, and also plain http behind a counting proxy. They advertise only http. */
const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const listens: string[] = [];
const plain: TcpProxy[] = [];
const cluster = stack.use(
  await startCluster({
    size: 3,
    tls: true,
    advertise: async ({ index, clientUrl }) => {
      const http = `http://127.0.0.1:${await freePort()}`;
      listens[index] = `${clientUrl},${http}`;
      const proxy = stack.use(await startTcpProxy(http));
      plain[index] = proxy;
      return proxy.url;
    },
    extraArgs: (index) => [`--listen-client-urls=${listens[index]}`],
  }),
);
await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 10 });

const policy = { COMPACTION_RETENTION: '5', DEFRAG_ENABLED: 'false' };
const settings = { ...cluster.env, ...policy };
const sentInPlainText = (): number => plain.reduce((sum, { bytesFromServer }) => sum + bytesFromServer, 0);

test('members that advertise http are contacted at their configured https endpoints, and the report warns', async () => {
  const endpoints = cluster.members.map(({ clientUrl }) => clientUrl);
  const report = assertRunEnded(
    await runInNewStore({ ...settings, ETCDCTL_ENDPOINTS: endpoints.join() }),
    0,
    'ok',
  );
  assertSteps(report, { backup: 'done', compact: 'done' });
  assert.equal(sentInPlainText(), 0);
  assert.deepEqual(report.warningCodes, Array(3).fill('member-address-unusable'));
  assertMentions(
    report.warnings.join(),
    ...endpoints,
    ...plain.map(({ url }) => url),
    '--advertise-client-urls',
  );
});

test('members that advertise http, with one https endpoint: that member is backed up, the others are left alone, exit 5', async () => {
  const before = await captureState(cluster);
  const { clientUrl, id } = cluster.member(1);
  const result = await runInNewStore({ ...settings, ETCDCTL_ENDPOINTS: clientUrl });
  const report = assertRunEnded(result, 5, 'partial');
  assertSteps(report, { backup: 'done', compact: 'refused' });
  assert.equal(sentInPlainText(), 0);
  assert.deepEqual(report.problemCodes, Array(2).fill('member-address-unusable'));
  assertMentions(report.problems.join(), cluster.member(0).advertisedUrl, cluster.member(2).advertisedUrl);
  assert.equal(report.backup?.member.id, id);
  await assertUntouched(cluster, before, { locked: true });
});

test('advertised http addresses are used without a warning if the configured endpoint is http', async () => {
  const result = await runInNewStore({ ...policy, ETCDCTL_ENDPOINTS: cluster.member(0).advertisedUrl });
  assert.deepEqual(assertRunEnded(result, 0, 'ok').warnings, []);
});
