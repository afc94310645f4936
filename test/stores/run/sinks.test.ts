import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { type JobResult, runJob } from '../../support/process/run-job.ts';
import { PROXY_PASSWORD, startHttpProxy } from '../../support/proxies/http-proxy.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { assertNoSecret } from '../../support/stores/etcd-and-cloud.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { startPushgateway } from '../../support/tools/pushgateway.ts';
import { freePort } from '../../support/util/free-port.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { normalize } from '../errors.ts';
import { share, startHttpServer } from '../fixtures.ts';

const cluster = share(await startCluster());
const scratch = share(await scratchFolder('sinks'));
const gateway = share(await startPushgateway());
await cluster.etcdctl('put', 'key', 'value'); // an empty cluster causes a warning

const run = (extra: Record<string, string>): Promise<JobResult> =>
  runJob({
    ...cluster.env,
    ...BACKUP_ONLY,
    BACKUP_STORE: `file://${join(scratch.path, 'store')}`,
    CLUSTER_NAME: 'prod',
    ...extra,
  });

/** A store that cannot be written. */
const BROKEN = { BACKUP_STORE: 'file:///proc/no' };
const DEAD_URL = `http://127.0.0.1:${await freePort()}`;
const NO_ETCD = { ETCDCTL_ENDPOINTS: DEAD_URL, ETCDCTL_DIAL_TIMEOUT: '1s' };
const SECRETS = ['secret-id', 'p%40ss', 'p@ss', PROXY_PASSWORD, encodeURIComponent(PROXY_PASSWORD)];

const listSeries = (text: string, name: string): string[] =>
  text.match(new RegExp(`^etcd_upkeep_${name}\\{.*`, 'gm')) ?? [];

/** The value of the first series that has these labels; NaN if there is none. */
function getValue(text: string, name: string, ...labels: string[]): number {
  const series = listSeries(text, name).find((one) => labels.every((label) => one.includes(label)));
  return Number(series?.split(' ').at(-1));
}

/** Each series of the last run's error and warnings, as `CODE VALUE`. */
const listCodeSeries = (text: string): string[][] =>
  ['last_run_error', 'last_run_warnings'].map((name) =>
    listSeries(text, name).map((one) => one.replace(/.*code="(.*?)".*\}/, '$1')),
  );

test('in both metrics sinks a failed run keeps the last success, and the next success removes its codes', async () => {
  const folder = join(scratch.path, 'textfile');
  const path = join(folder, 'etcd.prom');
  await mkdir(folder);
  await writeFile(path, 'other_metric 1\netcd_upkeep_old{cluster="prod"} 7\n');
  const sinks = { METRICS_PUSHGATEWAY_URL: gateway.url, METRICS_TEXTFILE: path };
  const readSinks = async () => [await gateway.metrics(), await readFile(path, 'utf8')];

  const startedAt = Math.floor(Date.now() / 1000);
  const { backup, warnings } = assertRunEnded(await run(sinks), 0, 'nothing-needed');
  assert.deepEqual(warnings, []);
  const afterSuccess = await readSinks();
  const withWarning = { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'not needed' };
  assertRunEnded(await run({ ...sinks, ...BROKEN, ...withWarning }), 4, 'failed', 'store-not-found');
  const afterFailure = await readSinks();
  assertRunEnded(await run(sinks), 0, 'nothing-needed');

  for (const [index, last] of (await readSinks()).entries()) {
    const [first = '', failed = ''] = [afterSuccess[index], afterFailure[index]];
    const success = getValue(first, 'last_success_timestamp_seconds');
    assert.ok(success >= startedAt && success <= Date.now() / 1000, String(success));
    assert.equal(getValue(first, 'last_run_exit_code', 'cluster="prod"'), 0);
    assert.equal(getValue(first, 'backups'), 1);

    assert.equal(getValue(failed, 'last_success_timestamp_seconds'), success);
    assert.equal(getValue(failed, 'last_run_exit_code'), 4);
    assert.equal(getValue(failed, 'backup_raw_bytes'), backup?.rawBytes);
    assert.equal(getValue(failed, 'step_status', 'step="backup"', 'status="failed"'), 1);
    assert.ok(getValue(failed, 'last_run_timestamp_seconds') > getValue(first, 'last_run_timestamp_seconds'));
    assert.deepEqual(listCodeSeries(failed), [['store-not-found 1'], ['etcd-auth-disabled 1']]);
    assert.deepEqual(listCodeSeries(last), [['none 0'], ['none 0']]);
  }

  // node_exporter must be able to read the file, and must find nothing else.
  assert.deepEqual([await readdir(folder), (await stat(path)).mode & 0o777], [['etcd.prom'], 0o644]);
  const text = await readFile(path, 'utf8');
  assert.deepEqual([getValue(text, 'old'), text.includes('other_metric')], [7, false]);
});

