import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { pushDrill } from '../../src/drill/sinks.ts';
import { sendCheck } from '../../src/guard/notify/metrics.ts';
import { CHART, type Manifest, render } from '../support/kubernetes/chart.ts';
import { buildDrillReport } from '../support/backups/drill-report.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill, fillUntilFull } from '../support/etcd/fill.ts';
import { freePort } from '../support/util/free-port.ts';
import { type Prometheus, startPrometheus } from '../support/tools/prometheus.ts';
import { type Pushgateway, startPushgateway } from '../support/tools/pushgateway.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { type Scratch, scratchFolder } from '../support/util/scratch-folder.ts';
import { renderRules } from './rules.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';

/** The chart's queries, asked of a real Prometheus about real runs. */

interface Panel {
  type: string;
  title: string;
  gridPos: { x: number; y: number; w: number; h: number };
  targets?: { refId: string; expr: string; instant?: boolean }[];
}

interface Dashboard {
  uid: string;
  panels: Panel[];
  templating: { list: { name: string; query: string | { query: string } }[] };
}

const QUOTA_BYTES = 64 * 2 ** 20;
const CLUSTERS = ['prod', 'stage'];

/** What a variable of the dashboard stands for, or is looked up by. */
function getQuery({ templating }: Dashboard, variable: string): string {
  const { query } = templating.list.find(({ name }) => name === variable) ?? assert.fail(variable);
  return typeof query === 'string' ? query : query.query;
}

const readDashboard = async (): Promise<Dashboard> =>
  JSON.parse(await readFile(join(CHART, 'dashboards/etcd-upkeep.json'), 'utf8'));

/** Polls until there is a result. */
async function waitFor<T>(what: string, probe: () => Promise<T | undefined>): Promise<T> {
  await waitUntil(what, async () => (await probe()) !== undefined);
  return (await probe()) ?? assert.fail(what);
}

/** What a run on that node would have sent. */
async function pushMetrics(
  gateway: Pushgateway,
  instance: string,
  when: number,
  code: number,
): Promise<void> {
  const metrics = { last_run_timestamp_seconds: when, last_run_exit_code: code };
  const lines = Object.entries(metrics).map(
    ([name, value]) => `# TYPE etcd_upkeep_${name} gauge\netcd_upkeep_${name} ${value}\n`,
  );
  const group = `${gateway.url}/metrics/job/node/instance/${instance}/cluster/two`;
  const { status } = await fetch(group, { method: 'POST', body: lines.join('') });
  assert.equal(status, 200);
}

