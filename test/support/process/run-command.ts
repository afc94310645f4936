import assert from 'node:assert/strict';
import { type JobResult, runJob } from './run-job.ts';
import { type CommandResult, runInProcess } from './in-process-command.ts';

/** Runs a command to its end. Its environment is `env` and nothing else. */
export const runCommand = (args: string[], env: Record<string, string> = {}): Promise<JobResult> =>
  runJob(env, { args });

const READING_COMMANDS = new Set(['list', 'verify', 'usage', 'diff', 'history']);

/** Runs a command in this process if it only reads a directory, and no variable can be meant for the process. */
function runFastest(args: string[], env: Record<string, string>): Promise<CommandResult> {
  const isLocal =
    READING_COMMANDS.has(args[0] ?? '') &&
    Object.keys(env).every((name) => /^(BACKUP|CLUSTER)_/.test(name)) &&
    ![...args, ...Object.values(env)].some((text) => /(?<!file):\/\//.test(text));
  return isLocal ? runInProcess(args, env) : runCommand(args, env);
}

/** Asserts the exit code of a command. The failure message has all of its output. */
export function assertCommandEnded<Result extends CommandResult>(result: Result, code: number): Result {
  assert.equal(result.code, code, `${result.stdout}\n${result.stderr}`);
  return result;
}

/** The one JSON document on standard output; fails where there is anything else. */
export async function runJson(args: string[], env: Record<string, string>, code = 0) {
  const { stdout } = assertCommandEnded(await runFastest([...args, '-o', 'json'], env), code);
  return JSON.parse(stdout);
}

/** Asserts the exit code of a command that prints nothing to standard output, and its error message. */
export async function assertCommandRefused(
  args: string[],
  env: Record<string, string>,
  code: number,
  ...words: RegExp[]
): Promise<void> {
  const { stdout, stderr } = assertCommandEnded(await runFastest(args, env), code);
  assert.equal(stdout, '');
  for (const word of words) assert.match(stderr, word);
  assert.doesNotMatch(stderr, /^ +at /m, 'no stack');
}
