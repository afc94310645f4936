import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Manifest, type RenderOptions, render } from '../support/kubernetes/chart.ts';
import { runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { promtool } from '../support/tools/tools.ts';

/** Renders the chart's alerts, and tests them with promtool. */

export interface Rule {
  alert: string;
  expr: string;
  for?: string;
  labels: { severity: string };
  annotations: { summary: string; description: string; runbook_url: string };
}

export interface Rules {
  groups: { name: string; rules: Rule[] }[];
}

/** Values that enable every alert. */
export const ALL_ALERTS = { dryRun: true, drill: { enabled: true }, backup: { schedule: '@hourly' } };

export const listRules = ({ groups }: Rules): Rule[] => groups.flatMap(({ rules }) => rules);

export async function renderRules({ values, ...options }: RenderOptions = {}): Promise<Rules> {
  const on = { enabled: true, ...(values && 'prometheusRule' in values && Object(values.prometheusRule)) };
  const manifests = await render({ ...options, values: { ...values, prometheusRule: on } });
  const found = manifests.find(isPrometheusRule);
  if (found === undefined) throw new Error('the chart rendered no PrometheusRule');
  return found.spec;
}

function isPrometheusRule(manifest: Manifest): manifest is Manifest & { spec: Rules } {
  return manifest.kind === 'PrometheusRule';
}

/** Series as promtool writes them, one value every five minutes from 1970 on. */
export type Series = Record<string, string>;

export interface Case {
  name?: string;
  series: Series;
  /** The time after the first sample, as a Prometheus duration. */
  at: string;
  /** The labels, except alertname, of every alert that must fire at that time. */
  firing: Record<string, string>[];
}

/**
 * Runs `promtool test rules` for one alert's rules only: promtool evaluates each rule at every step, and none depends
 * on another. Throws with promtool's output if other alerts fire than expected.
 */
export async function assertAlerts(rules: Rules, alertname: string, ...cases: Case[]): Promise<void> {
  const own = listRules(rules).filter(({ alert }) => alert === alertname);
  const expr = `ALERTS{alertstate="firing", alertname="${alertname}"}`;
  const toSample = (labels: object) => {
    const all = { alertname, alertstate: 'firing', ...labels };
    return { labels: `ALERTS${JSON.stringify(all).replaceAll(/"(\w+)":/g, '$1=')}`, value: 1 };
  };
  const tests = cases.map(({ name, series, at, firing }) => ({
    name,
    input_series: toInputSeries(series),
    promql_expr_test: [{ expr, eval_time: at, exp_samples: firing.map(toSample) }],
  }));
  await testRules(own, '5m', tests);
}

/** For series with one value an hour: asserts the names of all alerts that have fired by each given hour. */
export async function assertFiredBy(
  rules: Rule[],
  series: Series,
  ...expected: [hour: number, alerts: string[]][]
): Promise<void> {
  const checks = expected.map(([hour, alerts]) => ({
    expr: `group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[${hour + 1}h]))`,
    eval_time: `${hour}h`,
    exp_samples: alerts.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
  }));
  await testRules(rules, '1h', [{ input_series: toInputSeries(series), promql_expr_test: checks }]);
}

/** Asserts that no alert has fired by the end, which is a Prometheus duration. */
export async function assertSilent(rules: Rule[], series: Series, end: string): Promise<void> {
  const check = {
    expr: `count_over_time(ALERTS{alertstate="firing"}[${end}])`,
    eval_time: end,
    exp_samples: [],
  };
  await testRules(rules, '5m', [{ input_series: toInputSeries(series), promql_expr_test: [check] }]);
}

const toInputSeries = (series: Series) =>
  Object.entries(series).map(([labels, values]) => ({ series: labels, values }));

/** Runs `promtool test rules`, with samples and evaluations at the given interval. */
async function testRules(rules: Rule[], interval: string, tests: object[]): Promise<void> {
  await using folder = await scratchFolder('rules');
  const write = (name: string, what: object) => writeFile(join(folder.path, name), JSON.stringify(what));
  await write('rules.json', { groups: [{ name: 'tested', rules }] });
  await write('test.json', {
    rule_files: ['rules.json'],
    evaluation_interval: interval,
    tests: tests.map((one) => ({ ...one, interval })),
  });
  await runProgram(await promtool(), ['test', 'rules', join(folder.path, 'test.json')], {
    timeoutMs: 300_000,
  });
}

/** Runs `promtool check rules`. */
export async function checkRules(rules: Rules): Promise<void> {
  await using folder = await scratchFolder('rules');
  const path = join(folder.path, 'rules.json');
  await writeFile(path, JSON.stringify(rules));
  await runProgram(await promtool(), ['check', 'rules', path]);
}
