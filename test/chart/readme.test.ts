import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { CHART } from '../support/kubernetes/chart.ts';
import { read } from '../support/docs/pages.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helmDocs } from '../support/tools/tools.ts';
import { parseChanges, README_ARGS, findUndescribedValues } from '../../build/chart-docs.ts';
import { REPOSITORY } from '../support/util/repository.ts';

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

test('Chart.yaml has the changes of its version, and an icon that exists', () => {
  const { version, icon, annotations } = parse(read('chart/Chart.yaml'));
  const changes = parseChanges(read('CHANGELOG.md'), version);
  assert.ok(changes.length > 0);
  assert.deepEqual(parse(annotations['artifacthub.io/changes']), changes, 'npm run docs writes them');
  const [, path = ''] = icon.split('https://raw.githubusercontent.com/etcd-upkeep/etcd-upkeep/main/');
  assert.ok(existsSync(join(REPOSITORY, path)) && path.endsWith('.svg'), icon);
});
