import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY_MS } from '../support/util/units.ts';
import type { RunResult } from './product.ts';
import { type Layout, World } from './world.ts';

// Helpers for tests that spell out a history.

export const assertNoViolation = ({ judge, trace }: World, title = ''): void =>
  assert.deepEqual([...judge.violations], [], [title, ...trace].join('\n'));

export const NODE_DISKS = { hasNodeDisks: true, hasCopy: false };
export const ONE_STORE = { hasNodeDisks: false, hasCopy: false };
export const TWO_STORES = { hasNodeDisks: false, hasCopy: true };
export const LAYOUTS = {
  'one store': ONE_STORE,
  'two stores': TWO_STORES,
  'node disks': NODE_DISKS,
  'node disks and a second store': { hasNodeDisks: true, hasCopy: true },
};

export async function raiseFalseAlarm(world: World, previews?: number) {
  world.openPreviews(previews);
  const { name: held } = await world.run('cp-1');
  world.closePreviews();
  return { held, ...(await world.run('cp-1')) };
}

export async function runForDays(world: World, node: string, days: number): Promise<void> {
  for (let day = 0; day < days; day += 1) {
    world.wait(DAY_MS);
    await world.run(node);
  }
}

export async function followAdvice(world: World): Promise<void> {
  for (const alarm of world.alarms) await world.followAdvice(alarm);
}

export const listNames = ({ alarms }: RunResult): string[] => alarms.map(({ backup }) => backup);

/** The judge checks each event, and no documented limit may excuse anything. */
export function testHistory(title: string, layout: Layout, happen: (world: World) => Promise<void>): void {
  test(title, async () => {
    const world = new World(layout);
    await happen(world);
    assertNoViolation(world);
    assert.deepEqual([...world.judge.limits], []);
  });
}
