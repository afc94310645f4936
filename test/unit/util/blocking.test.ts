import assert from 'node:assert/strict';
import { closeSync, constants, openSync } from 'node:fs';
import { mkdir, open, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { runBlocking } from '../../../src/util/blocking.ts';
import { FileStore } from '../../../src/storage/file/store.ts';
import { runFileOperation } from '../../../src/storage/file/system.ts';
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

test('a store that hangs does not block another store', async () => {
  await using folder = await scratchFolder('blocking');
  const [hanging, other] = [join(folder.path, 'copy/prod'), join(folder.path, 'first/prod')];
  for (const directory of [hanging, other]) await mkdir(directory, { recursive: true });
  await writeFile(join(other, 'file'), 'text');
  const pipe = join(folder.path, 'pipe');
  await runProgram('mkfifo', [pipe]);

  const paths = [hanging, join(hanging, 'a'), join(hanging, 'b'), join(hanging, '..')];
  const calls = paths.map((path) => runFileOperation('read', path, async () => (await open(pipe)).close()));
  try {
    const { signal } = new AbortController();
    const store = new FileStore({ directory: join(other, '..'), cluster: 'prod', signal });
    await awaitOrTimeOut(store.prepare(), 'a write to the other store');
    assert.equal(await store.readText('file'), 'text');
  } finally {
    const writer = openSync(pipe, constants.O_RDWR);
    await Promise.all(calls);
    closeSync(writer);
  }
});
