import assert from 'node:assert/strict';
import { before, describe, test } from 'node:test';
import { SMALL_RECIPES, type RecipeName } from '../../../support/bolt/recipes.ts';
import { DAMAGES } from '../../../support/bolt/damage/table.ts';
import { readInChunks, readAtOnce } from '../../../support/bolt/fuzz.ts';
import { createDatabase } from '../../../support/bolt/maker.ts';
import { parseTree } from '../../../support/bolt/tree.ts';

/** Every kind of damage to a live page must be found, and the correct page named. */

const files = new Map<string, Buffer>();
before(async () => {
  for (const [name, recipe] of Object.entries(SMALL_RECIPES))
    files.set(name, (await createDatabase(recipe)).file);
});

const buildTree = (base: RecipeName) => parseTree(Buffer.from(files.get(base) ?? ''));

for (const [what, damages] of Object.entries(DAMAGES)) {
  describe(`${what}:`, () => {
    for (const { name, base = 'deep', damage } of damages)
      test(name, () => {
        const tree = buildTree(base);
        assert.equal(readAtOnce(tree.file).kind, 'intact');
        const found = damage(tree);
        assert.deepEqual(readAtOnce(tree.file), { kind: 'damaged', damage: found });
        assert.deepEqual(
          readInChunks(tree.file, () => 300),
          { kind: 'damaged', damage: found },
        );
      });
  });
}
