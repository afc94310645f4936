import assert from 'node:assert/strict';
import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { readJournal } from '../../../src/restore/journal.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { type FakeNode, startFakeCluster } from './fake-node.ts';
import { assertOneCluster, KEY, restoreOn } from './operator.ts';
import { failDuringWrites } from './quorum-loss.ts';
import { killAfterRenames, startRestore } from './run-restore.ts';

/** `--join` and `--from-member` are killed after each of their steps, and then completed or undone. */

const CLUSTERS = 4;

/** Spreads the steps over several clusters. `attempt` returns false if the command ended before that step. */
async function killAtEveryStep(
  prepare: (nodes: FakeNode[]) => Promise<(step: number, isUndone: boolean) => Promise<boolean>>,
): Promise<number> {
  let next = 0;
  let steps = 0;
  const work = async (): Promise<void> => {
    await using cluster = await startFakeCluster(3);
    await cluster.node(0).etcdctl('put', KEY, 'now');
    const attempt = await prepare(cluster.nodes);
    for (let index = next++; await attempt(1 + (index >> 1), index % 2 === 1); index = next++)
      steps = Math.max(steps, 1 + (index >> 1));
  };
  await Promise.all(Array.from({ length: CLUSTERS }, work));
  return steps;
}

/** Runs a command on a paused node. etcd does not start on the old data. @returns whether it was killed */
async function runAndKill(node: FakeNode, step: number, args: string[]): Promise<boolean> {
  let isOver = false;
  const isStopped = async () => isOver || (await readdir(node.manifests)).length === 0;
  const resumed = waitUntil('the control plane is stopped', isStopped).then(() => !isOver && node.resume());
  const isKilled = await killAfterRenames(step, node.root, args);
  isOver = true;
  await resumed;
  return isKilled;
}

async function complete(node: FakeNode, args: string[]): Promise<void> {
  const phase = (await readJournal(node.data))?.phase;
  const isEarly = phase === 'stop';
  const resumed = waitUntil(
    'the phase stop is over',
    async () => !isEarly || (await readJournal(node.data))?.phase !== 'stop',
  );
  await Promise.all([phase === 'done' || restoreOn(node, ...args), resumed.then(node.resume)]);
}

async function resetData(node: FakeNode): Promise<void> {
  await node.pause('SIGKILL');
  await rm(node.data, { recursive: true });
  await mkdir(node.data);
}

test('restore --join can be killed after any rename', async (t) => {
  const steps = await killAtEveryStep(async (nodes) => async (step, isUndone) => {
    const node = nodes[2] ?? assert.fail();
    const database = join(node.data, 'member/snap/db');
    await resetData(node);
    await mkdir(join(node.data, 'member/snap'), { recursive: true });
    await mkdir(join(node.data, 'member/wal'));
    await writeFile(database, 'damaged');
    await nodes[0]?.untilHealthy();
    if (!(await runAndKill(node, step, ['--join', '--yes']))) return false;
    if (isUndone) {
      await undo(node);
      assert.equal(await readFile(database, 'utf8'), 'damaged', `step ${step}`);
      assert.doesNotMatch(
        (await nodes[0]?.etcdctl('member', 'list')) ?? '',
        /true$/m,
        `step ${step}: a learner is left`,
      );
      node.resume();
      await restoreOn(node, '--join', '--yes');
    } else await complete(node, ['--join', '--yes']);
    await assertOneCluster(nodes, 'now');
    const kept = (await readdir(node.data)).find((name) => name.startsWith('member-before-restore-')) ?? '';
    assert.equal(await readFile(join(node.data, kept, 'snap/db'), 'utf8'), 'damaged', `step ${step}`);
    return true;
  });
  t.diagnostic(`${steps} steps`);
  assert.ok(steps > 15, `${steps} steps`);
});

/** The old data cannot get ready here, so the command is ended once that data is back. */
async function undo(node: FakeNode): Promise<void> {
  await using _ = await startRestore(node.root, ['--undo', '--yes', '--root', node.root], {});
  await waitUntil('the old data is back', async () => (await readJournal(node.data)) === undefined);
}

test('restore --from-member can be killed after any rename', async (t) => {
  const steps = await killAtEveryStep(async (nodes) => {
    const { survivor, assertNothingLost } = await failDuringWrites(nodes);
    const original = join(survivor.root, 'original');
    await cp(join(survivor.data, 'member'), original, { recursive: true });
    return async (step, isUndone) => {
      await resetData(survivor);
      await cp(original, join(survivor.data, 'member'), { recursive: true });
      if (!(await runAndKill(survivor, step, ['--from-member', '--yes']))) return false;
      if (isUndone) {
        await survivor.pause();
        await undo(survivor);
      } else {
        await complete(survivor, ['--from-member', '--yes']);
        await assertOneCluster([survivor], 'now');
        await assertNothingLost(survivor);
      }
      const kept = (await readdir(survivor.data)).find((name) => name.startsWith('member-before-restore-'));
      assert.equal(kept === undefined, isUndone, `step ${step}`);
      for (const file of ['snap/db', 'wal/0000000000000000-0000000000000000.wal']) {
        const bytes = await readFile(join(survivor.data, kept ?? 'member', file));
        assert.ok(bytes.equals(await readFile(join(original, file))), `step ${step}: ${file} has changed`);
      }
      return true;
    };
  });
  t.diagnostic(`${steps} steps`);
  assert.ok(steps > 20, `${steps} steps`);
});
