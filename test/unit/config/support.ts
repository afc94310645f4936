import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, type TestContext } from 'node:test';
import type { Code } from '../../../src/codes.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { type Environment, type ConfigProblem, ConfigurationError } from '../../../src/config/environment.ts';
import { listMessages, listCodes } from '../../../src/errors.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const scratch = await scratchFolder('config');
after(() => scratch[Symbol.asyncDispose]());
export const DIRECTORY = scratch.path;

/** Writes a file in `DIRECTORY`, and returns its path. */
export function writeScratchFile(name: string, content: string | Buffer): string {
  writeFileSync(join(DIRECTORY, name), content);
  return join(DIRECTORY, name);
}

/** The problems that `loadConfig` reports. Empty if the environment is valid. */
export function listProblems(env: Environment): readonly ConfigProblem[] {
  try {
    loadConfig(env);
  } catch (error) {
    if (error instanceof ConfigurationError) return error.problems;
    throw error;
  }
  return [];
}

export const listVariables = (env: Environment): string[] =>
  listProblems(env).map(({ variable }) => variable);

const normalize = (lines: readonly string[]): string =>
  lines
    .join('\n')
    .replaceAll(DIRECTORY, 'DIR')
    .replaceAll(/\d{4}-\d\d-\d\d \d\d:\d\d/g, 'TIME');

/** An environment, and the only variable that its problems are about. */
type Refusal = readonly [variable: string, env: Environment];

/** One refusal for each value of each variable. */
export const withValues = (table: Record<string, readonly string[]>, base: Environment = {}): Refusal[] =>
  Object.entries(table).flatMap(([variable, values]) =>
    values.map((value): Refusal => [variable, { ...base, [variable]: value }]),
  );

/**
 * Asserts the variable of each refusal, and compares all messages with one snapshot.
 * @param secret what no message may show
 */
export function assertRefused(
  t: TestContext,
  refusals: readonly Refusal[],
  base: Environment = {},
  secret?: RegExp,
): void {
  const lines = refusals.flatMap(([variable, env]) => {
    const problems = listProblems({ ...base, ...env });
    assert.deepEqual([...new Set(problems.map((one) => one.variable))], [variable], JSON.stringify(env));
    return problems.map(({ message }) => `${variable} ${message}`);
  });
  if (secret !== undefined) assert.doesNotMatch(lines.join('\n'), secret);
  t.assert.snapshot(normalize(lines));
}

/** Asserts that each environment causes one warning with this code and these names, and compares the messages with a snapshot. */
export function assertWarned(
  t: TestContext,
  code: Code,
  cases: readonly [env: Environment, ...names: string[]][],
): void {
  const lines = cases.flatMap(([env, ...names]) => {
    const { warnings } = loadConfig(env);
    assert.deepEqual(listCodes(warnings), [code], JSON.stringify(env));
    assertMentions(warnings[0]?.message, ...names);
    return listMessages(warnings);
  });
  t.assert.snapshot(normalize(lines));
}
