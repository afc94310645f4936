import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runEndurance, type Footprint } from '../random/endurance.ts';

const RUNS = 8;

test('many runs over half a year keep the backups that the rules name, and nothing grows', async () => {
  const footprints: Footprint[] = [];
  for await (const footprint of runEndurance({ size: 1, runs: RUNS, days: 180 })) {
    assert.deepEqual(footprint.faults, [], `run ${footprint.run}`);
    footprints.push(footprint);
  }
  assert.equal(footprints.length, RUNS);
  const [early, late] = [footprints.slice(1, 4), footprints.slice(-3)];
  for (const figure of ['peakRssBytes', 'dbBytes'] as const) {
    const most = (some: Footprint[]) => Math.max(...some.map((footprint) => footprint[figure]));
    assert.ok(most(late) < 1.5 * most(early), `${figure} went from ${most(early)} to ${most(late)}`);
  }
});
