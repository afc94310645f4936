import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { freePort } from '../support/util/free-port.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';
import { startTcpProxy } from '../support/proxies/tcp-proxy.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';

const cluster = await startCluster({ size: 3 });
await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 30 });
after(() => cluster[Symbol.asyncDispose]());

const run = (endpoints: string[], env: Record<string, string> = {}) =>
  runInNewStore({
    COMPACTION_RETENTION: '5',
    DEFRAG_ENABLED: 'false',
    ETCDCTL_ENDPOINTS: endpoints.join(),
    ...env,
  });
const createDeadUrl = async () => `http://127.0.0.1:${await freePort()}`;

test('endpoints that refuse, hang or do not resolve: exit 3 after ETCDCTL_DIAL_TIMEOUT, and each is named', async () => {
  await using proxy = await startTcpProxy(cluster.member(0).clientUrl);
  proxy.hang();
  // The label is too long for DNS, so no query is sent.
  const endpoints = [await createDeadUrl(), proxy.url, `http://${'x'.repeat(64)}.invalid:2379`];
  const result = await run(endpoints, { ETCDCTL_DIAL_TIMEOUT: '3s' });
  const report = assertRunEnded(result, 3, 'failed', 'etcd-unreachable');
  assertMentions(report.error, ...endpoints, 'ECONNREFUSED', '3 s', 'Name resolution failed');
  assert.ok(report.durationMs >= 3000);
  assert.deepEqual(await listFiles(result.store), []);
});

test('one responding endpoint is enough to find and compact every member, and the others are warnings', async () => {
  await using hanging = await startTcpProxy(cluster.member(0).clientUrl);
  await using working = await startTcpProxy(cluster.member(1).clientUrl);
  hanging.hang();
  const dead = await createDeadUrl();
  const result = await run([hanging.url, dead, working.url], { ETCDCTL_DIAL_TIMEOUT: '5s' });
  const report = assertRunEnded(result, 0, 'ok');
  assert.equal(result.lines.filter(({ msg }) => /^member (had )?compacted/.test(String(msg))).length, 3);
  assert.deepEqual(report.warningCodes, Array(2).fill('etcd-endpoint-unusable'));
  assertMentions(report.warnings.join(), hanging.url, dead);
});

test('DISCOVER_MEMBERS=false and one endpoint of three: backed up, the rest left alone, exit 5', async () => {
  const before = await captureState(cluster);
  const result = await run([cluster.member(0).clientUrl], { DISCOVER_MEMBERS: 'false' });
  const report = assertRunEnded(result, 5, 'partial');
  assertSteps(report, { backup: 'done', compact: 'refused' });
  assert.deepEqual(report.problemCodes, Array(2).fill('member-address-unusable'));
  assertMentions(report.problems.join(), 'm1', 'm2', 'DISCOVER_MEMBERS');
  assert.deepEqual((await readSingleBackup(result.store)).manifest.problems, report.problems);
  await assertUntouched(cluster, before, { locked: true });
});

test('several endpoints of one member count as one, and endpoints of two clusters are refused with exit 2', async () => {
  await using other = await startCluster();
  await using proxy = await startTcpProxy(other.endpoints);
  await fill(other, { keys: 10, valueBytes: 1000, overwrites: 10 });
  const aliases = [other.endpoints, other.endpoints.replace('127.0.0.1', 'localhost'), proxy.url];
  const { members, warnings } = assertRunEnded(await run(aliases), 0, 'ok');
  assert.deepEqual([members.length, warnings], [1, []]);

  const before = await Promise.all([captureState(cluster), captureState(other)]);
  const endpoints = [cluster.member(0).clientUrl, other.endpoints];
  const result = await run(endpoints);
  assertMentions(assertRunEnded(result, 2, 'failed', 'etcd-endpoint-unusable').error, ...endpoints);
  await assertUntouched(cluster, before[0]);
  await assertUntouched(other, before[1]);
  assert.deepEqual(await listFiles(result.store), []);
});
