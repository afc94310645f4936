import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { assertBacksUp, assertOnlyBundle, copySources, installGlobally } from './npm-package.ts';

test('npm install --global from a Git repository installs only the bundle, which takes a backup', async () => {
  await using scratch = await scratchFolder('git-install', tmpdir());
  const checkout = join(scratch.path, 'checkout');
  await copySources(checkout);
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
  for (const args of [['init'], ['add', '.'], [...identity, 'commit', '--message=test']])
    await runProgram('git', args, { cwd: checkout });

  const { installed, command } = await installGlobally(
    `git+file://${checkout}`,
    join(scratch.path, 'prefix'),
  );
  await assertOnlyBundle(installed);
  await assertBacksUp(installed, command);
});
