import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { REPOSITORY } from '../util/repository.ts';
import { runProgram } from './run-program.ts';

/** Unpacks the sources of a released commit into an empty directory. @returns the script that starts that release */
export async function unpackRelease(commit: string, path: string): Promise<string> {
  await runProgram('git', ['archive', `--output=${path}/release.tar`, commit, 'src', 'package.json'], {
    cwd: REPOSITORY,
  });
  await runProgram('tar', ['-xf', 'release.tar'], { cwd: path });
  await symlink(join(REPOSITORY, 'node_modules'), join(path, 'node_modules'));
  return join(path, 'src/main.ts');
}
