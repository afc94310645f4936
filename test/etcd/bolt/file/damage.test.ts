import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SMALL_RECIPES } from '../../../support/bolt/recipes.ts';
import { countEntries, readInChunks, readAtOnce } from '../../../support/bolt/fuzz.ts';
import { createDatabase, startReferenceChecker, type Verdict } from '../../../support/bolt/maker.ts';
import { BRANCH, HEADER, LEAF, type Tree, parseTree } from '../../../support/bolt/tree.ts';
import { createRandom } from '../../../support/util/random.ts';
import { DAMAGES } from '../../../support/bolt/damage/table.ts';

// The structure check must find any damage to a live page, and name that page. Unreachable pages may contain anything:
// etcd's own files have many of them.

const bases = new Map<string, { file: Buffer; holds: Verdict }>();
for (const [name, recipe] of Object.entries(SMALL_RECIPES)) bases.set(name, await createDatabase(recipe));
const copyTree = (name: string): Tree => parseTree(Buffer.from(bases.get(name)?.file ?? ''));

for (const [what, damages] of Object.entries(DAMAGES))
  for (const { name, base = 'deep', damage } of damages)
    test(`${what}: ${name}`, () => {
      const tree = copyTree(base);
      const expected = { kind: 'damaged', damage: damage(tree) };
      assert.deepEqual([readAtOnce(tree.file), readInChunks(tree.file, () => 300)], [expected, expected]);
    });

function writeHead(
  { file, pageSize }: Tree,
  page: number,
  flags: number,
  count: number,
  overflow: number,
): void {
  const at = page * pageSize;
  file.writeBigUInt64LE(BigInt(page), at + HEADER.id);
  file.writeUInt16LE(flags, at + HEADER.flags);
  file.writeUInt16LE(count, at + HEADER.count);
  file.writeUInt32LE(overflow, at + HEADER.overflow);
}

const atStale = (tree: Tree, change: (page: number, at: number) => void): void =>
  tree.stale.forEach((page) => change(page, page * tree.pageSize));

/** The overflow pages of live leaves that lie inside one value, which the reader cannot know. */
function withinValues(tree: Tree): number[] {
  return tree.live.flatMap(({ id, elements, overflow }) =>
    Array.from({ length: overflow }, (_, index) => id + 1 + index).filter((page) =>
      elements.some(
        ({ valueAt, valueLength }) =>
          // What a KeyValue begins and ends with is not of the user's own.
          valueAt + 100 < page * tree.pageSize && valueAt + valueLength - 100 > (page + 1) * tree.pageSize,
      ),
    ),
  );
}

const random = createRandom(7);

function writeNoise({ file, pageSize }: Tree, at: number): void {
  for (let offset = 0; offset < pageSize; offset += 1) file.writeUInt8(random.below(256), at + offset);
}

const HARMLESS: Record<string, (tree: Tree) => void> = {
  'stale pages of zeros': (tree) => atStale(tree, (_, at) => tree.file.fill(0, at, at + tree.pageSize)),
  'stale pages of noise': (tree) => atStale(tree, (_, at) => writeNoise(tree, at)),
  'stale leaves and branches of noise': (tree) =>
    atStale(tree, (page, at) => {
      writeNoise(tree, at);
      writeHead(tree, page, random.pick([BRANCH, LEAF]), random.below(40), random.below(4));
    }),
  'stale pages that are torn in the middle': (tree) =>
    atStale(tree, (_, at) => tree.file.fill(0, at + tree.pageSize / 2, at + tree.pageSize)),
  'stale leaves that go on over all that follows': (tree) =>
    atStale(tree, (page) => writeHead(tree, page, LEAF, 2, tree.pages - page - 1)),
  'stale leaves that go on behind the end': (tree) =>
    atStale(tree, (page) => writeHead(tree, page, LEAF, 2, 2 ** 32 - 1)),
  'stale branches that lead to live pages, and in a circle': (tree) =>
    atStale(tree, (page, at) => {
      writeHead(tree, page, BRANCH, 2, 0);
      for (const [index, child] of [page, random.pick(tree.live).id].entries()) {
        const element = at + 16 + 16 * index;
        tree.file.writeUInt32LE(32 - 16 * index + 17 * index, element);
        tree.file.writeUInt32LE(17, element + 4);
        tree.file.writeBigUInt64LE(BigInt(child), element + 8);
      }
    }),
  'stale free lists': (tree) => atStale(tree, (page) => writeHead(tree, page, 16, 0xffff, 0)),
  'stale pages with the flags of none': (tree) => atStale(tree, (page) => writeHead(tree, page, 0, 9, 9)),
  'values whose own pages look like leaves, branches and free lists': (tree) =>
    withinValues(tree).forEach((page) =>
      writeHead(
        tree,
        page,
        random.pick([BRANCH, LEAF, 16]),
        random.below(5),
        random.pick([0, 1, 2, 2 ** 31]),
      ),
    ),
  'values that hold a copy of a live page, with their own number': (tree) =>
    withinValues(tree).forEach((page) => {
      const { id } = random.pick(tree.live);
      tree.file.copy(tree.file, page * tree.pageSize, id * tree.pageSize, (id + 1) * tree.pageSize);
      tree.file.writeBigUInt64LE(BigInt(page), page * tree.pageSize);
    }),
  'noise behind the last value of a page': (tree) =>
    tree.live
      .filter(({ inline, elements }) => !inline && elements.length > 0)
      .forEach(({ at, elements, overflow }) => {
        const last = elements.at(-1);
        const used = last === undefined ? 0 : last.valueAt + last.valueLength;
        tree.file.fill(0xee, used, at + (overflow + 1) * tree.pageSize);
      }),
};

test('the structure check and bbolt accept harmless changes', async (t) => {
  const deep = copyTree('deep');
  assert.ok(deep.stale.length > 10 && withinValues(deep).length > 2, 'there are pages to change');
  await using judge = await startReferenceChecker();
  for (const [what, change] of Object.entries(HARMLESS))
    await t.test(what, async () => {
      for (const [name, { holds }] of bases) {
        const tree = copyTree(name);
        const intact = readAtOnce(tree.file);
        assert.equal(intact.kind, 'intact', name);
        change(tree);
        const chunked = readInChunks(tree.file, () => random.below(3000) + 1);
        assert.deepEqual([readAtOnce(tree.file), chunked], [intact, intact], name);
        assert.equal(countEntries(intact.structure, tree.file), holds.keys.key ?? 0, name);
        assert.deepEqual(await judge.judge(tree.file), holds, name);
      }
    });
});
