import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { runJson } from '../../support/process/run-command.ts';
import { getReport } from '../../support/run/report.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill, fillRevisions } from '../../support/etcd/fill.ts';
import { hasMessage, isNearlyFullWarning } from '../../support/run/log-lines.ts';
import { startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { runJob } from '../../support/process/run-job.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { assertMentions } from '../../support/util/mentions.ts';

test('live data that nearly fills the quota is reported in a warning and in metrics, and no run starts', async () => {
  await using proxied = await startProxiedCluster({ size: 3 });
  const { cluster, store } = proxied;
  const events = { prefix: '/registry/events/shop/', valueBytes: 4096 };
  await fill(cluster, { ...events, keys: 500 });
  assertRunEnded(await runJob(proxied.env()), 0, 'ok');
  await fill(cluster, { ...events, keys: 2500 });
  const files = await listFiles(store);
  const textfile = join(cluster.folder, 'guard.prom');
  const QUOTA_BYTES = String(Math.round((await waitForStableSize(cluster)) / 0.85));
  const env = proxied.env({ METRICS_TEXTFILE: textfile, DEFRAG_MIN_RECLAIM: '8Mi', QUOTA_BYTES });
  const { code, lines, stdout } = await runJob(env, { args: ['guard'] });
  assert.equal(code, 0, stdout);
  const warning = lines.find(hasMessage('a database is nearly full, and a run would not help'));
  assert.ok(warning, stdout);
  assert.partialDeepStrictEqual(warning, {
    resource: 'events',
    namespace: 'shop',
    count: 2500,
    growth: 2000,
  });
  assertMentions(String(warning.filledBy), 'shop');
  const metrics = await readFile(textfile, 'utf8');
  assert.match(
    metrics,
    /etcd_upkeep_guard_filling_objects{resource="events",namespace="shop",cluster="\w+"} 2500/,
  );
  assert.doesNotMatch(metrics, /last_success/);
  assert.deepEqual(await listFiles(store), files);

  assertMentions(String(warning.nextStep), 'backup', 'etcd-upkeep usage');
  assert.equal((await runJob(env, { args: ['backup'] })).code, 0);
  assert.equal((await runJson(['usage'], env)).resources[0].resource, 'events');
});

test("a rescue's own records in etcd start no second one, but a client's write does", async () => {
  await using proxied = await startProxiedCluster({ size: 3 });
  const env = proxied.env({
    NODE_NAME: 'cp-1',
    QUOTA_BYTES: String(10 * (await waitForStableSize(proxied.cluster))),
    GUARD_QUOTA_USAGE: '0.01',
    GUARD_MIN_PAUSE: '0s',
    DEFRAG_MIN_RECLAIM: '0',
    DEFRAG_MAX_PAUSE: '1ms', // so that the pauses are recorded, too
  });
  const startsRun = async () =>
    (await runJob(env, { args: ['guard'] })).lines.some(hasMessage('starting a run'));

  assert.equal(await startsRun(), true);
  const own = await proxied.cluster.etcdctl('get', '--prefix', 'etcd-upkeep/', '--keys-only');
  assertMentions(own, 'etcd-upkeep/nodes/', 'etcd-upkeep/pauses');
  assert.equal(await startsRun(), false);
  await proxied.cluster.etcdctl('put', '/registry/a', 'b');
  assert.equal(await startsRun(), true);
});

test('if history fills the database, the guard names the key that is written, also after the writes have stopped', async () => {
  await using cluster = await startCluster();
  const env = { ...cluster.env, BACKUP_STORE: cluster.folder };
  await fill(cluster, { prefix: '/registry/configmaps/shop/', keys: 1000, valueBytes: 4096 });
  assertRunEnded(await runJob({ ...env, DEFRAG_ENABLED: 'false' }), 0, 'nothing-needed');
  const busy = '/registry/configmaps/default/';
  await fill(cluster, { prefix: busy, keys: 1, valueBytes: 1_000_000, overwrites: 19 });
  const dbSize = await waitForStableSize(cluster);
  const full = { ...env, QUOTA_BYTES: String(Math.round(dbSize / 0.84)) };
  async function findWarning() {
    const { lines, stdout } = await runJob(full, { args: ['guard'] });
    assert.doesNotMatch(stdout, /shop/);
    return lines.find(isNearlyFullWarning) ?? assert.fail(stdout);
  }

  const { rewrittenKeys, nextStep } = await findWarning();
  assert.partialDeepStrictEqual(rewrittenKeys, [{ key: `${busy}000000` }]);

  // The client has stopped, and the latest writes explain nothing.
  await fillRevisions(cluster, 100, { keys: 1 });
  assert.deepEqual((await findWarning()).rewrittenKeys, rewrittenKeys);

  const [, name = '', value = ''] = /(COMPACTION_\w+)=(\d+)/.exec(String(nextStep)) ?? [];
  assertRunEnded(await runJob({ ...full, [name]: value, DEFRAG_MIN_RECLAIM: '1Mi' }), 0, 'ok');
  assert.ok((await waitForStableSize(cluster)) < dbSize / 2);
});

test('a rescue that leaves etcd nearly full says so, and its advice shows what uses the space', async () => {
  await using cluster = await startCluster({ size: 3 });
  await using webhook = await startWebhook();
  await fill(cluster, { prefix: '/registry/secrets/shop/', keys: 10, valueBytes: 1_570_000 });
  await fillRevisions(cluster, 1100, { keys: 1 });
  const env = {
    ...cluster.env,
    ...webhook.env,
    BACKUP_STORE: `${cluster.folder}/store`,
    GUARD_MIN_PAUSE: '0s',
    QUOTA_BYTES: String(Math.round((await waitForStableSize(cluster)) / 0.85)),
  };

  // Without a backup, only a run shows how much is history.
  const { warningCodes } = getReport(await runJob(env, { args: ['guard'] }));
  assert.ok(warningCodes.includes('quota-nearly-full'));
  assertMentions(webhook.take()[0]?.text, 'quota-nearly-full', 'GUARD_QUOTA_USAGE');
  assert.equal((await runJson(['usage'], env)).resources[0].resource, 'secrets');

  const { code, stdout } = await runJob(env, { args: ['guard'] });
  assert.equal(code, 0, stdout);
  assertMentions(webhook.take()[0]?.text, 'quota-nearly-full', 'secrets');
});

test('the warning, its metrics and its notification are sent if the search for the cause fails', async () => {
  await using proxied = await startProxiedCluster();
  await using webhook = await startWebhook();
  const { cluster } = proxied;
  await fill(cluster, { keys: 100, valueBytes: 16_000 });
  const proxy = proxied.proxy((await cluster.leader()).id);
  let isSampling = false;
  proxy.before('Watch/Watch', () => {
    isSampling = true;
    return { code: 13, message: 'not now' };
  });
  proxy.before('KV/Range', () => (isSampling ? { code: 13, message: 'not now' } : undefined));
  const METRICS_TEXTFILE = join(cluster.folder, 'guard.prom');
  const QUOTA_BYTES = String(Math.round((await waitForStableSize(cluster)) / 0.85));

  const { code, stdout } = await runJob(proxied.env({ ...webhook.env, METRICS_TEXTFILE, QUOTA_BYTES }), {
    args: ['guard'],
  });
  assert.deepEqual([code, isSampling], [0, true], stdout);
  assertMentions(webhook.take()[0]?.text, 'quota-nearly-full', 'etcd-upkeep usage');
  assert.match(await readFile(METRICS_TEXTFILE, 'utf8'), /^etcd_upkeep_guard_quota_usage_ratio{.*} 0\.8/m);
});
