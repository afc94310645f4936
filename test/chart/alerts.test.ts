import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, describe, test } from 'node:test';
import { render } from '../support/kubernetes/chart.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import type { EtcdVersion } from '../support/tools/tools.ts';
import { renderEach } from './batch-render.ts';
import { CASES, endedOnNode } from './alert-cases.ts';
import { assertAlerts, checkRules, ALL_ALERTS, type Rules, renderRules, listRules } from './rules.ts';

const PAGE = 'docs/monitoring.md';
const PAGE_URL = `https://github.com/no.owner/etcd-upkeep/blob/main/${PAGE}`;

const renderGroups = async (prometheusRule: object): Promise<string[]> =>
  (await renderRules({ values: { prometheusRule } })).groups.map(({ name }) => name);

const renderNames = async (values: object): Promise<string[]> =>
  listRules(await renderRules({ values })).map(({ alert }) => alert);

let rules: Rules;
before(async () => {
  rules = await renderRules({ values: ALL_ALERTS });
});

for (const [alert, cases] of Object.entries(CASES)) {
  const named = Object.entries(cases).map(([name, example]) => ({ name, ...example }));
  test(`${alert} fires in exactly the expected cases`, () => assertAlerts(rules, alert, ...named));
}

test('the alerts with a code keep the exit code as their value, and name the help command', async () => {
  for (const [alert, prefix, exitCode] of [
    ['EtcdUpkeepRunFailed', 'last_run', 4],
    ['EtcdUpkeepRunPartial', 'last_run', 5],
    ['EtcdUpkeepBackupFailed', 'backup_last_run', 3],
  ] as const) {
    const rule = listRules(rules).find((one) => one.alert === alert) ?? assert.fail(alert);
    const labels = {
      severity: 'warning',
      value: '{{ $value }}',
      text: rule.annotations.description.replace(/.*(etcd-upkeep help \{\{.*?\}\}).*/, '$1'),
    };
    const expected = { cluster: 'a', severity: 'warning', value: String(exitCode) };
    await assertAlerts(
      { groups: [{ name: alert, rules: [{ ...rule, labels }] }] },
      alert,
      {
        series: endedOnNode('n1', 60, exitCode, 'store-full', prefix),
        at: '30m',
        firing: [{ ...expected, code: 'store-full', text: 'etcd-upkeep help store-full' }],
      },
      {
        series: endedOnNode('n1', 60, exitCode, undefined, prefix),
        at: '30m',
        firing: [{ ...expected, text: 'etcd-upkeep help CODE' }],
      },
    );
  }
});

test('the alert test detects a wrong expectation', async () => {
  const [example] = Object.values(CASES['EtcdUpkeepRunFailed'] ?? {});
  assert.ok(example);
  await assert.rejects(assertAlerts(rules, 'EtcdUpkeepRunFailed', { ...example, firing: [] }), /FAILED/);
});

test('every alert has a case that fires and one that does not', () => {
  const names = new Set(listRules(rules).map(({ alert }) => alert));
  assert.deepEqual([...names].toSorted(), Object.keys(CASES).toSorted());
  for (const [alert, cases] of Object.entries(CASES)) {
    const counts = Object.values(cases).map(({ firing }) => firing.length);
    assert.ok(counts.some((count) => count > 0) && counts.includes(0), alert);
  }
});

test('every alert says what it means and what to do, and links to its section', async () => {
  const page = await readFile(join(REPOSITORY, PAGE), 'utf8');
  for (const { alert, labels, annotations } of listRules(rules)) {
    assert.match(labels.severity, /^(info|warning|critical)$/, alert);
    assert.ok(annotations.summary.length > 20 && annotations.description.length > 80, alert);
    assert.equal(annotations.runbook_url, `${PAGE_URL}#${alert.toLowerCase()}`);
    assert.ok(new RegExp(`^#+ ${alert}$`, 'm').test(page), `${PAGE} has no section ${alert}`);
  }
});