test('an invalid configuration is reported in metrics if the cluster has a name', async () => {
  const invalid = { METRICS_PUSHGATEWAY_URL: gateway.url, BACKUP_TIMEOUT: 'soon' };
  assertRunEnded(await run({ ...invalid, CLUSTER_NAME: 'wrong' }), 2, 'failed');
  assert.equal(getValue(await gateway.metrics(), 'last_run_exit_code', 'cluster="wrong"'), 2);
  const { warningCodes, warnings } = assertRunEnded(await run({ ...invalid, CLUSTER_NAME: '' }), 2, 'failed');
  assert.deepEqual(warningCodes, ['sink-failed']);
  assertMentions(warnings[0], 'CLUSTER_NAME');
});

test('a dry run reports to no sink, even if it fails', async () => {
  await using server = await startHttpServer();
  const file = join(scratch.path, 'dry.prom');
  const env = {
    METRICS_TEXTFILE: file,
    METRICS_PUSHGATEWAY_URL: server.url,
    HEARTBEAT_URL: server.url,
    DRY_RUN: 'true',
  };
  assertRunEnded(await run(env), 0, 'dry-run');
  assertRunEnded(await run({ ...env, ...NO_ETCD }), 3, 'failed');
  assertRunEnded(await run({ ...env, BACKUP_KEEP_LAST: 'x' }), 2, 'failed');
  await assert.rejects(stat(file), { code: 'ENOENT' });
  assert.deepEqual(server.requests, []);
});

test('a heartbeat reports success or failure to its URL, and is retried after a 500', async () => {
  let count = 0;
  await using server = await startHttpServer((response) =>
    response.writeHead(count++ > 0 ? 200 : 500).end('OK'),
  );
  const HEARTBEAT_URL = `${server.url}/ping/id?rid=1`;
  const { backup, warnings } = assertRunEnded(await run({ HEARTBEAT_URL }), 0, 'nothing-needed');
  assert.deepEqual(warnings, []);
  assertRunEnded(await run({ HEARTBEAT_URL, ...BROKEN }), 4, 'failed');
  assertRunEnded(await run({ HEARTBEAT_URL, ...NO_ETCD }), 3, 'failed');
  const pings = server.requests.slice(1).map(({ path, body }) => ({ path, ...JSON.parse(body) }));
  assert.partialDeepStrictEqual(pings, [
    { path: '/ping/id?rid=1', backup: { name: backup?.name } },
    { path: '/ping/id/fail?rid=1', exitCode: 4 },
    { path: '/ping/id/fail?rid=1', exitCode: 3 },
  ]);
  assert.equal(pings.length, 3);
});

/** Asserts that a run succeeds with one warning for each sink, which names it and the data. Returns the warnings. */
async function assertSinksFail(sinks: Record<string, string>, data: string, extra = {}): Promise<string[]> {
  const result = await run({ ...sinks, ...extra });
  const { warnings, warningCodes } = assertRunEnded(result, 0, 'nothing-needed');
  const variables = Object.keys(sinks);
  assert.deepEqual(warningCodes, Array(variables.length).fill('sink-failed'), result.stdout);
  for (const name of variables)
    assertMentions(
      warnings.find((warning) => warning.includes(name)),
      data,
    );
  assertNoSecret(result, SECRETS);
  return warnings.map(normalize).toSorted();
}

const toSinks = (url: string) => ({ METRICS_PUSHGATEWAY_URL: url, HEARTBEAT_URL: `${url}/secret-id` });

for (const body of ['OK (not found)', 'OK (rate limited)'])
  test(`a ping that healthchecks.io ignores with ${body} causes a warning`, async () => {
    await using server = await startHttpServer((response) => response.end(body));
    await assertSinksFail({ HEARTBEAT_URL: `${server.url}/secret-id` }, server.host);
    assert.equal(server.requests.length, 1);
  });

