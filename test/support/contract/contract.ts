import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from '../util/repository.ts';

export const RELEASED = join(REPOSITORY, 'test/support/released');

/** Lists the released commits that have this file or directory. It fails if there is none, so that no test vanishes. */
export function listReleasesWith(name: string): string[] {
  const commits = readdirSync(RELEASED).filter((commit) => existsSync(join(RELEASED, commit, name)));
  assert.ok(commits.length > 0, `no release has ${name}`);
  return commits.toSorted();
}

/** The released commits, in alphabetical order. `record.ts` writes a contract for each. */
export const RELEASES = listReleasesWith('contract.txt');

/** What a release offers. Each entry of a list is one fact, such as `list -o json: backups[].name is string`. */
export interface Contract {
  variables: string[];
  /** Commands, flags, formats and exit codes in the help. */
  help: string[];
  /** Exit codes, JSON fields, log messages, metrics and stored files of real commands. */
  commands: string[];
  /** The facts of a drill with a kube-apiserver. */
  kubernetes: string[];
  /** Objects, alerts and variables that the chart renders. */
  chart: string[];
  /** The headings of the manual, as `PAGE#ANCHOR`. Empty before 0.4.0. */
  anchors: string[];
  /** The chart's defaults. */
  values: object;
  /** The values files that came with the chart, by name. */
  valuesFiles: Record<string, object>;
}

export const locateRelease = (commit: string): string => join(RELEASED, commit);

export function readContract(commit: string): Contract {
  const lines = [...readLines(commit)].toSorted();
  const select = (field: keyof Contract): string[] =>
    lines.filter((line) => line.startsWith(`${field} `)).map((line) => line.slice(field.length + 1));
  return {
    variables: select('variables'),
    help: select('help'),
    commands: select('commands'),
    kubernetes: select('kubernetes'),
    chart: select('chart'),
    anchors: select('anchors'),
    values: unflatten(select('values')),
    valuesFiles: unflatten(select('valuesFiles')),
  };
}

/** Formats a `contract.txt`: the difference between a contract and that of the previous release. */
export function formatContract(contract: Contract, previous: string): string {
  const before = readLines(previous);
  const after = new Set(
    Object.entries(contract).flatMap(([field, value]) =>
      (Array.isArray(value) ? value : flatten(value)).map((fact) => `${field} ${fact}`),
    ),
  );
  return [
    `after ${previous}\n`,
    ...[...before].filter((line) => !after.has(line)).map((line) => `- ${line}\n`),
    ...[...after].filter((line) => !before.has(line)).map((line) => `+ ${line}\n`),
  ].join('');
}

/** Applies a release's `contract.txt` to those before it. Each resulting line is `FIELD FACT`. */
function readLines(commit: string): Set<string> {
  const file = join(locateRelease(commit), 'contract.txt');
  let lines = new Set<string>();
  for (const line of readFileSync(file, 'utf8').split('\n').filter(Boolean)) {
    const [, action, text = ''] =
      /^(after|\+|-) (.+)$/.exec(line) ?? assert.fail(`${file}: invalid line: ${line}`);
    if (action === 'after') lines = readLines(text);
    else if (action === '+') lines.add(text);
    else lines.delete(text);
  }
  return lines;
}

const isMapping = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Lists each value after its keys, as in `["backup","keepLast",7]`. Keys can contain dots. */
const flatten = (value: unknown, keys: string[] = []): string[] =>
  isMapping(value) && Object.keys(value).length > 0
    ? Object.entries(value).flatMap(([key, one]) => flatten(one, [...keys, key]))
    : [JSON.stringify([...keys, value])];

function unflatten(facts: readonly string[]): Record<string, object> {
  const root = {};
  for (const fact of facts) {
    const keys = JSON.parse(fact);
    const [last, value] = keys.splice(-2);
    let parent: Record<string, {}> = root;
    for (const key of keys) parent = parent[key] ??= {};
    parent[last] = value;
  }
  return root;
}

/** Fails with the released facts that no longer hold. New facts are allowed. */
export function assertStillOffered(released: readonly string[], current: readonly string[]): void {
  assert.ok(released.length > 0, 'the contract is empty');
  const missing = released.filter((fact) => !current.includes(fact));
  assert.ok(missing.length === 0, `released, and now missing:\n${missing.join('\n')}`);
}

/** The path and type of every field. Member IDs as keys become `ID`. */
export function listFields(value: unknown, path = ''): string[] {
  if (Array.isArray(value))
    return [`${path} is array`, ...value.flatMap((item) => listFields(item, `${path}[]`))];
  if (typeof value !== 'object' || value === null)
    return [`${path} is ${value === null ? 'null' : typeof value}`];
  const fields = Object.entries(value).flatMap(([key, one]) =>
    listFields(one, `${path}.${key.replace(/^[0-9a-f]{12,16}$/, 'ID')}`),
  );
  return fields.length > 0 ? fields : [`${path} is object`];
}

/** The paths of all values, without the items of lists. */
export const listKeys = (values: object, prefix = ''): string[] =>
  Object.entries(values).flatMap(([key, value]) => [
    `${prefix}${key}`,
    ...(isMapping(value) ? listKeys(value, `${prefix}${key}.`) : []),
  ]);

/** The commands in the overview of the help. */
export const listCommands = (overview: string): string[] =>
  Array.from(overview.matchAll(/^ {2}([a-z][a-z-]*) {2}/gm), ([, name = '']) => name);

/** The flags, formats and exit codes in the help of a command. */
export function parseHelp(command: string, help: string): string[] {
  const options = [...help.matchAll(/^ {2}(?:(-\w), )?(--[\w-]+)(?: (\S+))?/gm)];
  const flags = options.flatMap(([, short, long, value = '']) => [
    ...[short, long].flatMap((flag) => flag ?? []),
    ...(long === '--output' ? value.split('|').map((format) => `--output ${format}`) : []),
  ]);
  const codes = Array.from(help.matchAll(/^ {2}(\d+) {2}/gm), ([, code]) => `exits with ${code}`);
  return [command, ...[...flags, ...codes].map((fact) => `${command} ${fact}`)];
}
