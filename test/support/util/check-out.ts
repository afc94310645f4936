import { runProgram } from '../process/run-program.ts';
import { REPOSITORY } from './repository.ts';

/** Extracts a commit into an existing directory, and installs its packages. */
export async function checkOut(commit: string, directory: string): Promise<void> {
  await runProgram('git', ['archive', `--output=${directory}/commit.tar`, commit], { cwd: REPOSITORY });
  await runProgram('tar', ['-xf', 'commit.tar'], { cwd: directory });
  await runProgram('npm', ['ci', '--ignore-scripts', '--no-audit'], { cwd: directory, timeoutMs: 600_000 });
}
