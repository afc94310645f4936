import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, describe, test } from 'node:test';
import { parse } from 'yaml';
import { CHART } from '../support/kubernetes/chart.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { CASES } from './alert-cases.ts';
import {
  assertAlerts,
  checkRules,
  ALL_ALERTS,
  type Rule,
  type Rules,
  renderRules,
  listRules,
} from './rules.ts';

/** The values for single alerts, and extraRules. */

const renderRuleValues = (prometheusRule: object): Promise<Rules> =>
  renderRules({ values: { ...ALL_ALERTS, prometheusRule } });
const renderAlertValues = (alerts: object): Promise<Rules> => renderRuleValues({ alerts });
const named = (rules: Rules, name: string): Rule[] => listRules(rules).filter(({ alert }) => alert === name);
const waits = async (alerts: object, name: string) =>
  named(await renderAlertValues(alerts), name).map((rule) => rule.for);
const getNames = (rules: Rules): string[] => listRules(rules).map(({ alert }) => alert);

const OFF = { enabled: false };
const OF_ETCD = [
  'EtcdQuotaUsage',
  'EtcdFragmentation',
  'EtcdAlarm',
  'EtcdNotCompacted',
  'EtcdDefragmentationLong',
];
const NONE_OF_ETCD = Object.fromEntries(OF_ETCD.map((name) => [name, OFF]));
const DOWN = {
  alert: 'EtcdDown',
  expr: 'up{job="kube-etcd"} == 0',
  for: '5m',
  keep_firing_for: '10m',
  labels: { severity: 'page' },
  annotations: { summary: '{{ $labels.instance }} is down, {{ .Values.schedule }} {{ include "x" . }}' },
};
const RECORD = { record: 'etcd:size:max', expr: 'max(etcd_mvcc_db_total_size_in_bytes)' };

let standard: Rules;
before(async () => {
  standard = await renderRules({ values: ALL_ALERTS });
});

test('the values name every alert, with the severity in the documentation', async () => {
  const values: { prometheusRule: { alerts: object } } = parse(
    await readFile(join(CHART, 'values.yaml'), 'utf8'),
  );
  assert.deepEqual(Object.keys(values.prometheusRule.alerts), [...new Set(getNames(standard))]);
  const page = await readFile(join(REPOSITORY, 'docs/monitoring.md'), 'utf8');
  for (const name of new Set(getNames(standard))) {
    const [, documented = ''] = new RegExp(`^### ${name}\n\n\\((.*?)\\)`, 'm').exec(page) ?? [];
    const severities = named(standard, name).map(({ labels }) => labels.severity);
    assert.deepEqual(documented.split(', ').toSorted(), severities.toSorted(), name);
  }
});

describe('an alert that is off', () => {
  test('disabling alerts removes them and changes nothing else', async () => {
    for (const part of [0, 1, 2]) {
      const names = Object.keys(CASES).filter((_, index) => index % 3 === part);
      const rules = await renderAlertValues(Object.fromEntries(names.map((name) => [name, OFF])));
      assert.deepEqual(
        listRules(rules),
        listRules(standard).filter(({ alert }) => !names.includes(alert)),
      );
    }
  });

  test('disabling the last alert of a group removes the group', async () => {
    const values = { ...ALL_ALERTS, prometheusRule: { alerts: NONE_OF_ETCD } };
    const { groups } = await renderRules({ values });
    assert.deepEqual(groups, [standard.groups[0], standard.groups[2]]);
  });

  test('all alerts can be disabled if there are extraRules', async () => {
    const { groups } = await renderRuleValues({
      runs: OFF,
      jobs: OFF,
      alerts: NONE_OF_ETCD,
      extraRules: [DOWN],
    });
    assert.deepEqual(groups, [{ name: 'etcd-upkeep-extra', rules: [DOWN] }]);
  });
});

