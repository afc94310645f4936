import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { SMALL_RECIPES, type RecipeName } from '../../support/bolt/recipes.ts';
import { appendChecksum } from '../../support/bolt/file.ts';
import {
  createDatabase,
  type Recipe,
  startReferenceChecker,
  type Verdict,
} from '../../support/bolt/maker.ts';
import { parseTree } from '../../support/bolt/tree.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { etcdutl } from '../../support/tools/tools.ts';

/** Validates the generated databases: etcd's tools accept every one, and etcd runs on them after a restore. */

const sum = ({ keys }: Verdict): number => Object.values(keys).reduce((all, count) => all + count, 0);

test('etcdutl 3.6 and 3.5 accept every base database, and their counts match those of the maker', async (t) => {
  await using folder = await scratchFolder('made');
  for (const [name, recipe] of Object.entries<Recipe>(SMALL_RECIPES)) {
    await t.test(name, async () => {
      const { file, holds } = await createDatabase(recipe);
      assert.deepEqual([holds.structure, holds.values], [[], []]);
      const path = join(folder.path, name);
      await writeFile(path, appendChecksum(file));
      // 3.6 counts keys that exist, 3.5 every key of every bucket.
      const status = async (version: '3.5' | '3.6'): Promise<{ revision: number; totalKey: number }> =>
        JSON.parse(await runProgram(await etcdutl(version), ['snapshot', 'status', path, '-w', 'json']));
      const [newer, older] = [await status('3.6'), await status('3.5')];
      assert.deepEqual([newer.revision, older.revision], [holds.revision, holds.revision]);
      assert.equal(older.totalKey, sum(holds));
    });
  }
});

test('etcd runs on the restored base databases', async (t) => {
  await using folder = await scratchFolder('made');
  const restored: RecipeName[] = ['deep', 'halfCompacted', 'freelist'];
  for (const name of restored) {
    await t.test(name, async () => {
      const { file, holds } = await createDatabase(SMALL_RECIPES[name]);
      const path = join(folder.path, name);
      await writeFile(path, appendChecksum(file));
      await using cluster = await restoreSnapshot(path);
      const [member] = cluster.members;
      assert.equal((await member?.status())?.revision, holds.revision);
    });
  }
});

test('the same recipe gives the same database content', async () => {
  const [one, other] = [await createDatabase(SMALL_RECIPES.usual), await createDatabase(SMALL_RECIPES.usual)];
  assert.deepEqual(one.holds, other.holds);
});

const treeIn = async (name: RecipeName) => parseTree((await createDatabase(SMALL_RECIPES[name])).file);

test('each base database has the structure that it is meant to test', async () => {
  const deep = await treeIn('deep');
  const depth = Math.max(...deep.live.map(({ above }) => above.length));
  assert.ok(depth >= 2, `${depth}`);
  assert.ok(deep.stale.length > 10, `${deep.stale.length}`);
  const spread = deep.live.filter(({ at, elements, overflow }) =>
    elements.some(({ keyAt }) => overflow > 0 && keyAt > at + deep.pageSize),
  );
  assert.ok(spread.length > 0, 'no key lies on an overflow page');
  const wide = await treeIn('wide');
  assert.ok(
    wide.live.some(({ bucket, isLeaf }) => bucket === '' && !isLeaf),
    'the root is no branch',
  );
  assert.notEqual((await treeIn('freelist')).freelist, undefined);
  assert.ok((await treeIn('empty')).live.some(({ bucket, inline }) => bucket === 'key' && inline));
});

test('the bbolt checker gives its reason, and continues after a file that crashes it', async () => {
  await using judge = await startReferenceChecker();
  const { file, holds } = await createDatabase(SMALL_RECIPES.usual);
  const { live, pageSize } = parseTree(file);
  const branch = live.find(({ isLeaf }) => !isLeaf);
  assert.ok(branch?.elements[1]);
  const cycle = Buffer.from(file);
  cycle.writeBigUInt64LE(BigInt(branch.id), branch.elements[1].at + 8);
  assert.match((await judge.judge(cycle)).structure.join(), /died|check/);
  const twice = Buffer.from(file);
  twice.writeBigUInt64LE(BigInt(branch.elements[0]?.child ?? 0), branch.elements[1].at + 8);
  assert.match((await judge.judge(twice)).structure.join(), /multiple references|died/);
  const beyond = Buffer.from(file);
  beyond.writeUInt32LE(2 ** 31, branch.at + 12);
  assert.match((await judge.judge(beyond)).structure.join(), /died|check/);
  assert.match((await judge.judge(file.subarray(0, 4 * pageSize))).structure.join(), /died|open|check/);
  assert.deepEqual(await judge.judge(file), holds);
});
