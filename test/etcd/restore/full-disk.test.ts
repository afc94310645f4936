import assert from 'node:assert/strict';
import { chmod, mkdir, readdir, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { callGateway } from '../../support/etcd/gateway.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { etcdutl } from '../../support/tools/tools.ts';
import { MIB } from '../../support/util/units.ts';
import { STATIC_PODS } from './fake-node.ts';
import { assertRunsOn, failOn, FORCE, KEY, restoreOn, startSavedNode } from './operator.ts';

/** etcd's data is on a small disk of its own, which others fill, too. */

const DISK = 700 * MIB;

const resize = (disk: string, bytes: number) => runProgram('mount', ['-o', `remount,size=${bytes}`, disk]);

async function readUsedBytes(disk: string): Promise<number> {
  const { blocks, bfree, bsize } = await statfs(disk);
  return (blocks - bfree) * bsize;
}

test('a disk that fills up while the data is built gets its space back, and the same command continues', async () => {
  await using node = await startSavedNode({ disk: DISK });
  // The space is found, and gone when etcdutl writes.
  const fill = `mount -o remount,size=${(await readUsedBytes(node.data)) + 40 * MIB} ${node.data}`;
  await mkdir(join(node.root, 'bin'));
  const program = join(node.root, 'bin/etcdutl');
  await writeFile(program, `#!/bin/sh\n[ "$1" = version ] || ${fill}\nexec '${await etcdutl()}' "$@"\n`);
  await chmod(program, 0o755);
  assert.match(await failOn(node, 5, 'restore-step-failed', node.file, ...FORCE), /no space left on device/);
  const left = await readdir(join(node.data, 'restore'));
  assert.ok(!left.some((name) => name.startsWith('unfinished')), left.join());
  assert.deepEqual(node.running(), STATIC_PODS);
  await node.etcdctl('put', KEY, 'still');

  await rm(program);
  await failOn(node, 4, 'disk-full', '--yes');
  await resize(node.data, DISK);
  await restoreOn(node, '--yes');
  await assertRunsOn(node, 'then');
});

test('--undo goes back on a disk without a free byte', async () => {
  await using node = await startSavedNode({ disk: DISK });
  await restoreOn(node, node.file, ...FORCE);
  await node.untilRunning(...STATIC_PODS);
  await resize(node.data, await readUsedBytes(node.data));
  await assert.rejects(writeFile(join(node.data, 'more'), 'more'), { code: 'ENOSPC' });
  await restoreOn(node, '--undo', '--yes');
  await assertRunsOn(node, 'now');
});

test('current data that is too large for a second copy is compared in place, and leaves the space to the new data', async () => {
  await using node = await startSavedNode({ disk: DISK });
  const value = Buffer.alloc(MIB).toString('base64');
  for (let count = 0; count < 170; count += 1) {
    const key = btoa(`/registry/configmaps/default/large-${count}`);
    await callGateway(node.clientUrl, {}, 'kv/put', { body: { key, value } });
  }
  await resize(node.data, (await readUsedBytes(node.data)) + 150 * MIB);
  assert.match(await restoreOn(node, node.file, ...FORCE), /configmaps +170 +0 +1/);
  await assertRunsOn(node, 'then');
});
