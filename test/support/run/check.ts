import assert from 'node:assert/strict';
import type { Finding } from '../../../src/check/finding.ts';
import { runInProcess } from '../process/in-process-command.ts';

/** The lines of `check` that are not `ok` or `skipped`, each as its status, name and message. */
export type Expected = readonly RegExp[];

/** Runs `check` in this process. Asserts its exit code, and that it has exactly these failures and warnings. */
export async function assertCheck(
  env: Record<string, string>,
  code: number,
  ...expected: Expected
): Promise<string> {
  const result = await runInProcess(['check', '-o', 'json'], env);
  assert.equal(result.stderr, '');
  const { checks, exitCode }: { checks: Finding[]; exitCode: number } = JSON.parse(result.stdout);
  const lines = checks.map(({ status, name, message }) => `${status} ${name}: ${message}`);
  const text = lines.join('\n');
  const notable = lines.filter((line) => /^(failed|warning) /.test(line));
  if (process.env.TEST_DIAGNOSTICS) console.log(`exit ${result.code}\n${notable.join('\n')}`);
  assert.deepEqual([result.code, exitCode], [code, code], text);
  assert.equal(notable.length, expected.length, text);
  for (const [index, pattern] of expected.entries()) assert.match(notable[index] ?? '', pattern);
  return text;
}
