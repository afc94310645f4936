import assert from 'node:assert/strict';
import { chmod, mkdir, readdir, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { etcdutl } from '../../support/tools/tools.ts';
import { MIB } from '../../support/util/units.ts';
import { STATIC_PODS, type FakeNode, startFakeNode } from './fake-node.ts';
import { runRestore } from './run-restore.ts';

/** etcd's data are on a small disk of their own, which others fill, too. */

const KEY = '/registry/configmaps/default/one';
const DISK = 700 * MIB;

const resizing = (disk: string, bytes: number) => ['mount', '-o', `remount,size=${bytes}`, disk] as const;

async function resize(disk: string, bytes: number): Promise<void> {
  const [program, ...args] = resizing(disk, bytes);
  await runProgram(program, args);
}

async function usedBytes(disk: string): Promise<number> {
  const { blocks, bfree, bsize } = await statfs(disk);
  return (blocks - bfree) * bsize;
}

async function startNode() {
  await using stack = new AsyncDisposableStack();
  const out = stack.use(await scratchFolder('restore'));
  const node = stack.use(await startFakeNode({ disk: DISK }));
  const file = join(out.path, 'saved.db');
  await node.etcdctl('put', KEY, 'then');
  await node.etcdctl('snapshot', 'save', file);
  await node.etcdctl('put', KEY, 'now');
  const owned = stack.move();
  return {
    node,
    file,
    bin: join(out.path, 'bin'),
    run: (...args: string[]) => runRestore(out.path, [...args, '--yes', '--root', node.root], {}),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

const valueOf = async (node: FakeNode): Promise<string> =>
  (await node.etcdctl('get', KEY, '--print-value-only')).trim();

test('a disk that fills up while the data is built gets its space back, and the same command continues', async () => {
  await using started = await startNode();
  const { node, file, bin, run } = started;
  // The space is found, and gone when etcdutl writes.
  const fill = resizing(node.data, (await usedBytes(node.data)) + 40 * MIB).join(' ');
  await mkdir(bin);
  const program = join(bin, 'etcdutl');
  await writeFile(program, `#!/bin/sh\n[ "$1" = version ] || ${fill}\nexec '${await etcdutl()}' "$@"\n`);
  await chmod(program, 0o755);
  const { stderr } = assertCommandEnded(await run(file, '--replace-healthy'), 5);
  assert.match(stderr, /no space left on device\. Nothing was changed\..* the same command again/);
  const left = await readdir(join(node.data, 'restore'));
  assert.ok(!left.some((name) => name.startsWith('unfinished')), left.join());
  assert.deepEqual(node.running(), STATIC_PODS);
  await node.etcdctl('put', KEY, 'still');

  await rm(program);
  assert.match(assertCommandEnded(await run(), 4).stderr, /not enough space/);
  await resize(node.data, DISK);
  assertCommandEnded(await run(), 0);
  assert.equal(await valueOf(node), 'then');
});

test('--undo goes back on a disk without a free byte', async () => {
  await using started = await startNode();
  const { node, file, run } = started;
  assertCommandEnded(await run(file, '--replace-healthy'), 0);
  await node.untilRunning(...STATIC_PODS);
  await resize(node.data, await usedBytes(node.data));
  await assert.rejects(writeFile(join(node.data, 'more'), 'more'), { code: 'ENOSPC' });
  assertCommandEnded(await run('--undo'), 0);
  await node.untilRunning(...STATIC_PODS);
  assert.equal(await valueOf(node), 'now');
});

test('current data that is too large for a second copy is compared in place, and leaves the space to the new data', async () => {
  await using started = await startNode();
  const { node, file, run } = started;
  const value = Buffer.alloc(MIB).toString('base64');
  for (let count = 0; count < 170; count += 1) {
    const key = Buffer.from(`/registry/configmaps/default/large-${count}`).toString('base64');
    const { ok } = await fetch(`${node.clientUrl}/v3/kv/put`, {
      method: 'POST',
      body: JSON.stringify({ key, value }),
    });
    assert.ok(ok);
  }
  await resize(node.data, (await usedBytes(node.data)) + 150 * MIB);
  const { stdout } = assertCommandEnded(await run(file, '--replace-healthy'), 0);
  assert.match(stdout, /configmaps +170 +0 +1/);
  assert.equal(await valueOf(node), 'then');
});