test('the dry-run and drill alerts exist only if those features are on', async () => {
  const names = await renderNames({});
  const added = async (values: object) => (await renderNames(values)).filter((name) => !names.includes(name));
  assert.ok(names.includes('EtcdUpkeepJobFailed'));
  assert.deepEqual(await added({ dryRun: true }), ['EtcdUpkeepDryRun']);
  assert.deepEqual(await added({ drill: { enabled: true } }), ['EtcdUpkeepDrillFailed']);
});

const listGuardAlerts = async (values: object): Promise<string[]> =>
  (await renderNames(values)).filter((name) => name.includes('Guard'));

test("the guard's alerts exist only if the guard runs checks", async () => {
  for (const values of [{ guard: { enabled: false } }, { suspend: true }])
    assert.deepEqual(await listGuardAlerts(values), []);
  assert.deepEqual(await listGuardAlerts({ guard: { enabled: false, staticPod: { enabled: true } } }), [
    'EtcdUpkeepGuardCannotCheck',
    'EtcdUpkeepGuardNotSeen',
  ]);
});

test('the threshold for missing checks follows guard.schedule, or noCheckMinutes', async () => {
  for (const [schedule, noCheckMinutes, minutes] of [
    ['@hourly', '', 150],
    ['@every 2h', '', 270],
    ['0 8-18 * * *', '', 2910],
    ['0 * * * 1-5', '', 20_190],
    ['@hourly', 90, 90],
  ] as const) {
    const values = { guard: { schedule }, prometheusRule: { guard: { noCheckMinutes } } };
    const rule = listRules(await renderRules({ values })).find(
      ({ alert }) => alert === 'EtcdUpkeepGuardJobNoSuccess',
    );
    assert.ok(rule?.expr.endsWith(`> ${minutes} * 60`), `${schedule}: ${rule?.expr}`);
  }
});

/** Renders one alert for each of these values. */
async function renderAlert(name: string, rows: { prometheusRule?: object; guard?: object }[]) {
  const rendered = await renderEach(
    rows.map((values) => ({ ...values, prometheusRule: { ...values.prometheusRule, enabled: true } })),
  );
  return rendered.map((manifests) => {
    const spec: Rules = Object(manifests.find(({ kind }) => kind === 'PrometheusRule')).spec;
    return listRules(spec).find(({ alert }) => alert === name) ?? assert.fail(name);
  });
}

test('the threshold for missing runs follows the schedule, unless noSuccessHours is changed', async () => {
  const cases: [schedule: string, hours: number, noSuccessHours?: number | string][] = [
    ['@hourly', 26],
    ['@every 24h', 26],
    ['@every 24h30m', 27],
    [' @weekly ', 170],
    ['0 3,15 * * MON-fri', 62],
    ['@yearly', 8786],
    ['0 0 31 2 *', 26],
    ['0 0 29 2 *', 26],
    ['@weekly', 170, '26'],
    ['@weekly', 25, 25],
    ['0 0 31 2 *', 200, 200],
  ];
  const found = await renderAlert(
    'EtcdUpkeepNotSeen',
    cases.map(([schedule, , noSuccessHours]) => ({ schedule, prometheusRule: { runs: { noSuccessHours } } })),
  );
  assert.deepEqual(
    found.map((rule) => rule.for),
    cases.map(([, hours]) => `${hours}h`),
  );
});

test('EtcdNotCompacted waits for a due compaction, unless its times are changed or runs do not compact', async () => {
  const compaction = { retention: '3 days' };
  const cases: [values: object, wait: string][] = [
    [{ compaction }, '124h'],
    [{ compaction: { retention: '10000' } }, '15m'],
    [{ compaction: { ...compaction, enabled: false }, schedule: '@weekly' }, '15m'],
    [{ compaction, prometheusRule: { etcd: { compaction: { hours: 100 } } } }, '15m'],
    [{ compaction, prometheusRule: { alerts: { EtcdNotCompacted: { for: '2d' } } } }, '2d'],
  ];
  const found = await renderAlert(
    'EtcdNotCompacted',
    cases.map(([values]) => values),
  );
  assert.deepEqual(
    found.map((rule) => rule.for),
    cases.map(([, wait]) => wait),
  );
});

