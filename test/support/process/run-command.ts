import assert from 'node:assert/strict';
import { type JobResult, runJob } from './run-job.ts';

/** Runs a command to its end. Its environment is `env` and nothing else. */
export const runCommand = (args: string[], env: Record<string, string> = {}): Promise<JobResult> =>
  runJob(env, { args });

/** Asserts the exit code of a command. The failure message has all of its output. */
export function assertCommandEnded(result: JobResult, code: number): JobResult {
  assert.equal(result.code, code, `${result.stdout}\n${result.stderr}`);
  return result;
}

/** The one JSON document on standard output; fails where there is anything else. */
export async function runJson(args: string[], env: Record<string, string>, code = 0) {
  const { stdout } = assertCommandEnded(await runCommand([...args, '-o', 'json'], env), code);
  return JSON.parse(stdout);
}

/** Asserts the exit code of a command that prints nothing to standard output, and its error message. */
export async function assertCommandRefused(
  args: string[],
  env: Record<string, string>,
  code: number,
  ...words: RegExp[]
): Promise<void> {
  const { stdout, stderr } = assertCommandEnded(await runCommand(args, env), code);
  assert.equal(stdout, '');
  for (const word of words) assert.match(stderr, word);
  assert.doesNotMatch(stderr, /^ +at /m, 'no stack');
}
