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

/** What the last release offers. Each entry of a list is one fact, such as `list -o json: backups[].name is string`. */
export interface Contract {
  commit: string;
  variables: string[];
  /** Commands, flags, formats and exit codes in the help. */
  help: string[];
  /** Exit codes, JSON fields, log messages, metrics and stored files of real commands. */
  commands: string[];
  /** The facts of a drill with a kube-apiserver. */
  kubernetes: string[];
  /** Objects, alerts and variables that the chart renders. */
  chart: string[];
  /** The paths of the chart's values. */
  values: string[];
  /** The values files that came with the chart, by name. */
  valuesFiles: Record<string, object>;
}

export const locateRelease = (commit: string): string => join(RELEASED, commit);

export const CONTRACT_FILE = join(RELEASED, 'contract.json');

export const readContract = (): Contract => JSON.parse(readFileSync(CONTRACT_FILE, 'utf8'));

const isMapping = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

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
