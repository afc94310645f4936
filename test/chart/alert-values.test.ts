import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, describe, test } from 'node:test';
import { parse } from 'yaml';
import { CHART, HELM_VERSIONS, renderText } from '../support/kubernetes/chart.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { CASES } from './alert-cases.ts';
import { assertAlerts, checkRules, ALL_ALERTS, type Rule, type Rules, renderRules } from './rules.ts';

/** The values for single alerts, and extraRules. */

const renderRuleValues = (prometheusRule: object): Promise<Rules> =>
  renderRules({ values: { ...ALL_ALERTS, prometheusRule } });
const renderAlertValues = (alerts: object): Promise<Rules> => renderRuleValues({ alerts });
const all = ({ groups }: Rules): Rule[] => groups.flatMap(({ rules }) => rules);
const named = (rules: Rules, name: string): Rule[] => all(rules).filter(({ alert }) => alert === name);
const waits = async (alerts: object, name: string) =>
  named(await renderAlertValues(alerts), name).map((rule) => rule.for);
const getNames = (rules: Rules): string[] => all(rules).map(({ alert }) => alert);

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
    const [, documented = ''] = new RegExp(`^\\| \\[${name}\\][^|]*\\| ([^|]*) \\|`, 'm').exec(page) ?? [];
    const severities = named(standard, name).map(({ labels }) => labels.severity);
    assert.deepEqual(documented.split(', ').toSorted(), severities.toSorted(), name);
  }
});

describe('an alert that is off', () => {
  for (const name of Object.keys(CASES)) {
    test(`disabling ${name} removes that alert and changes nothing else`, async () => {
      const rules = await renderAlertValues({ [name]: OFF });
      assert.deepEqual(
        all(rules),
        all(standard).filter(({ alert }) => alert !== name),
      );
    });
  }

  test('disabling the last alert of a group removes the group', async () => {
    for (const helm of HELM_VERSIONS) {
      const values = { ...ALL_ALERTS, prometheusRule: { alerts: NONE_OF_ETCD } };
      const { groups } = await renderRules({ helm, values });
      assert.deepEqual(groups, [standard.groups[0], standard.groups[2]]);
    }
  });

  test('disabling all alerts is refused, unless there are extraRules', async () => {
    for (const helm of HELM_VERSIONS) {
      const prometheusRule = { runs: OFF, jobs: OFF, alerts: NONE_OF_ETCD };
      await assert.rejects(
        renderRules({ helm, values: { prometheusRule } }),
        /prometheusRule\.enabled is true, but no rule is left: .* add prometheusRule\.extraRules, or set prometheusRule\.enabled to false/,
      );
      const more = { ...prometheusRule, extraRules: [DOWN] };
      const { groups } = await renderRules({ helm, values: { prometheusRule: more } });
      assert.deepEqual(groups, [{ name: 'etcd-upkeep-extra', rules: [DOWN] }]);
    }
  });
});

describe('the values of an alert', () => {
  const failed = 'EtcdUpkeepRunFailed';

  test("the values change an alert's severity, labels and annotations", async () => {
    const annotations = { runbook_url: 'https://wiki.example.com/backup', dashboard: 'etcd' };
    const changed = { severity: 'page', labels: { team: 'storage', old: null }, annotations };
    for (const helm of HELM_VERSIONS) {
      const rules = await renderRules({
        helm,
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
    }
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
    for (const { labels } of all(rules)) {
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
  for (const helm of HELM_VERSIONS) {
    const prometheusRule = { additionalRuleLabels: { team: 'platform' }, extraRules: [DOWN, RECORD] };
    const rules = await renderRules({ helm, release: 'prod', values: { prometheusRule } });
    const extra = { name: 'prod-etcd-upkeep-extra', rules: [DOWN, RECORD] };
    assert.deepEqual(rules.groups.at(-1), extra);
    assert.equal(rules.groups.length, 4);
  }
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

const REFUSED: Record<string, [prometheusRule: object, RegExp]> = {
  'an alert that there is not': [
    { alerts: { EtcdUpkeepNoSucces: OFF } },
    /\/alerts': additional properties 'EtcdUpkeepNoSucces'/,
  ],
  'two values for how long an alert waits': [
    { alerts: { EtcdUpkeepNotSeen: { for: '1h' } } },
    /\/EtcdUpkeepNotSeen': additional properties 'for'/,
  ],
  'one severity for three rules of one name': [
    { alerts: { EtcdQuotaUsage: { severity: 'page' } } },
    /\/EtcdQuotaUsage': additional properties 'severity'/,
  ],
  'a label that no older Prometheus takes': [
    { additionalRuleLabels: { 'my-team': 'a' } },
    /\/additionalRuleLabels': additional properties 'my-team'/,
  ],
  'a duration as a person writes it': [
    { alerts: { EtcdAlarm: { for: '5 min' } } },
    /\/for': '5 min' does not/,
  ],
  'a number for a duration': [{ alerts: { EtcdAlarm: { for: 5 } } }, /\/for': maximum: got 5, want 0/],
  'no severity': [{ alerts: { EtcdAlarm: { severity: '' } } }, /\/severity': minLength/],
  'a rule of nothing': [{ extraRules: [{ alert: 'A' }] }, /\/extraRules\/0': missing property 'expr'/],
  'a rule without a name': [{ extraRules: [{ expr: 'up' }] }, /\/extraRules\/0': missing property 'alert'/],
  'a rule that records and alerts': [
    { extraRules: [{ ...RECORD, alert: 'A' }] },
    /\/0\/alert': value must be 'omitted if record is set/,
  ],
  'a record that waits': [{ extraRules: [{ ...RECORD, for: '1m' }] }, /\/0\/for': value must be 'omitted/],
  'a field that no rule has': [
    { extraRules: [{ ...DOWN, severity: 'page' }] },
    /\/extraRules\/0': additional properties 'severity'/,
  ],
  'a null that the API would refuse': [
    { extraRules: [{ ...DOWN, labels: null }] },
    /\/0\/labels': got null, want object/,
  ],
  'no rule': [
    { enabled: true, runs: OFF, etcd: OFF, jobs: OFF, extraRules: [] },
    /\/enabled': value must be 'false if .* there are no extraRules/,
  ],
};

describe('invalid alert values', { concurrency: 2 }, () => {
  for (const [what, [prometheusRule, message]] of Object.entries(REFUSED)) {
    test(`the alert values refuse ${what}`, async () => {
      await Promise.all(
        HELM_VERSIONS.map((helm) =>
          assert.rejects(renderText({ helm, values: { prometheusRule } }), message),
        ),
      );
    });
  }
});
