import { createRandom } from '../support/util/random.ts';
import { DAY_MS } from '../support/util/units.ts';
import { type Layout, NODES, World } from './world.ts';

const DEFAULT_RULES = { BACKUP_KEEP_LAST: '7', BACKUP_KEEP_DAILY: '7', BACKUP_KEEP_WEEKLY: '4' };

/**
 * Half a year of nightly runs. Previews open every Tuesday, and close on Friday. On the ninth Monday most objects are deleted, and
 * the next day they are deployed again. Nobody releases an alarm.
 * @param seed chooses the node of each run
 */
export async function liveHalfYear(layout: Layout, seed: number) {
  const world = new World({ ...layout, rules: DEFAULT_RULES });
  const random = createRandom(seed);
  const runs = [];
  for (let day = 0; day < 182; day += 1) {
    if (day === 56) world.deleteMost();
    if (day === 57) world.grow(10);
    if (day % 7 === 1) world.openPreviews(500 + random.below(200));
    if (day % 7 === 4) world.closePreviews();
    world.wait(DAY_MS - 60_000);
    runs.push(await world.run(random.pick(NODES)));
  }
  const stored = runs
    .filter(({ name }) => NODES.some((node) => world.has(node, name)))
    .map(({ name }) => name);
  return { world, runs, stored, lastGood: String(runs[55]?.name) };
}
