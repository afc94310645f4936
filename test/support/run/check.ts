import assert from 'node:assert/strict';
import type { Finding } from '../../../src/check/finding.ts';
import type { Code } from '../../../src/codes.ts';
import { runInProcess } from '../process/in-process-command.ts';

/** The lines of `check` that are not `ok` or `skipped`, each as `STATUS NAME: CODE`. */
export type Expected = readonly `${'failed' | 'warning'} ${string}: ${Code}`[];

/**
 * Runs `check` in this process. Asserts its exit code, and that it has exactly these failures and warnings.
 * @returns all lines with their messages
 */
export async function assertCheck(
  env: Record<string, string>,
  code: number,
  ...expected: Expected
): Promise<string> {
  const result = await runInProcess(['check', '-o', 'json'], env);
  assert.equal(result.stderr, '');
  const { checks, exitCode }: { checks: Finding[]; exitCode: number } = JSON.parse(result.stdout);
  const text = checks.map(({ status, name, message }) => `${status} ${name}: ${message}`).join('\n');
  // Most tests start with an empty store. test/stores/commands/all-clear.long.test.ts asserts that warning.
  const isEmpty = /^ok store list: 0 /m.test(text);
  const notable = checks
    .filter((one) => !(isEmpty && one.name === 'backups' && one.code === 'backup-not-found'))
    .filter(({ status }) => status === 'failed' || status === 'warning')
    .map((one) => `${one.status} ${one.name}: ${one.code}`);
  assert.deepEqual([result.code, exitCode, ...notable], [code, code, ...expected], text);
  return text;
}