test('a missing or unwritable metrics directory causes only a warning', async () => {
  await assertSinksFail({ METRICS_TEXTFILE: join(scratch.path, 'missing', 'etcd.prom') }, 'ENOENT');
  await assertSinksFail({ METRICS_TEXTFILE: '/sys/etcd.prom' }, '/sys');
});

test('a sink that refuses the connection causes only a warning', async (t) => {
  t.assert.snapshot(await assertSinksFail(toSinks(DEAD_URL), 'ECONNREFUSED'));
});

for (const [status, attempts] of [
  [500, 3],
  [403, 1],
  [307, 1],
] as const) {
  test(`a sink that responds with ${status} gets ${attempts} requests with its credentials, and causes only a warning`, async (t) => {
    await using other = await startHttpServer();
    await using server = await startHttpServer((response) =>
      response
        .writeHead(status, { location: `${other.url}/secret-id` })
        .end(status === 403 ? 'no entry' : '<html>'),
    );
    t.assert.snapshot(await assertSinksFail(toSinks(`http://me:p%40ss@${server.host}`), String(status)));
    const sent = server.requests.map(({ headers }) => headers.authorization);
    assert.deepEqual([sent, other.requests], [Array(2 * attempts).fill(`Basic ${btoa('me:p@ss')}`), []]);
  });
}

test('a sink that hangs times out, and causes only a warning', async () => {
  await using server = await startHttpServer(() => undefined);
  await assertSinksFail(toSinks(server.url), '10 s');
});

test('sinks are reached through a proxy, and etcd is not', async () => {
  await using proxy = await startHttpProxy({ auth: true });
  const authority = await createAuthority(join(scratch.path, 'pki'));
  await using metrics = await startHttpServer();
  await using beat = await startHttpServer(
    undefined,
    await authority.server({ name: 'beat', hosts: ['beat.test'] }),
  );
  const result = await run({
    METRICS_PUSHGATEWAY_URL: metrics.url.replace('127.0.0.1', 'gateway.test'),
    HEARTBEAT_URL: `${beat.url.replace('127.0.0.1', 'beat.test')}/secret-id`,
    NODE_EXTRA_CA_CERTS: authority.ca,
    http_proxy: proxy.url,
    HTTPS_PROXY: proxy.url,
  });
  assert.deepEqual(assertRunEnded(result, 0, 'nothing-needed').warnings, []);
  assert.deepEqual([metrics.requests.length, beat.requests[0]?.path], [1, '/secret-id']);
  assert.deepEqual(proxy.asked.map(normalize).toSorted(), [
    'CONNECT beat.test:PORT',
    'POST http://gateway.test:PORT/metrics/job/etcd-upkeep/cluster/prod',
  ]);
});

const PROXIED_SINKS = {
  METRICS_PUSHGATEWAY_URL: 'http://gateway.test',
  HEARTBEAT_URL: 'https://beat.test/secret-id',
};

test('the warning about a refusing or dead proxy names it, and shows no password', async (t) => {
  await using proxy = await startHttpProxy({ auth: true });
  for (const [url, data] of [
    [proxy.url.replace('me:', 'you:'), '407'],
    [proxy.url.replace(/:\d+$/, `:${await freePort()}`), 'ECONNREFUSED'],
  ] as const)
    t.assert.snapshot(await assertSinksFail(PROXIED_SINKS, data, { HTTP_PROXY: url, HTTPS_PROXY: url }));
});

test('an invalid heartbeat URL, or an invalid proxy that a sink needs, is refused and not shown', async () => {
  const socks = { HTTPS_PROXY: `socks5://me:${encodeURIComponent(PROXY_PASSWORD)}@proxy` };
  assertRunEnded(await run(socks), 0, 'nothing-needed');
  for (const [variable, env] of [
    ['HTTPS_PROXY', { ...socks, HEARTBEAT_URL: `${DEAD_URL}/secret-id` }],
    ['HEARTBEAT_URL', { HEARTBEAT_URL: 'hc.example/secret-id' }],
  ] as const) {
    const result = await run(env);
    assertRunEnded(result, 2, 'failed', 'config-invalid');
    assertMentions(result.stdout, `"${variable}"`);
    assertNoSecret(result, SECRETS);
  }
});
