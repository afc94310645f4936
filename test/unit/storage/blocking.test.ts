import assert from 'node:assert/strict';
import { closeSync, constants, openSync } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { runBlocking } from '../../../src/storage/file/blocking.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { awaitOrTimeOut } from '../../support/util/wait.ts';

test('blocked calls to a store leave a thread for other work, and all finish when it responds again', async () => {
  await using folder = await scratchFolder('blocking');
  const pipe = join(folder.path, 'pipe');
  await runProgram('mkfifo', [pipe]);
  // Opening a pipe blocks until it has a writer.
  const calls = Array.from({ length: 8 }, () => runBlocking(async () => (await open(pipe)).close()));
  try {
    assert.ok((await awaitOrTimeOut(stat(pipe), 'a free thread')).isFIFO());
  } finally {
    const writer = openSync(pipe, constants.O_RDWR);
    await Promise.all(calls);
    closeSync(writer);
  }
});