test('the default thresholds of EtcdFragmentation rise with those of the run', async () => {
  const defrag = { minFragmentation: '80%', minDbSize: '1.5 GiB' };
  const cases: [values: object, thresholds: string][] = [
    [{ defrag }, '0.8 1610612736'],
    [{ defrag: { minFragmentation: 0, minDbSize: '' } }, '0.6 524288000'],
    [{ defrag: { minDbSize: 2e9 } }, '0.6 2000000000'],
    [{ defrag: { ...defrag, enabled: false } }, '0.6 524288000'],
    [{ defrag, prometheusRule: { etcd: { fragmentation: { ratio: 0.7, minBytes: 5 } } } }, '0.7 5'],
  ];
  const found = await renderAlert(
    'EtcdFragmentation',
    cases.map(([values]) => values),
  );
  assert.deepEqual(
    found.map(({ expr }) => expr.match(/(?<= > )[\d.]+/g)?.join(' ')),
    cases.map(([, thresholds]) => thresholds),
  );
});

test('Prometheus accepts the rules, with and without a cluster name', async () => {
  await checkRules(rules);
  const prometheusRule = { runs: { shrunkTo: 1, slow: { factor: 2 } } };
  await checkRules(await renderRules({ values: { ...ALL_ALERTS, clusterName: 'prod', prometheusRule } }));
});

test('the alert thresholds and the etcd job label reach the rules', async () => {
  const changed = await renderRules({
    values: {
      prometheusRule: {
        labels: { release: 'prometheus' },
        runbookUrl: 'https://wiki.example.com/etcd',
        runs: { noSuccessHours: 50, shrunkTo: 0.8, slow: { factor: 5, seconds: 1200 } },
        etcd: {
          job: 'kube-etcd|etcd-events',
          quota: { info: 0.5, warning: 0.6, critical: 0.7 },
          fragmentation: { ratio: 0.9, minBytes: 12_345_678 },
          compaction: { hours: 13, minRevisions: 1_000_000 },
          defragMinutes: 20,
        },
      },
    },
  });
  const text = (name: string) =>
    JSON.stringify(
      listRules(changed).flatMap(({ expr, ...rest }) => (rest.alert === name ? [expr, rest] : [])),
    );
  assert.match(
    text('EtcdUpkeepNoSuccess'),
    /\[100h\].*> 50 \* 3600.*https:\/\/wiki\.example\.com\/etcd#etcdup/,
  );
  assert.match(text('EtcdUpkeepNotSeen'), /"for":"50h"/);
  assert.match(text('EtcdUpkeepBackupShrank'), / 0\.8 \* min.* < 0\.8 \* .* 80%/);
  assert.match(text('EtcdUpkeepRunSlow'), /> 5 \* .* > 1200 \+ /);
  assert.match(text('EtcdQuotaUsage'), /kube-etcd\|etcd-events.* > 0\.\d/);
  assert.deepEqual(
    listRules(changed)
      .filter(({ alert }) => alert === 'EtcdQuotaUsage')
      .map(({ expr, labels }) => `${labels.severity} ${expr.slice(-3)}`)
      .toSorted(),
    ['critical 0.7', 'info 0.5', 'warning 0.6'],
  );
  assert.match(text('EtcdFragmentation'), /> 0\.9.*> 12345678/);
  assert.match(text('EtcdNotCompacted'), /offset 13h.*> 1000000/);
  assert.match(text('EtcdDefragmentationLong'), /"for":"20m"/);
});

