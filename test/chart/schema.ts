import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { CHART } from '../support/kubernetes/chart.ts';
import { plainEnv, runProgram, RELAXED_GC } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { type HelmVersion, helm } from '../support/tools/tools.ts';
import { isMap } from './values.ts';

/** A path of values, for example `/etcd/endpoints/0`, and helm's message about it. */
export interface Problem {
  readonly at: string;
  readonly message: string;
}

/**
 * Validates each of these values, merged over the defaults, with helm. Valid values give an empty list. One call of helm
 * checks all of them, as the items of a list in an otherwise empty chart, so tables can be long.
 */
export async function validateValues(
  cases: readonly object[],
  version: HelmVersion = '4.3',
): Promise<Problem[][]> {
  await using folder = await scratchFolder('schema');
  const { definitions, ...values } = JSON.parse(await readFile(join(CHART, 'values.schema.json'), 'utf8'));
  const defaults: object = parse(await readFile(join(CHART, 'values.yaml'), 'utf8'));
  const schema = {
    $schema: values.$schema,
    definitions: { ...definitions, values },
    properties: { cases: { items: { $ref: '#/definitions/values' } } },
  };
  await writeFile(join(folder.path, 'Chart.yaml'), 'apiVersion: v2\nname: cases\nversion: 0.1.0\n');
  await writeFile(join(folder.path, 'values.schema.json'), JSON.stringify(schema));

  const args = ['template', 'cases', folder.path, '--values', '-'];
  const output = await runProgram(await helm(version), args, {
    input: JSON.stringify({ cases: cases.map((one) => mergeValues(defaults, one)) }),
    env: plainEnv(RELAXED_GC),
  }).then(
    () => '',
    ({ message }: Error) => message,
  );
  const problems = parseProblems(output);
  if (output !== '' && problems.length === 0) throw new Error(output);
  return cases.map((_, index) =>
    problems.flatMap(({ at, message }) => {
      const [, , number, ...rest] = at.split('/');
      return Number(number) === index ? [{ at: `/${rest.join('/')}`, message }] : [];
    }),
  );
}

/** Merges as helm does: maps key by key, and a null removes its key. */
export function mergeValues(defaults: object, values: object): object {
  const merged = new Map<string, unknown>(Object.entries(defaults));
  for (const [key, value] of Object.entries(values)) {
    const before = merged.get(key);
    if (value === null) merged.delete(key);
    else merged.set(key, isMap(before) && isMap(value) ? mergeValues(before, value) : value);
  }
  return Object.fromEntries(merged);
}

/** The problems in helm's message, without the lines that only group others. */
export function parseProblems(output: string): Problem[] {
  return [...output.matchAll(/^ *- at '(.*?)': (.*)$/gm)]
    .map(([, at = '', message = '']) => ({ at, message }))
    .filter(({ message }) => !/^'?(allOf|anyOf|if|then|else)'? failed$|^validation failed$/.test(message));
}