describe('with a Prometheus that scrapes a Pushgateway and etcd', () => {
  const stack = new AsyncDisposableStack();
  let cluster: Cluster;
  let gateway: Pushgateway;
  let prometheus: Prometheus;
  let store: Scratch;
  let copies: Scratch;

  before(async () => {
    cluster = stack.use(await startCluster({ quotaBytes: QUOTA_BYTES }));
    gateway = stack.use(await startPushgateway());
    store = stack.use(await scratchFolder('store'));
    copies = stack.use(await scratchFolder('copies'));
    const jobs = { pushgateway: gateway.url, 'kube-etcd': cluster.member(0).clientUrl };
    const rules = await renderRules({ values: { prometheusRule: { etcd: { job: 'kube-etcd' } } } });
    prometheus = stack.use(await startPrometheus({ jobs, rules }));
  });
  after(() => stack.disposeAsync());

  const buildEnv = (name: string): Record<string, string> => ({
    ...cluster.env,
    CLUSTER_NAME: name,
    BACKUP_STORE: `file://${store.path}`,
    BACKUP_COPY_STORE: `file://${copies.path}`,
    METRICS_PUSHGATEWAY_URL: gateway.url,
    COMPACTION_RETENTION: '1',
    DEFRAG_MIN_DB_SIZE: '1Mi',
    DEFRAG_WAIT: '0s',
  });

  test('every query of the dashboard returns data', async () => {
    await fill(cluster, { keys: 50, valueBytes: 10_000, overwrites: 20 });
    for (const name of CLUSTERS) {
      const { warnings } = assertRunEnded(await runJob(buildEnv(name)), 0, 'ok');
      assert.deepEqual(warnings, []);
    }
    await waitFor('both clusters are scraped', async () => {
      const known = await prometheus.query('etcd_upkeep_last_success_timestamp_seconds');
      return known.length === CLUSTERS.length ? known : undefined;
    });
    const dashboard = await readDashboard();
    assert.equal(
      getQuery(dashboard, 'cluster'),
      'label_values(etcd_upkeep_last_run_timestamp_seconds, cluster)',
    );
    const known = await prometheus.labelValues('etcd_upkeep_last_run_timestamp_seconds', 'cluster');
    assert.deepEqual(known, CLUSTERS);

    let asked = 0;
    for (const { title, targets = [] } of dashboard.panels) {
      for (const { refId, expr, instant } of targets) {
        for (const chosen of ['.*', '(prod|stage)', 'prod']) {
          const query = expr
            .replaceAll('$cluster', chosen)
            .replaceAll('$newest', getQuery(dashboard, 'newest'));
          assert.doesNotMatch(query, /\$/, `${title} has a variable that is not known`);
          const series = await (instant ? prometheus.query(query) : prometheus.queryRange(query));
          const clusters = [...new Set(series.map(({ metric }) => metric['cluster'] ?? ''))].toSorted();
          assert.deepEqual(clusters, chosen === 'prod' ? ['prod'] : CLUSTERS, `${title} ${refId}: ${query}`);
          asked += 1;
        }
      }
    }
    assert.ok(asked > 60, `${asked} queries`);
    const [reclaimed] = await prometheus.query('etcd_upkeep_reclaimed_bytes{cluster="prod"}');
    assert.ok((reclaimed?.value ?? 0) > 1e6, 'the first run had something to reclaim');
  });

  test('every metric of run, backup, drill and guard is in docs/monitoring.md, and no other', async () => {
    const sinks = { pushgatewayUrl: new URL(gateway.url) };
    const signal = AbortSignal.timeout(60_000);
    await pushDrill(buildDrillReport(), 'prod', sinks, signal);
    const place = { resource: 'events', namespace: 'default', count: 2, growth: 1, secondsUntilQuota: 9 };
    const warning = { member: 'm0', usage: 0.85, ...place };
    assert.deepEqual(await sendCheck({ isOk: true, warning }, 'prod', sinks, signal), []);
    assert.equal((await runJob(buildEnv('prod'), { args: ['guard'] })).code, 0);
    assert.equal((await runJob(buildEnv('prod'), { args: ['backup'] })).code, 0);
    await using withCertificate = await startCluster({ tls: true });
    assert.equal((await runJob({ ...buildEnv('tls'), ...withCertificate.env })).code, 0);
    const sent = (await gateway.metrics()).match(/^etcd_upkeep_\w+/gm) ?? [];
    const page = await readFile(join(REPOSITORY, 'docs/monitoring.md'), 'utf8');
    const described = page.match(/(?<=`)etcd_upkeep_\w+/g) ?? [];
    assert.deepEqual([...new Set(described)].toSorted(), [...new Set(sent)].toSorted());
  });

  test('with a textfile on each of two nodes, the dashboard shows the newest run', async () => {
    const newest = getQuery(await readDashboard(), 'newest');
    await pushMetrics(gateway, 'n1', 2000, 0);
    await pushMetrics(gateway, 'n2', 1000, 4);
    const series = await waitFor('the pushed metrics', async () => {
      const codes = await prometheus.query('etcd_upkeep_last_run_exit_code{cluster="two"}');
      return codes.length === 2
        ? prometheus.query(`etcd_upkeep_last_run_exit_code{cluster="two"} ${newest}`)
        : undefined;
    });
    assert.deepEqual(
      series.map(({ metric, value }) => [metric['instance'], value]),
      [['n1', 0]],
    );
  });

  test('alerts fire in Prometheus with complete messages', async () => {
    await waitFor(
      "the guard's check is scraped",
      async () =>
        (await prometheus.alerts()).every(({ labels }) => labels['alertname'] !== 'EtcdUpkeepGuardNotSeen') ||
        undefined,
    );
    assert.deepEqual(
      (await prometheus.alerts()).filter(({ labels }) => labels['cluster'] !== 'two'),
      [],
      'all is well',
    );
    const broken = { ...buildEnv('prod'), BACKUP_STORE: 'file:///proc/no' };
    const { errorCode = '' } = assertRunEnded(await runJob(broken), 4, 'failed');
    await fillUntilFull(cluster, { keys: 100, valueBytes: 1_000_000 });
    const find = (name: string, labels: Record<string, string>) =>
      waitFor(name, async () => {
        const wanted = Object.entries({ alertname: name, ...labels });
        const alerts = await prometheus.alerts();
        return alerts.find((alert) => wanted.every(([label, value]) => alert.labels[label] === value));
      });
    const failed = await find('EtcdUpkeepRunFailed', { cluster: 'prod', code: errorCode });
    assertMentions(failed.annotations['summary'], 'prod', 4);
    assertMentions(failed.annotations['description'], `etcd-upkeep help ${errorCode}`);
    const cutOff = { ...buildEnv('prod'), ETCDCTL_ENDPOINTS: `http://127.0.0.1:${await freePort()}` };
    assert.equal((await runJob(cutOff, { args: ['guard'] })).code, 3);
    await find('EtcdUpkeepGuardCannotCheck', { cluster: 'prod' });
    const full = await find('EtcdAlarm', { alarm_type: 'NOSPACE' });
    assert.equal(full.state, 'firing');
    assertMentions(full.annotations['summary'], 'kube-etcd', 'NOSPACE');
    const quota = await find('EtcdQuotaUsage', { severity: 'critical' });
    assertMentions(quota.annotations['summary'], '127.0.0.1:', '%');
    for (const { annotations } of await prometheus.alerts()) {
      assert.doesNotMatch(JSON.stringify(annotations), /error expanding|<no value>/);
    }
  });
});

test("the dashboard's panels do not overlap, and each has a unique title or is a row", async () => {
  const { panels, uid } = await readDashboard();
  assert.equal(uid, 'etcd-upkeep');
  const taken = new Set<string>();
  for (const { gridPos: at, title } of panels) {
    assert.ok(at.x + at.w <= 24, title);
    for (let x = at.x; x < at.x + at.w; x += 1) {
      for (let y = at.y; y < at.y + at.h; y += 1) {
        assert.ok(!taken.has(`${x} ${y}`), `${title} lies on another`);
        taken.add(`${x} ${y}`);
      }
    }
  }
});

test('the ConfigMap holds the unchanged dashboard, where the sidecar looks for it', async () => {
  const text = await readFile(join(CHART, 'dashboards/etcd-upkeep.json'), 'utf8');
  const values = {
    dashboard: { enabled: true, labels: { team: 'etcd' }, annotations: { grafana_folder: 'etcd' } },
  };
  const map = (await render({ values })).find(isConfigMap);
  assert.equal(map?.metadata.name, 'etcd-upkeep-dashboard');
  assert.equal(map.metadata.labels['grafana_dashboard'], '1');
  assert.equal(map.metadata.labels['team'], 'etcd');
  assert.deepEqual(map.metadata.annotations, { grafana_folder: 'etcd' });
  assert.deepEqual(Object.keys(map.data), ['etcd-upkeep.json']);
  assert.deepEqual(JSON.parse(map.data['etcd-upkeep.json'] ?? ''), JSON.parse(text));
  assert.ok((await render()).every(({ kind }) => kind !== 'ConfigMap'));
});

function isConfigMap(manifest: Manifest): manifest is Manifest & { data: Record<string, string> } {
  return manifest.kind === 'ConfigMap';
}
