import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Pace } from '../../src/guard/decide/pace.ts';
import { decide } from '../../src/guard/decide/decide.ts';
import { createState } from '../../src/guard/decide/state.ts';
import { applyPaces } from '../../src/guard/estimate/growth.ts';
import { createPlan } from '../../src/run/plan/plan.ts';
import { fakeCluster, fakeMember, loadPolicy } from '../support/etcd/cluster-status.ts';
import { decideAssessed, fakeCheck, probeFake } from '../support/etcd/fake-check.ts';
import { MIB } from '../support/util/units.ts';

const config = loadPolicy({ QUOTA_BYTES: String(1000 * MIB) });

/** Sizes are percent of the quota. kube-apiserver keeps 3,000 revisions. */
function createCluster(file: number, inUse = file, names = ['a', 'b', 'c']) {
  const status = { dbSize: file * 10 * MIB, dbSizeInUse: inUse * 10 * MIB, revision: 9000 };
  return fakeCluster(
    names.map((name) => fakeMember(name, { status })),
    {
      revision: 9000,
      compactRevision: 1000,
      compactRevKey: { kind: 'known', value: 1000, modRevision: 4000 },
    },
  );
}

const filling = (seconds: number, isFileGrowing: boolean): Pace => ({
  kind: 'filling',
  fullAt: seconds * 1000,
  earliestFullAt: seconds * 1000,
  isFileGrowing,
});

// biome-ignore format: one row per case
const TIMES: Record<string, [Pace, seconds: number | undefined]> = {
  'a loop that grows the file': [filling(600, true), 600],
  'a loop that has nearly used up the free pages': [filling(5, false), 5],
  'history that kube-apiserver may compact in time': [filling(600, false), undefined],
  'a pace that agrees with the average': [filling(200_000, true), 240_000],
  'no writes': [{ kind: 'level' }, 240_000],
  'a compaction that hides the pace': [{ kind: 'unknown' }, undefined],
};

for (const [name, [pace, seconds]] of Object.entries(TIMES))
  test(`the time until the quota, with ${name}`, () => {
    const sinceBackup = { growthBytes: MIB, secondsUntilQuota: 240_000 };
    assert.equal(applyPaces(sinceBackup, [pace], createCluster(95), 0).secondsUntilQuota, seconds);
  });

test('the rescue from a write loop keeps 100 revisions, and defragments only several members from 98 %', () => {
  const plans = [createCluster(95), createCluster(98.5), createCluster(98.5, 98.5, ['a'])].map((cluster) => {
    const state = { ...createState('loop'), probe: fakeCheck(0.9).probe };
    const action = decide(probeFake(cluster, { config, state, now: 15_000, isLoopConfirmed: true }));
    assert.ok('orders' in action);
    const { window, steps } = createPlan(cluster, { ...config, orders: action.orders });
    return [window.window, steps.defragment.do];
  });
  assert.deepEqual(plans, [
    [100, false],
    [100, true],
    [100, false],
  ]);
});

test('a run waits for a write loop only if it would return just free pages, below 98 %', () => {
  const answers = [
    [90, 100],
    [90, 200],
    [99, 100],
  ].map(([file = 0, mib = 0]) => {
    const cluster = createCluster(file, file - 10);
    const situation = probeFake(cluster, { config, state: createState('loop'), isLooping: true });
    const estimate = { bytes: mib * MIB, includesHistory: true, basis: '' };
    return decideAssessed(situation, { cluster, estimate }).postponement === 'wait-for-loop';
  });
  assert.deepEqual(answers, [true, false, false]);
});
