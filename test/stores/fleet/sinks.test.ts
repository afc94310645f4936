import assert from 'node:assert/strict';
import { readFile, rm, writeFile } from 'node:fs/promises';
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
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { startHttpServer } from '../fixtures.ts';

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
  assert.doesNotMatch((await runFleet(env, 5, ...MAX_AGE)).stderr, /sink-failed/);
  assert.deepEqual(listMetrics(await gateway.metrics()), listMetrics(MANUAL));

  await using prometheus = await startPrometheus({
    jobs: { pushgateway: gateway.url },
    rules: parse(readExample('alerts.yaml')),
  });
  const waitForAlert = (name: string, ...data: string[]) =>
    waitUntil(name, async () => {
      const [alert, ...others] = await prometheus.alerts();
      const hasData = data.every((one) => alert?.annotations['summary']?.includes(one));
      return others.length === 0 && alert?.labels['alertname'] === name && hasData;
    });
  const shown = 'odd"\\<U+000A>} 1';
  await waitForAlert('EtcdUpkeepFleetBackupStale', shown, store);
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
  await waitForAlert('EtcdUpkeepFleetCheckFailing', store);
});

test('the heartbeat reports every result, and the webhook every problem', async () => {
  await using store = await scratchFolder('fleet');
  await using monitor = await startHttpServer();
  await using chat = await startWebhook();
  await putCluster(store.path, 'prod', 30);
  const env = {
    BACKUP_STORE: `file://${store.path}`,
    HEARTBEAT_URL: `${monitor.url}/ping`,
    ...chat.env,
  };
  await runFleet(env, 0, '--max-age', '2d');
  await runFleet(env, 5, ...MAX_AGE);
  await runInProcess(['fleet'], { ...env, BACKUP_STORE: 'file:///no/such/store' });
  await runInProcess(['fleet', '--expect-file', '/no/such/file'], env);
  const paths = monitor.requests.map(({ path }) => path);
  assert.deepEqual(paths, ['/ping', '/ping/fail', '/ping/fail', '/ping/fail']);
  const messages = chat.take();
  assert.deepEqual(
    messages.map(({ report }) => report?.['exitCode']),
    [5, 4, 2],
  );
  assertMentions(messages[0]?.text, 'prod', '30h', 'backup-stale');
});
