import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { computeTimeLeft, decidePause, mayAssess, mayRunAtNoSpace } from '../../src/guard/decide/next.ts';
import { createState, recordCheck, recordError } from '../../src/guard/decide/state.ts';
import { loadPolicy } from '../support/etcd/cluster-status.ts';
import { type Check, fakeCheck } from '../support/etcd/fake-check.ts';

const HOUR = 3_600_000;

/** A probe: its second, and the file in percent of the quota. */
type Step = [second: number, percent: number | 'error', changes?: Partial<Check>];

const WARNING = { kind: 'assessed' } as const;
const RUN = { kind: 'run' } as const;
const FULL = { kind: 'still-full', exitCode: 5, blocksJobs: true } as const;
const RESCUE = { kind: 'run-at-nospace', blocksJobs: true } as const;

/** The check leaves after the last step, and not before. It is due after 600 s. */
// biome-ignore format: one row per sequence
const STAYS: Record<string, { steps: Step[]; exitCode?: number; leftSeconds?: number }> = {
  'a quiet etcd': { steps: [[0, 50]] },
  'a steady file above the threshold': { steps: [[0, 85, WARNING], [300, 85], [600, 85]] },
  'a rescue that frees the file': { steps: [[0, 85, RUN], [15, 40]] },
  'an overdue check, which probes once more after its examination': { steps: [[0, 85, WARNING], [15, 86, WARNING]], leftSeconds: -5 },
  'a file that is about to reach its quota': { steps: [[0, 85], [585, 90], [600, 93], [615, 96], [630, 96]] },
  'NOSPACE that keeps the successor from starting': { steps: [[0, 100, FULL], [600, 100, FULL], [700, 'error'], [900, 100, RESCUE], [915, 85]] },
  'NOSPACE in another etcd than that of the Job': { steps: [[0, 100, { ...FULL, blocksJobs: false }], [600, 100, { ...FULL, blocksJobs: false }]], exitCode: 5 },
  'a failed backup': { steps: [[0, 85, { ...RUN, exitCode: 4 }], [15, 85]], exitCode: 4 },
  'an incomplete run': { steps: [[0, 85, { ...RUN, exitCode: 5 }], [15, 85], [600, 85]], exitCode: 5 },
  'probes that fail': { steps: [[0, 85], [15, 95], [30, 'error'], [600, 'error']] },
};

describe('when a check that stays leaves', () => {
  for (const [name, { steps, exitCode = 0, leftSeconds = 600 }] of Object.entries(STAYS))
    test(name, () => {
      let state = createState('stay', leftSeconds * 1000);
      const leaves = steps.map(([second, percent, changes]) => {
        const now = second * 1000;
        state =
          percent === 'error'
            ? recordError(state)
            : recordCheck(state, fakeCheck(percent / 100, changes), HOUR, now);
        return decidePause(state, now + 15_000, now) === undefined;
      });
      assert.deepEqual([leaves.indexOf(true), state.exitCode], [steps.length - 1, exitCode]);
    });
});

test("a stay counts from the Job's scheduled time, but a clock that is behind does not prolong it", () => {
  const getLeft = (job: string, minutes: number) =>
    computeTimeLeft(600_000, job, new Date((30_000_000 + minutes) * 60_000)) / 60_000;
  assert.deepEqual(
    [3, 12, -5].map((minutes) => getLeft('a/guard-30000000', minutes)),
    [7, -2, 10],
  );
  assert.equal(getLeft('a/manual-1', 3), 10);
});

test('at NOSPACE, a failed backup delays the next run, but a member that has just exited does not', () => {
  const mayRun = [4, 3].map((exitCode) =>
    mayRunAtNoSpace(recordCheck(createState('loop'), fakeCheck(1, { ...RESCUE, exitCode }), HOUR, 0), 1),
  );
  assert.deepEqual(mayRun, [false, true]);
});

/** The minutes at which a guard that probes each minute assesses the cluster. */
function listAssessments(
  mode: 'loop' | 'stay',
  { pauseMs = 6 * HOUR, minutes = 16, failsRuns = false, threshold = 0.8 },
  getUsage: (minute: number) => number,
) {
  let state = createState(mode);
  const config = loadPolicy({ GUARD_MIN_PAUSE: `${pauseMs}ms`, GUARD_QUOTA_USAGE: String(threshold) });
  return [...Array(minutes).keys()].filter((minute) => {
    const [now, usage] = [minute * 60_000, getUsage(minute)];
    const assesses = usage >= threshold && mayAssess(state, usage, config, now);
    const outcome = failsRuns ? { ...RUN, exitCode: 4 } : WARNING;
    state = recordCheck(state, fakeCheck(usage, assesses ? outcome : {}), pauseMs, now);
    return assesses;
  });
}

// biome-ignore format: one row per sequence
const ASSESSMENTS: Record<string, { getUsage: (minute: number) => number; loop: number[]; stay: number[] }> = {
  'a steady file at 82 %': { getUsage: () => 0.82, loop: [0, 5, 10, 15], stay: [0] },
  'a steady file at 95 %': { getUsage: () => 0.95, loop: [0, 5, 10, 15], stay: [0] },
  'a file that passes 90 %': { getUsage: (minute) => (minute < 2 ? 0.82 : 0.9), loop: [0, 2, 7, 12], stay: [0, 2] },
  'a file that passes 90 % again': { getUsage: (minute) => (minute === 1 ? 0.3 : 0.9), loop: [0, 2, 7, 12], stay: [0, 2] },
  'a file that loses half of its room': { getUsage: (minute) => (minute < 3 ? 0.91 : 0.96), loop: [0, 5, 10, 15], stay: [0, 3] },
};

describe('when a loop and a check that stays assess', () => {
  for (const [name, { getUsage, ...expected }] of Object.entries(ASSESSMENTS))
    test(name, () => {
      for (const pauseMs of [loadPolicy().guard.minPauseMs, 6 * HOUR])
        for (const mode of ['loop', 'stay'] as const)
          assert.deepEqual(listAssessments(mode, { pauseMs }, getUsage), expected[mode], mode);
    });
});

test('only with a lower threshold, a loop assesses once more when the usage passes DEFRAG_QUOTA_USAGE', () => {
  const list = (threshold: number) =>
    listAssessments('loop', { threshold }, (minute) => (minute === 1 ? 0.6 : 0.82));
  assert.deepEqual(list(0.5), [0, 2, 7, 12]);
  assert.deepEqual(list(0.8), [0, 5, 10, 15]);
});

test('after failed runs, a long GUARD_MIN_PAUSE delays the next one only below 90 %', () => {
  const failing = { minutes: 130, failsRuns: true };
  assert.deepEqual(
    listAssessments('loop', failing, () => 0.82),
    [0, 1, 3, 7, 15, 31, 63, 127],
  );
  assert.deepEqual(
    listAssessments('loop', failing, () => 0.95),
    [0, 1, 3, 7, 15, 31, 61, 91, 121],
  );
});
