import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { readJournal } from '../../../src/restore/journal.ts';
import { mapConcurrently } from '../../../src/util/async.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { STATIC_PODS, type FakeNode, startFakeNode } from './fake-node.ts';
import { killAfterRenames, runRestore } from './run-restore.ts';

const KEY = '/registry/configmaps/default/one';
const AT_ONCE = 5;

/** Kills a restore after each of its renames on a node of its own, and then does `work`. @returns how many there were */
async function killEverywhere(work: (node: FakeNode, restore: Run, renames: number) => Promise<void>) {
  await using out = await scratchFolder('restore');
  let completed = 0;
  const tries = Array.from({ length: 30 }, (_, index) => index + 1);
  await mapConcurrently(tries, AT_ONCE, async (renames) => {
    if (completed > 0 && renames > completed) return;
    await using node = await startFakeNode();
    const file = join(out.path, `${renames}.db`);
    await node.etcdctl('put', KEY, 'then');
    await node.etcdctl('snapshot', 'save', file);
    await node.etcdctl('put', KEY, 'now');
    const args = [file, '--yes', '--replace-healthy', '--root', node.root];
    const killed = await killAfterRenames(renames, out.path, args);
    if (killed.signal === null) {
      assertCommandEnded(killed, 0);
      completed = completed === 0 ? renames : Math.min(completed, renames);
      return;
    }
    assert.equal(killed.signal, 'SIGKILL');
    const restore: Run = (...more) => runRestore(out.path, [...more, '--yes', '--root', node.root], {});
    await work(node, restore, renames);
  });
  return completed - 1;
}

type Run = (...args: string[]) => ReturnType<typeof runRestore>;

const valueOf = async (node: FakeNode): Promise<string> =>
  (await node.etcdctl('get', KEY, '--print-value-only')).trim();

test('if a restore is killed after any rename, the same command completes it', async () => {
  const renames = await killEverywhere(async (node, restore, after) => {
    // After the last one nothing was left to do but to say so.
    if ((await readJournal(node.data))?.phase !== 'done') assertCommandEnded(await restore(), 0);
    await node.untilRunning(...STATIC_PODS);
    await node.untilHealthy();
    assert.equal(await valueOf(node), 'then', `after ${after} renames`);
    const names = (await readdir(node.data)).toSorted();
    assert.match(names.join(), /^member,member-before-restore-\d{8}T\d{6}Z,restore$/);
  });
  assert.ok(renames > 12, `${renames} renames`);
});

test('if a restore is killed after any rename, --undo brings the old data back unchanged', async () => {
  await killEverywhere(async (node, restore, after) => {
    assertCommandEnded(await restore('--undo'), 0);
    await node.untilRunning(...STATIC_PODS);
    await node.untilHealthy();
    assert.equal(await valueOf(node), 'now', `after ${after} renames`);
    if (node.left.length > 0) assert.equal(node.started.at(-1), node.left[0], `after ${after} renames`);
    const names = await readdir(node.data);
    assert.ok(!names.includes('restore') && !names.some((name) => name.includes('before')), names.join());
  });
});