test('alert thresholds are rendered as numbers that Prometheus reads', async () => {
  const prometheusRule = {
    runs: { shrunkTo: 0.00001, slow: { factor: 10.5 } },
    etcd: { quota: { info: '0.5' }, fragmentation: { ratio: 0.00005, minBytes: 5e11 } },
  };
  const exact = await renderRules({ values: { prometheusRule } });
  const text = JSON.stringify(listRules(exact).map(({ expr, annotations }) => [expr, annotations]));
  assert.match(text, / 0\.00001 \* min.* 0\.001%/);
  assert.match(text, /> 10\.5 \* quantile.*"summary":"[^"]* 10\.5 /);
  assert.match(text, / > 0\.5".* > 0\.00005\\nand\\n.* > 500000000000"/);
  await checkRules(exact);
});

test('a release with a cluster name alerts only for that cluster, unless it watches all', async () => {
  const [example] = Object.values(CASES['EtcdUpkeepRunFailed'] ?? {});
  assert.ok(example);
  const other = await renderRules({ values: { clusterName: 'b' } });
  await assertAlerts(other, 'EtcdUpkeepRunFailed', { ...example, firing: [] });
  const fleet = { clusterName: 'b', prometheusRule: { runs: { allClusters: true } } };
  await assertAlerts(await renderRules({ values: fleet }), 'EtcdUpkeepRunFailed', example);
  const shrank = CASES['EtcdUpkeepBackupShrank']?.['when half of the objects are gone'];
  assert.ok(shrank);
  await assertAlerts(await renderRules({ values: { clusterName: 'a' } }), 'EtcdUpkeepBackupShrank', shrank);
});

test('each alert group can be disabled, and the PrometheusRule has the given labels', async () => {
  assert.deepEqual(await renderGroups({}), ['etcd-upkeep', 'etcd', 'etcd-upkeep-jobs']);
  assert.deepEqual(await renderGroups({ runs: { enabled: false } }), ['etcd', 'etcd-upkeep-jobs']);
  assert.deepEqual(await renderGroups({ etcd: { enabled: false } }), ['etcd-upkeep', 'etcd-upkeep-jobs']);
  assert.deepEqual(await renderGroups({ jobs: { enabled: false } }), ['etcd-upkeep', 'etcd']);
  const labels = { release: 'prometheus', 'app.kubernetes.io/name': 'not-mine-to-change' };
  const values = { prometheusRule: { enabled: true, labels, annotations: { a: 'b' } } };
  const rule = (await render({ values })).find(({ kind }) => kind === 'PrometheusRule');
  assert.equal(rule?.metadata.labels['release'], 'prometheus');
  assert.equal(rule.metadata.labels['app.kubernetes.io/name'], 'etcd-upkeep');
  assert.deepEqual(rule.metadata.annotations, { a: 'b' });
  assert.ok((await render()).every(({ kind }) => kind !== 'PrometheusRule'));
});

describe('etcd reports the metrics that the alerts use', () => {
  /** Metrics that only etcd 3.6 and later have, or that appear after a request for /readyz. */
  const SOMETIMES = ['etcd_debugging_server_alarms', 'etcd_server_healthcheck'];
  const VERSIONS: EtcdVersion[] = ['3.4', '3.5', '3.6', '3.7'];
  for (const version of VERSIONS) {
    test(`etcd ${version} reports the metrics that the alerts use`, async () => {
      await using cluster = await startCluster({ version });
      const metrics = await (await fetch(`${cluster.member(0).clientUrl}/metrics`)).text();
      const asked = JSON.stringify(rules.groups[1]).match(/etcd_(?!upkeep_)[a-z_]+(?=\{)/g) ?? [];
      assert.ok(asked.length > 10);
      for (const name of new Set(asked)) {
        if (!SOMETIMES.includes(name)) assert.match(metrics, new RegExp(`^${name} `, 'm'));
      }
    });
  }
});
