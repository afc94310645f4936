import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { test } from 'node:test';
import { readJournal } from '../../../src/restore/journal.ts';
import { mapConcurrently } from '../../../src/util/async.ts';
import { assertRunsOn, FORCE, restoreOn, startSavedNode } from './operator.ts';
import { killAfterRenames, startDyingRestore } from './run-restore.ts';

const AT_ONCE = 7;

async function countRenames(): Promise<number> {
  await using node = await startSavedNode();
  const { stderr } = await (await startDyingRestore(0, node.root, [node.file, ...FORCE])).finished;
  return Number(/^steps: (\d+)$/m.exec(stderr)?.[1]);
}

test('if a restore is killed after any rename, --undo goes back, and the same command completes it', async () => {
  const counts = Array.from({ length: await countRenames() }, (_, index) => index + 1);
  assert.ok(counts.length > 12, `${counts.length} renames`);
  await mapConcurrently(counts, AT_ONCE, async (renames) => {
    await using node = await startSavedNode();
    const kill = () => killAfterRenames(renames, node.root, [node.file, ...FORCE]);
    const listData = async () =>
      (await readdir(node.data)).filter((name) => !name.includes('undone')).toSorted();
    assert.ok(await kill());
    await restoreOn(node, '--undo', '--yes');
    await assertRunsOn(node, 'now');
    if (node.left.length > 0)
      assert.equal(node.started.at(-1), node.left[0], `changed by ${renames} renames`);
    assert.deepEqual(await listData(), ['member']);

    assert.ok(await kill());
    // The last rename completes the restore.
    if ((await readJournal(node.data))?.phase !== 'done') await restoreOn(node, '--yes');
    await assertRunsOn(node, 'then');
    assert.match((await listData()).join(), /^member,member-before-restore-\d{8}T\d{6}Z,restore$/);
  });
});
