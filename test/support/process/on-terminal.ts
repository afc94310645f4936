import { execFile } from 'node:child_process';
import { getJobScript } from './run-job.ts';
import { REPOSITORY } from '../util/repository.ts';
import { plainEnv } from './run-program.ts';

/**
 * Runs a command on a terminal, where a person types `typed`. `shown` is everything that the terminal shows.
 * @param columns 0 is a terminal without a size
 */
export function runOnTerminal(
  args: readonly string[],
  env: Record<string, string>,
  typed: string,
  columns = 0,
): Promise<{ code: number; shown: string }> {
  const command = [process.execPath, getJobScript(), ...args].map((word) => `'${word}'`).join(' ');
  return new Promise((resolve, reject) => {
    const script = execFile(
      'script',
      ['--quiet', '--return', '--command', `stty cols ${columns}; ${command}`, '/dev/null'],
      { cwd: REPOSITORY, env: plainEnv(env), timeout: 60_000 },
      (error, shown) => {
        const code = error === null ? 0 : error.code;
        if (typeof code === 'number') resolve({ code, shown: shown.replaceAll('\r', '') });
        else reject(error ?? new Error('script ended without an exit code'));
      },
    );
    script.stdin?.end(typed);
  });
}
