import { execFile } from 'node:child_process';
import { stepError } from '../plan/errors.ts';

/** The result of a program. */
export interface ProgramResult {
  code: number;
  /** Standard output, followed by standard error. */
  output: string;
  stdout: string;
}

interface ProgramOptions {
  path: string | undefined;
  signal: AbortSignal;
  variables?: Record<string, string> | undefined;
}

const MAX_OUTPUT_BYTES = 16 * 2 ** 20;

/**
 * Runs a program to its end. It gets a PATH and `variables`, and inherits nothing: `ETCDUTL_*` and the like would change what it does.
 * @returns undefined if there is no such program
 * @throws the signal's reason, after it has sent the program a SIGTERM
 */
export function runProgram(
  [file, ...args]: readonly [string, ...string[]],
  { path, signal, variables }: ProgramOptions,
): Promise<ProgramResult | undefined> {
  const env = { PATH: path ?? '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', ...variables };
  return new Promise((resolve, reject) => {
    execFile(file, args, { env, signal, maxBuffer: MAX_OUTPUT_BYTES }, (error, stdout, stderr) => {
      const output = `${stdout}${stderr}`;
      if (signal.aborted) reject(signal.reason);
      else if (error === null) resolve({ code: 0, output, stdout });
      else if (error.code === 'ENOENT') resolve(undefined);
      else if (typeof error.code === 'number') resolve({ code: error.code, output, stdout });
      else reject(stepError(`${file} did not finish: ${error.message}`, { cause: error }));
    });
  });
}
