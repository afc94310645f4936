import assert from 'node:assert/strict';
import type { Code } from '../../../src/codes.ts';
import { assertMentions } from '../util/mentions.ts';
import { type JobResult, runJob } from './run-job.ts';
import type { CommandResult } from './in-process-command.ts';

/** Runs a command to its end. Its environment is `env` and nothing else. */
export const runCommand = (args: string[], env: Record<string, string> = {}): Promise<JobResult> =>
  runJob(env, { args });

/** Asserts the exit code of a command. The failure message has all of its output. */
export function assertCommandEnded<Result extends CommandResult>(result: Result, code: number): Result {
  assert.equal(result.code, code, `${result.stdout}\n${result.stderr}`);
  return result;
}

/** The one JSON document on standard output; fails where there is anything else. */
export async function runJson(args: string[], env: Record<string, string>, code = 0) {
  const { stdout } = assertCommandEnded(await runCommand([...args, '-o', 'json'], env), code);
  return JSON.parse(stdout);
}

/** The error code that a command printed when it ended. */
export const getPrintedCode = ({ stderr }: CommandResult): string | undefined =>
  /^etcd-upkeep: .* \[([a-z-]+)\]$/m.exec(stderr)?.[1];

/**
 * Asserts the exit code and the error code of a command that prints nothing to standard output.
 * @param names what its message must mention, such as a path or a variable
 */
export async function assertCommandRefused(
  args: string[],
  env: Record<string, string>,
  exitCode: number,
  errorCode: Code,
  ...names: string[]
): Promise<void> {
  const result = assertCommandEnded(await runCommand(args, env), exitCode);
  assert.deepEqual([result.stdout, getPrintedCode(result)], ['', errorCode], result.stderr);
  assertMentions(result.stderr, ...names);
  assert.doesNotMatch(result.stderr, /^ +at /m, 'no stack');
}
