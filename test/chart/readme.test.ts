import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { OWN_VARIABLES } from '../../src/config/variables.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { CHART, getCronJob, getEnv, getPod, render } from '../support/kubernetes/chart.ts';
import { read } from '../support/docs/pages.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helmDocs } from '../support/tools/tools.ts';
import { README_ARGS, findUndescribedValues } from '../../build/chart-docs.ts';

test("the chart's README matches values.yaml", async () => {
  const generated = await runProgram(await helmDocs(), [...README_ARGS, '--dry-run']);
  const readme = await readFile(join(CHART, 'README.md'), 'utf8');
  assert.ok(readme.trim() === generated.trim(), 'values or template changed: npm run docs updates it');
});

test("the chart's README describes every value", () => {
  assert.deepEqual(findUndescribedValues(read('chart/README.md')), []);
  assert.deepEqual(findUndescribedValues('\n## Values\n|a.b|`false`||\n|c|`1`|One|\n'), ['a.b']);
});

test("the chart's README starts with twelve values that exist, and stays short", () => {
  const readme = read('chart/README.md');
  const [start = ''] = readme.split('\n## ');
  const names = Array.from(start.matchAll(/^\| `([\w.]+)` \|/gm), ([, name]) => name);
  assert.equal(names.length, 12);
  for (const name of names) assert.ok(readme.includes(`\n|${name}|`), name);
  assert.ok(Buffer.byteLength(readme) <= 18_000);
});

test("the main README's settings have the defaults of the chart and the job, and it stays short", async () => {
  const readme = read('README.md');
  assert.ok(Buffer.byteLength(readme) < 9120);
  const [, , when = '', ...rows] = /^\| Setting [^]*?(?=\n\n)/m.exec(readme)?.[0].split('\n') ?? [];
  const manifests = await render();
  const { schedule, timeZone } = getCronJob(manifests).spec;
  assert.match(`${schedule} ${timeZone}`, /^\d+ [1-4] \* \* \* Etc\/UTC$/);
  assertMentions(when, '`schedule`', '01:00', '05:00', 'UTC');

  assert.ok(rows.length > 5);
  const variables: Record<string, object> = OWN_VARIABLES;
  const [env, chart] = [getEnv(manifests), parse(read('chart/values.yaml'))];
  for (const row of rows) {
    const [values = [], names = [], defaults = []] = row.split('|').slice(2).map(listNames);
    for (const [index, name] of names.entries()) {
      const value = values[index]?.split('.').reduce((parent, key) => parent[key], chart);
      const shown = defaults[index];
      if (values[index]?.includes('hostPath')) {
        assert.equal(value, `${defaults.at(-1)}/${shown}`);
        assert.ok(env[name] && JSON.stringify(getPod(manifests).volumes).includes(value), name);
        continue;
      }
      assert.partialDeepStrictEqual(variables[name], { default: shown }, name);
      // An empty value leaves the default to the job.
      assert.deepEqual([String(value) || shown, env[name] ?? shown], [shown, shown], name);
    }
  }
});

/** The code spans of a cell. One that starts with a dot replaces the last part of the first. */
function listNames(cell: string): string[] {
  const spans = Array.from(cell.matchAll(/`([^`]+)`/g), ([, span = '']) => span);
  return spans.map((span) => (span.startsWith('.') ? `${spans[0]}`.replace(/\.\w+$/, span) : span));
}