describe('the values of an alert', () => {
  const failed = 'EtcdUpkeepRunFailed';

  test("the values change an alert's severity, labels and annotations", async () => {
    const annotations = { runbook_url: 'https://wiki.example.com/backup', dashboard: 'etcd' };
    const changed = { severity: 'page', labels: { team: 'storage', old: null }, annotations };
    const rules = await renderRules({
      values: { prometheusRule: { alerts: { [failed]: changed } } },
    });
    const [untouched = assert.fail()] = named(standard, failed);
    const [rule = assert.fail()] = named(rules, failed);
    const { summary, description } = untouched.annotations;
    assert.deepEqual(rule, {
      ...untouched,
      labels: { severity: 'page', team: 'storage' },
      annotations: { summary, description, ...annotations },
    });
    await checkRules(rules);
  });

  test('an alert fires with its own labels, which win over additionalRuleLabels', async () => {
    const rules = await renderRuleValues({
      additionalRuleLabels: { team: 'platform', env: 'test', severity: 'none' },
      alerts: { [failed]: { labels: { team: 'storage' } } },
    });
    const [example = assert.fail()] = Object.values(CASES[failed] ?? {});
    const [firing = assert.fail()] = example.firing;
    await assertAlerts(rules, failed, {
      ...example,
      firing: [{ ...firing, team: 'storage', env: 'test' }],
    });
    for (const { labels } of listRules(rules)) {
      assert.match(labels.severity, /^(info|warning|critical)$/, 'its own wins over that of all');
    }
  });

  test("the values change an alert's `for`, unless that is its threshold", async () => {
    assert.deepEqual(await waits({ EtcdAlarm: { for: '90s' } }, 'EtcdAlarm'), ['90s']);
    assert.deepEqual(await waits({ [failed]: { for: null } }, failed), ['15m']);
    for (const none of ['', 0]) {
      assert.deepEqual(await waits({ [failed]: { for: none } }, failed), [undefined]);
    }
    assert.deepEqual(await waits({ EtcdQuotaUsage: { for: '1h30m' } }, 'EtcdQuotaUsage'), [
      '1h30m',
      '1h30m',
      '1h30m',
    ]);
  });

  test('the values change each of the three severities of EtcdQuotaUsage', async () => {
    const severities = { info: '', warning: 'ticket', critical: null };
    const rules = await renderAlertValues({ EtcdQuotaUsage: { severities, labels: { a: 'b' } } });
    assert.deepEqual(
      named(rules, 'EtcdQuotaUsage').map(({ expr, labels }) => [expr.slice(-6), labels]),
      [
        ['> 0.85', { severity: 'critical', a: 'b' }],
        ['> 0.75', { severity: 'ticket', a: 'b' }],
      ],
    );
  });
});

test('extraRules are rendered unchanged in a group of the release', async () => {
  const prometheusRule = { additionalRuleLabels: { team: 'platform' }, extraRules: [DOWN, RECORD] };
  const prod = await renderRules({ release: 'prod', values: { prometheusRule } });
  const extra = { name: 'prod-etcd-upkeep-extra', rules: [DOWN, RECORD] };
  assert.deepEqual(prod.groups.at(-1), extra);
  assert.equal(prod.groups.length, 4);
  const rules = await renderRuleValues({ extraRules: [{ ...DOWN, annotations: {} }, RECORD] });
  await checkRules(rules);
  await assertAlerts(rules, 'EtcdDown', {
    series: { 'up{job="kube-etcd",instance="m1"}': '0+0x10' },
    at: '10m',
    firing: [{ job: 'kube-etcd', instance: 'm1', severity: 'page' }],
  });
});

test('the documented example of alert values renders rules that Prometheus accepts', async () => {
  const example = await readFile(join(REPOSITORY, 'docs/examples/alert-values.yaml'), 'utf8');
  const rules = await renderRules({ values: parse(example) });
  assert.deepEqual(named(rules, 'EtcdUpkeepRunSlow'), []);
  assert.deepEqual(
    named(rules, 'EtcdUpkeepNoSuccess').map(({ labels }) => labels),
    [{ severity: 'page', team: 'storage' }],
  );
  assert.deepEqual(
    named(rules, 'EtcdQuotaUsage').map(({ labels }) => labels.severity),
    ['page', 'warning'],
  );
  assert.equal(named(rules, 'EtcdDown').length, 1);
  await checkRules(rules);
});
