import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { SEED } from '../runner/seed.ts';
import { liveHalfYear } from '../simulation/half-year.ts';
import { simulate } from '../simulation/history.ts';
import { isAccepted } from '../simulation/known.ts';
import {
  assertNoViolation,
  followAdvice,
  LAYOUTS,
  listNames,
  raiseFalseAlarm,
  runForDays,
} from '../simulation/named.ts';
import { NODES, World } from '../simulation/world.ts';
import { DAY_MS } from '../support/util/units.ts';

// Simulations with hundreds of runs. `npm run test:simulation` runs many more random histories.

const HISTORIES = 60;

test('random histories have no unexpected violation', async () => {
  let losses = 0;
  for (let seed = SEED; seed < SEED + HISTORIES; seed += 1) {
    const world = await simulate(seed);
    assert.ok(isAccepted(seed, world.judge.violations), [`seed ${seed}`, ...world.trace].join('\n'));
    losses += world.judge.lossCount;
  }
  assert.ok(losses > HISTORIES / 3, `only ${losses} losses`);
});

for (const [title, layout] of Object.entries(LAYOUTS))
  describe(title, () => {
    test('weekly false alarms neither displace the last good backup nor pile up, and can be released', async () => {
      const { world, stored, lastGood } = await liveHalfYear(layout, SEED);
      assert.ok(stored.includes(lastGood));
      assert.ok(
        world.alarms.length <= (layout.hasNodeDisks ? 16 : 6) &&
          stored.length <= (layout.hasNodeDisks ? 65 : 17),
        stored.join(),
      );
      // The shared list is bounded, so only its own node may report an old alarm.
      const released: string[] = [];
      for (const node of NODES) {
        released.push(...listNames(await world.run(node)));
        await followAdvice(world);
      }
      assert.deepEqual(released, [...new Set(released)]);
      for (const node of [...NODES, ...NODES]) assert.deepEqual(listNames(await world.run(node)), []);
      assertNoViolation(world);
    });
  });

for (const [locked, other, hasNodeDisks] of [
  ['copy', 'cp-1', false],
  ['copy', 'cp-1', true],
  ['cp-1', 'copy', false],
] as const)
  test(`holds that ${locked} cannot delete keep nothing in ${other}${hasNodeDisks ? ', a node disk' : ''}`, async () => {
    const world = new World({ hasNodeDisks, hasCopy: true });
    world.disk(locked).state = 'append-only';
    const names: string[] = [];
    for (let week = 0; week < 35; week += 1) {
      world.wait(7 * DAY_MS);
      names.push((await raiseFalseAlarm(world)).held);
    }
    const listKept = () => names.filter((name) => world.has(other, name));
    await runForDays(world, 'cp-1', 2);
    assert.deepEqual(listKept(), [names[0], ...names.slice(-3)]);
    await runForDays(world, 'cp-1', 2);
    assert.deepEqual(listKept(), [names[0], ...names.slice(-2)]);
  });
