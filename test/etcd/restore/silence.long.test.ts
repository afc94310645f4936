import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { etcdutl } from '../../support/tools/tools.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { CONFIRM_PROMPT, startInteractiveRestore, startSavedNode } from './operator.ts';

const MAX_SILENCE_MS = 15_000;

test('a step that hangs is not silent for 15 s, neither before the plan nor after it', async () => {
  await using node = await startSavedNode();
  // The next call of etcdutl hangs until the test removes this file.
  const hanging = join(node.root, 'hanging');
  const script = `#!/bin/sh
[ -e ${hanging}.done ] || touch ${hanging} ${hanging}.done
while [ -e ${hanging} ]; do sleep 0.1; done
exec '${await etcdutl()}' "$@"
`;
  await mkdir(join(node.root, 'bin'));
  await writeFile(join(node.root, 'bin/etcdutl'), script, { mode: 0o755 });
  await using terminal = await startInteractiveRestore(node, node.file, '--replace-healthy');

  async function expectProgress(): Promise<void> {
    await waitUntil('etcdutl hangs', () => existsSync(hanging));
    await sleep(500); // for what was printed before
    await terminal.expect(/[^]*/);
    const line = terminal.expect(/\S.*\n/).then(() => true);
    assert.ok(await Promise.race([line, sleep(MAX_SILENCE_MS, false, { ref: false })]));
    await rm(hanging);
  }
  await expectProgress();
  await terminal.expect(CONFIRM_PROMPT);
  await rm(`${hanging}.done`);
  await terminal.answer(/:/, 'yes');
  await expectProgress();
  await terminal.expectExit(0);
});
