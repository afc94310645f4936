import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { SEED } from '../../../runner/seed.ts';
import { SMALL_RECIPES, LARGE_RECIPES } from '../../../support/bolt/recipes.ts';
import { appendChecksum } from '../../../support/bolt/file.ts';
import { countEntries, fuzz, readInChunks, readAtOnce } from '../../../support/bolt/fuzz.ts';
import { createDatabase, startReferenceChecker, type Verdict } from '../../../support/bolt/maker.ts';
import { restoreSnapshot } from '../../../support/etcd/restored-cluster.ts';
import { scratchFolder } from '../../../support/util/scratch-folder.ts';

/** A small sample of the mutations that `npm run fuzz` makes. */

const COUNT = 2000;

const bases = new Map<string, Buffer>();
const holds = new Map<string, Verdict>();
for (const [name, recipe] of Object.entries(SMALL_RECIPES)) {
  const made = await createDatabase(recipe);
  bases.set(name, made.file);
  holds.set(name, made.holds);
}

test("the structure check accepts an intact database in chunks of any size, and with a snapshot's trailer", () => {
  for (const [name, file] of bases) {
    const whole = readAtOnce(file);
    assert.equal(whole.kind, 'intact', name);
    const snapshot = appendChecksum(file);
    for (const length of [...(file.length < 10_000 ? [1] : []), 31, 511, 512, 4095, 65_536])
      assert.deepEqual(
        readInChunks(snapshot, () => length),
        whole,
        `${name} in chunks of ${length}`,
      );
    const { structure } = whole;
    const { keys = {}, consistentIndex, finished } = holds.get(name) ?? {};
    assert.deepEqual(
      [structure.keys, structure.consistentIndex, structure.compactRevision],
      [Object.values(keys).reduce((sum, some) => sum + some, 0), consistentIndex, finished],
    );
  }
});

test('the structure check accepts larger intact databases', async (t) => {
  for (const [name, recipe] of Object.entries(LARGE_RECIPES))
    await t.test(name, async () => {
      const { file, holds: wanted } = await createDatabase(recipe);
      const whole = readAtOnce(file);
      assert.equal(whole.kind, 'intact');
      assert.deepEqual(
        readInChunks(file, () => 9000),
        whole,
      );
      assert.equal(whole.structure.revision, Math.max(wanted.revision, wanted.scheduled, wanted.finished));
      assert.equal(countEntries(whole.structure, file), wanted.keys.key);
    });
});

test('the structure check finds a database damaged wherever it is truncated', () => {
  for (const [name, file] of bases)
    for (let length = file.length - 1; length > 0; length -= Math.ceil(file.length / 97)) {
      const result = readAtOnce(file.subarray(0, length));
      assert.ok(result.kind === 'damaged' && result.damage.code === 'missing', `${name}, ${length}`);
    }
});

test(`the structure check of ${COUNT} mutated databases never crashes, and accepts none that bbolt or etcd refuses`, async () => {
  await using judge = await startReferenceChecker();
  await using folder = await scratchFolder('fuzz');
  const accepted: Buffer[] = [];
  const { failures, outcomes } = await fuzz({
    bases,
    judge,
    seed: SEED,
    count: COUNT,
    onAccepted(file, { values }) {
      if (values.length === 0 && accepted.length < 200) accepted.push(Buffer.from(file));
    },
  });
  assert.deepEqual(
    failures.map(({ seed: at, base, done, why }) => ({ seed: at, base, done, why })),
    [],
  );
  const { intact = 0 } = outcomes;
  assert.ok(intact > COUNT / 10 && intact < COUNT / 2, JSON.stringify(outcomes));
  // A real etcd starts on three of the accepted databases.
  for (const file of accepted.filter((_, index) => index % 70 === 0)) {
    const path = join(folder.path, 'accepted.db');
    await writeFile(path, appendChecksum(file));
    await using cluster = await restoreSnapshot(path);
    assert.ok((await cluster.member(0).status()).revision > 0);
  }
});
