import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SEED } from '../runner/seed.ts';
import { SMALL_RECIPES } from '../support/bolt/recipes.ts';
import { fuzz } from '../support/bolt/fuzz.ts';
import { createDatabase, startReferenceChecker } from '../support/bolt/maker.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { MIB } from '../support/util/units.ts';

/**
 * Mutates many more databases than the test does, and saves the failing inputs in `.cache/fuzz`: `npm run fuzz --
 * --count 1000000`. TEST_SEED fixes the mutations but not the page layout, because bbolt iterates over maps, so
 * the mutated file itself is saved.
 */

const { values } = parseArgs({
  options: { count: { type: 'string', default: '1000000' } },
});
const count = Number(values.count);
/** The number of mutations after which the base databases are rebuilt. */
const ROUND = 50_000;

await using judge = await startReferenceChecker();
const outcomes: Record<string, number> = {};
const begun = performance.now();
let [tried, failed] = [0, 0];
console.log(`TEST_SEED=${SEED}, ${count} databases`);
while (tried < count && failed < 20) {
  const bases = new Map<string, Buffer>();
  for (const [name, recipe] of Object.entries(SMALL_RECIPES))
    bases.set(name, (await createDatabase({ ...recipe, seed: SEED + tried })).file);
  const round = await fuzz({
    bases,
    judge,
    seed: SEED + tried,
    count: Math.min(ROUND, count - tried),
    onProgress: (now) => printProgress(tried + now),
  });
  for (const [word, times] of Object.entries(round.outcomes)) outcomes[word] = (outcomes[word] ?? 0) + times;
  for (const { seed: at, base, done, why, file } of round.failures) {
    const folder = join(REPOSITORY, '.cache/fuzz');
    await mkdir(folder, { recursive: true });
    const path = join(folder, `${at}-${base}.db`);
    await writeFile(path, file);
    console.log(`${path} (${done.join(', ')}): ${why}`);
  }
  tried += round.tried;
  failed += round.failures.length;
}
printProgress(tried);
console.log(outcomes);
process.exitCode = failed === 0 ? 0 : 1;

function printProgress(now: number): void {
  const seconds = (performance.now() - begun) / 1000;
  const mebibytes = Math.round(process.memoryUsage().rss / MIB);
  console.log(`${now} databases, ${Math.round(now / seconds)} a second, ${mebibytes} MiB`);
}
