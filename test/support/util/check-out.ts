import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../process/run-program.ts';
import { REPOSITORY } from './repository.ts';

async function extract(commit: string, directory: string, ...paths: string[]): Promise<void> {
  await runProgram('git', ['archive', `--output=${directory}/commit.tar`, commit, ...paths], {
    cwd: REPOSITORY,
  });
  await runProgram('tar', ['-xf', 'commit.tar'], { cwd: directory });
}

/** Extracts a commit into an existing directory, and installs its packages. */
export async function checkOut(commit: string, directory: string): Promise<void> {
  await extract(commit, directory);
  await runProgram('npm', ['ci', '--ignore-scripts', '--no-audit'], { cwd: directory, timeoutMs: 600_000 });
}

/** Extracts only the sources, which then use the current packages. @returns the script that starts them */
export async function checkOutSources(commit: string, directory: string): Promise<string> {
  await extract(commit, directory, 'src', 'package.json');
  await symlink(join(REPOSITORY, 'node_modules'), join(directory, 'node_modules'));
  return join(directory, 'src/main.ts');
}
