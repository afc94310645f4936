import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { read } from '../../support/docs/pages.ts';
import { putCluster } from '../../support/fleet/clusters.ts';
import { MAX_AGE, runFleet } from '../../support/fleet/command.ts';
import { MANUAL, readExample } from '../../support/fleet/manual.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { startPrometheus } from '../../support/tools/prometheus.ts';
import { startPushgateway } from '../../support/tools/pushgateway.ts';
import { freePort } from '../../support/util/free-port.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';

const listMetrics = (text: string): string[] => [...new Set(text.match(/etcd_upkeep_fleet_\w+/g))].toSorted();

test("the metrics fill the dashboard's table and fire the manual's alerts, and none of them lingers", async () => {
  await using scratch = await scratchFolder('fleet');
  await using gateway = await startPushgateway();
  const [store, other, textfile] = ['store', 'other', 'etcd.prom'].map((name) => join(scratch.path, name));
  assert.ok(store && other && textfile);
  const ofRun = 'etcd_upkeep_last_run_exit_code{cluster="prod"} 0\n';
  await writeFile(textfile, ofRun);
  const odd = 'odd"\\\n} 1';
  await putCluster(store, 'prod', 1, { count: 6 });
  await putCluster(store, odd, 30, { count: 6 });
  await putCluster(other, 'lab', 1, { count: 6 });
  const sinks = { METRICS_PUSHGATEWAY_URL: gateway.url };
  const env = { ...sinks, BACKUP_STORE: `file://${store}`, METRICS_TEXTFILE: textfile };
  await runFleet({ ...sinks, BACKUP_STORE: `file://${other}` }, 0, ...MAX_AGE);
  assert.doesNotMatch((await runFleet(env, 5, ...MAX_AGE)).stderr, /could not/);
  assert.deepEqual(listMetrics(await gateway.metrics()), listMetrics(MANUAL));

  await using prometheus = await startPrometheus({
    jobs: { pushgateway: gateway.url },
    rules: parse(readExample('alerts.yaml')),
  });
  const waitForAlert = (expected: string) =>
    waitUntil(expected, async () => {
      const alerts = await prometheus.alerts();
      return alerts.map(({ annotations }) => annotations['summary']).join() === expected;
    });
  const shown = 'odd"\\<U+000A>} 1';
  await waitForAlert(`Cluster ${shown} has no fresh etcd backup in ${store}`);
  const panels: { id: number; panels?: { targets: { expr: string }[] }[] }[] = JSON.parse(
    read('chart/dashboards/etcd-upkeep.json'),
  ).panels;
  const targets = panels.flatMap((row) => row.panels ?? []).flatMap((table) => table.targets);
  assert.equal(targets.length, 7);
  for (const { expr } of targets) {
    const series = await prometheus.query(expr.replaceAll('$cluster', '.*'));
    assert.deepEqual(
      series.map(({ metric }) => metric['cluster'] ?? '').toSorted(),
      ['lab', shown, 'prod'],
      expr,
    );
  }

  const readSinks = async () => `${await gateway.metrics()}${await readFile(textfile, 'utf8')}`;
  await rm(join(store, odd), { recursive: true });
  await runFleet(env, 0, ...MAX_AGE);
  assert.doesNotMatch(await readSinks(), /cluster="odd/);
  await rm(store, { recursive: true });
  assert.equal((await runInProcess(['fleet', ...MAX_AGE], env)).code, 4);
  assert.doesNotMatch(await readSinks(), /fleet_.*cluster="prod"/);
  assert.match(await readSinks(), /fleet_.*cluster="lab"/);
  assert.ok((await readSinks()).includes(ofRun));
  await waitForAlert(`etcd-upkeep fleet does not run, or cannot read the store ${store}`);
});

test('the heartbeat reports every result, and the webhook every problem', async () => {
  await using store = await scratchFolder('fleet');
  const paths: string[] = [];
  await using monitor = createServer(({ url = '' }, response) => {
    paths.push(url);
    response.setHeader('connection', 'close').end();
  });
  const port = await freePort();
  await once(monitor.listen(port, '127.0.0.1'), 'listening');
  await using chat = await startWebhook();
  await putCluster(store.path, 'prod', 30);
  const env = {
    BACKUP_STORE: `file://${store.path}`,
    HEARTBEAT_URL: `http://127.0.0.1:${port}/ping`,
    ...chat.env,
  };
  await runFleet(env, 0, '--max-age', '2d');
  await runFleet(env, 5, ...MAX_AGE);
  await runInProcess(['fleet'], { ...env, BACKUP_STORE: 'file:///no/such/store' });
  await runInProcess(['fleet', '--expect-file', '/no/such/file'], env);
  assert.deepEqual(paths, ['/ping', '/ping/fail', '/ping/fail', '/ping/fail']);
  const messages = chat.take();
  assert.deepEqual(
    messages.map(({ report }) => report?.['exitCode']),
    [5, 4, 2],
  );
  assert.match(messages[0]?.text ?? '', /fleet\n.*prod \(30h old\)\nNext step: /);
});
