/** Generates chart/README.md, the templates' defaults and the changes in Chart.yaml. `npm run docs` runs it. */

import { execFileSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { helmDocs } from '../test/support/tools/tools.ts';

const CHART = join(import.meta.dirname, '../chart');

/** The arguments with which helm-docs generates chart/README.md from chart/values.yaml. */
export const README_ARGS = [
  `--chart-search-root=${CHART}`,
  '--sort-values-order=file',
  '--skip-version-footer',
  '--log-level=warn',
];

/** Templates cannot read values.yaml. This is a template, not a file, because recover.sh renders a release from its templates alone. */
export const DEFAULTS_FILE = join(CHART, 'templates/_defaults.tpl');
const METADATA_FILE = join(CHART, 'Chart.yaml');
const KINDS = ['added', 'changed', 'deprecated', 'removed', 'fixed', 'security'];

export interface Change {
  kind: string;
  description: string;
}

export async function buildDefaultsTemplate(): Promise<string> {
  const defaults = stringify(parse(await readFile(join(CHART, 'values.yaml'), 'utf8')), { lineWidth: 0 });
  return [
    '{{/* Generated from values.yaml by `npm run docs`, for _values.tpl. */}}',
    '{{- define "etcd-upkeep.defaults" -}}',
    `${defaults.trimEnd()}\n{{- end }}\n`,
  ].join('\n');
}

/** The values that the generated README does not describe. helm-docs drops a comment with a space before `--`. */
export function findUndescribedValues(readme: string): string[] {
  const [, values = ''] = readme.split('\n## Values\n');
  return Array.from(values.matchAll(/^\|([\w.]+)\|.*\|\|$/gm), ([, name = '']) => name);
}

/** The changelog's entries for a version, in the format of Artifact Hub. */
export function parseChanges(changelog: string, version: string): Change[] {
  const [, section = ''] = changelog.split(`\n## [${version}]`);
  const [notes = ''] = section.split('\n## ');
  return notes.split('\n### ').flatMap((part) => {
    const kind = part.slice(0, part.indexOf('\n')).toLowerCase();
    if (!KINDS.includes(kind)) return [];
    return Array.from(part.matchAll(/^- (.+(?:\n {2}.+)*)/gm), ([, text = '']) => ({
      kind,
      description: text.replaceAll(/\n +/g, ' ').replaceAll(/\[([^\]]+)\]\([^)]+\)/g, '$1'),
    }));
  });
}

/** Returns Chart.yaml with the changelog's entries for its version. */
function replaceChanges(metadata: string, changelog: string): string {
  const { version }: { version: string } = parse(metadata);
  const changes = stringify(parseChanges(changelog, version), { lineWidth: 0 });
  const block = `  artifacthub.io/changes: |\n${changes.replaceAll(/^(?=.)/gm, '    ')}`;
  return metadata.replace(/^ {2}artifacthub\.io\/changes: \|\n(?: {4}.*\n)*/m, () => block);
}

if (import.meta.main) {
  await writeFile(DEFAULTS_FILE, await buildDefaultsTemplate());
  const changelog = await readFile(join(CHART, '../CHANGELOG.md'), 'utf8');
  await writeFile(METADATA_FILE, replaceChanges(await readFile(METADATA_FILE, 'utf8'), changelog));
  execFileSync(await helmDocs(), README_ARGS, { stdio: 'inherit' });
  const missing = findUndescribedValues(await readFile(join(CHART, 'README.md'), 'utf8'));
  if (missing.length > 0) throw new Error(`chart/values.yaml does not describe ${missing.join(', ')}`);
}
