import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { findLargestResource, computeResourceSizes } from '../../../src/history/runs.ts';
import { buildLargestUsage, buildUsage } from '../../support/bolt/usage.ts';
import { fakeDailyRuns } from './daily-runs.ts';

describe('resource sizes over the runs', () => {
  test('resource sizes name the largest resources of any run, and sum up the others', () => {
    const runs = fakeDailyRuns(3, {
      0: { usage: buildUsage({ jobs: [900, 50], pods: [100, 10], leases: [5, 20], other: [1, 2] }) },
      2: { usage: buildUsage({ pods: [200, 20], nodes: [3, 0], leases: [7, 30] }) },
    });
    assert.deepEqual(computeResourceSizes(runs, 2), [
      { resource: 'jobs', live: [900, undefined, 0], history: [50, undefined, 0] },
      { resource: 'pods', live: [100, undefined, 200], history: [10, undefined, 20] },
      { resource: 'other', live: [6, undefined, 10], history: [22, undefined, 30] },
    ]);
    const [, , , , last] = computeResourceSizes(runs, 4);
    assert.equal(last?.resource, 'other', 'what no manifest names');
  });

  test('resource sizes omit the others if all are named, and are empty without usage data', () => {
    const runs = fakeDailyRuns(2, { 1: { usage: buildUsage({ pods: [200, 20] }) } });
    assert.deepEqual(
      computeResourceSizes(runs, 7).map(({ resource }) => resource),
      ['pods'],
    );
    assert.deepEqual(computeResourceSizes(fakeDailyRuns(2), 7), []);
    assert.deepEqual(computeResourceSizes(fakeDailyRuns(1, { 0: { usage: buildUsage({}) } }), 7), []);
  });

  test('resource sizes lose no byte of a manifest with the maximum number of resources', () => {
    const usage = buildLargestUsage(80);
    const fillings = computeResourceSizes(fakeDailyRuns(1, { 0: { usage } }), 7);
    assert.equal(fillings.length, 8);
    const sum = fillings.reduce((bytes, { live, history }) => bytes + (live[0] ?? 0) + (history[0] ?? 0), 0);
    assert.equal(sum, usage.total.liveBytes + usage.total.historyBytes);
  });
});

const pods = (live: number, history: number) => ({
  usage: buildUsage({ jobs: [50, 0], pods: [live, history] }),
});

describe('the largest resource', () => {
  test('the largest resource comes from the newest run with usage data, with its growth', () => {
    const runs = fakeDailyRuns(4, { 0: pods(100, 10), 1: pods(150, 20), 2: pods(80, 5) });
    assert.deepEqual(findLargestResource(runs), {
      resource: 'pods',
      bytes: 85,
      historyBytes: 5,
      growth: { bytes: -25, runs: 2 },
    });
  });

  test('the growth of the largest resource ignores runs before a restore, and starts at zero for a new resource', () => {
    const restored = fakeDailyRuns(4, {
      0: pods(100, 10),
      1: { ...pods(60, 0), revision: 10 },
      3: pods(70, 0),
    });
    assert.deepEqual(findLargestResource(restored)?.growth, { bytes: 10, runs: 2 });
    assert.equal(
      findLargestResource(fakeDailyRuns(2, { 0: pods(9, 9), 1: { ...pods(60, 0), revision: 10 } }))?.growth,
      undefined,
    );
    const anew = fakeDailyRuns(2, { 0: { usage: buildUsage({ jobs: [50, 0] }) }, 1: pods(60, 0) });
    assert.deepEqual(findLargestResource(anew)?.growth, { bytes: 60, runs: 1 });
  });

  test('there is no largest resource without usage data, or if only the others are listed', () => {
    assert.equal(findLargestResource(fakeDailyRuns(3)), undefined);
    assert.equal(
      findLargestResource(fakeDailyRuns(1, { 0: { usage: buildUsage({ other: [9, 9] }) } })),
      undefined,
    );
  });
});
