import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { plainEnv } from '../../support/process/run-program.ts';
import { openTerminal } from '../../support/process/terminal.ts';
import { installMissing } from '../../support/tools/debian.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

// Types into real shells. The program is a script that prints the arguments that the shell has completed.

const ZSH = ['zsh', '-f'];
const COMPINIT = 'autoload compinit; compinit -u -D';
const SHELLS = [
  { name: 'bash', command: ['bash', '--norc'], load: 'source ./_etcd-upkeep' },
  { name: 'zsh', command: ZSH, load: `${COMPINIT}; source ./_etcd-upkeep` },
  { name: 'zsh', command: ZSH, load: `fpath+=$PWD; ${COMPINIT}` },
  { name: 'fish', command: ['fish', '--no-config'], load: 'source ./_etcd-upkeep' },
];

/** What is typed before Tab, and what the program then gets. */
const CASES = [
  ['stat', 'status'],
  ['--dry', '--dry-run'],
  ['--cluster list stat', '--cluster list status'],
  ['--endpoints=https://a:1 stat', '--endpoints=https://a:1 status'],
  ['--endpoints https://a:1 status --ou', '--endpoints https://a:1 status --output'],
  ['delete --dry', 'delete --dry'],
  ['list -o w', 'list -o wide'],
  ['history --output=h', 'history --output=html'],
  ['list --store co', 'list --store copy'],
  ['status --cacert some', 'status --cacert some.crt'],
  ['status --cacert=some', 'status --cacert=some.crt'],
  ['status some', 'status some'],
  ['restore some', 'restore some.crt'],
  ['verify lat', 'verify latest'],
  ['help vari', 'help variables'],
  ['completion z', 'completion zsh'],
];

before(() => installMissing('the test of completion', { zsh: '/usr/bin/zsh', fish: '/usr/bin/fish' }));

for (const { name, command, load } of SHELLS) {
  test(`${name} completes commands, options, values and files after: ${load}`, async () => {
    await using home = await scratchFolder('completion');
    await writeFile(join(home.path, '_etcd-upkeep'), (await runInProcess(['completion', name])).stdout);
    await writeFile(join(home.path, 'some.crt'), '');
    await writeFile(join(home.path, 'etcd-upkeep'), '#!/bin/sh\necho "got<$*>"\n', { mode: 0o755 });
    // Without this directory, fish starts to parse all manual pages.
    await mkdir(join(home.path, '.local/share/fish/generated_completions'), { recursive: true });
    const env = plainEnv({ HOME: home.path, PATH: `${home.path}:/usr/bin:/bin`, TERM: 'vt100' });
    await using terminal = openTerminal(command, env);
    await terminal.answer(/[#$%>] /, `cd; ${load}; etcd-upkeep loaded`);
    await terminal.expect(/got<loaded>/);
    for (const [typed] of CASES) {
      await terminal.answer(/[#$%>] /, `etcd-upkeep ${typed}\t`);
      await terminal.expect(/got<.*>/);
    }
    await terminal.answer(/[#$%>] /, 'exit');
    const output = await terminal.expectExit(0);
    assert.deepEqual(
      Array.from(output.matchAll(/got<(.*)>/g), ([, args]) => args),
      ['loaded', ...CASES.map(([, completed]) => completed)],
    );
  });
}
