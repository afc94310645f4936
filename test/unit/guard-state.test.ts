import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { decide } from '../../src/guard/decide/decide.ts';
import {
  canStopLoopLater,
  computeTimeLeft,
  findAssessmentLimit,
  findProbeDeadline,
  findRecentOutage,
  getExitCode,
  hasGrown,
  isAboutToFill,
  mayRunUrgently,
  mustStay,
} from '../../src/guard/decide/next.ts';
import { createState, recordCheck, recordError } from '../../src/guard/decide/state.ts';
import { loadPolicy } from '../support/etcd/cluster-status.ts';
import { type CheckChanges, fakeCheck, toSituation } from '../support/etcd/fake-check.ts';

const HOUR = 3_600_000;
const DEFAULTS = loadPolicy();
const pausing = (minPauseMs: number) => ({ ...DEFAULTS.guard, minPauseMs });
const GUARD = pausing(HOUR);
const createStay = (leftMs = 600_000) => createState('stay', { dueAt: leftMs, periodMs: 600_000 });

/** A probe: its second, and the file in percent of the quota. */
type Step = [second: number, percent: number | 'error', changes?: CheckChanges];

const WARNING = { kind: 'assessed' } as const;
const RUN = { kind: 'run' } as const;
const COMPACTION = { kind: 'compaction' } as const;
const FULL = { kind: 'still-full', exitCode: 5, blocksJobs: true } as const;
const RESCUE = { kind: 'run-at-nospace', blocksJobs: true } as const;

/** The check leaves after the last step, and not before. It is due after 600 s. */
// biome-ignore format: one row per sequence
const STAYS: Record<string, { steps: Step[]; exitCode?: number; leftSeconds?: number }> = {
  'a quiet etcd': { steps: [[0, 50], [10, 50]] },
  'ordinary writes': { steps: [[0, 50], [10, 50.2]] },
  'pages that are freed and taken': { steps: [[0, 50, { inUse: 0.4 }], [10, 50, { inUse: 0.3999 }]] },
  'a flood below the threshold': { steps: [[0, 40], [10, 41], [25, 41], [600, 41]] },
  'a flood into free pages': { steps: [[0, 70, { inUse: 0.3 }], [10, 70, { inUse: 0.32 }], [600, 70, { inUse: 0.32 }]] },
  'a flood that cannot use the free pages': { steps: [[0, 75, { inUse: 0.1 }], [10, 75.5, { inUse: 0.105 }], [600, 75.5, { inUse: 0.105 }]] },
  'a compaction between the probes of a quiet etcd': { steps: [[0, 50], [10, 50, { inUse: 0.45 }], [20, 50, { inUse: 0.45 }]] },
  'a compaction between the probes of a flood': { steps: [[0, 50], [10, 50, { inUse: 0.45 }], [20, 50, { inUse: 0.47 }], [600, 50, { inUse: 0.47 }]] },
  'another run': { steps: [[0, 50, { isBusy: true }], [10, 50, { isBusy: true }], [25, 50]] },
  'another run that does not end': { steps: [[0, 50, { isBusy: true }], [600, 50, { isBusy: true }]] },
  'a second probe that fails': { steps: [[0, 50], [10, 'error'], [25, 50], [600, 50]] },
  'a steady file above the threshold': { steps: [[0, 85, WARNING], [300, 85], [600, 85]] },
  'a rescue that frees the file': { steps: [[0, 85, RUN], [15, 40], [25, 40], [600, 40]] },
  'a rescue at the end of the stay': { steps: [[0, 85], [590, 90, RUN], [620, 40], [630, 41]] },
  'an overdue check of a slow flood': { steps: [[0, 40], [10, 42]], leftSeconds: -5 },
  'an overdue check, which probes again after each examination': { steps: [[0, 85, WARNING], [15, 86, WARNING], [25, 86]], leftSeconds: -5 },
  'an overdue check of a steady file': { steps: [[0, 93, { ...WARNING, inUse: 0.91 }], [10, 93, { inUse: 0.912 }]], leftSeconds: -5 },
  'an overdue check of a burst, until it has compacted': { steps: [[0, 88, WARNING], [10, 88.5], [25, 89.2, COMPACTION], [35, 89.3, { inUse: 0.8 }], [45, 89.3, { inUse: 0.805 }]], leftSeconds: -5 },
  'a write loop that is stopped just before the handover': { steps: [[0, 85], [585, 95, COMPACTION], [595, 96, { inUse: 0.5 }], [605, 96, { inUse: 0.52 }]] },
  'a file that is about to reach its quota': { steps: [[0, 85], [585, 90], [600, 93], [615, 96], [630, 96]] },
  'NOSPACE that keeps the successor from starting': { steps: [[0, 100, FULL], [600, 100, FULL], [700, 'error'], [900, 100, RESCUE], [915, 85], [925, 85]] },
  'controllers that have crashed at NOSPACE': { steps: [[0, 100, RESCUE], [15, 40, { blocksJobs: true }], [700, 40, { blocksJobs: true }], [715, 40]] },
  'NOSPACE in another etcd than that of the Job': { steps: [[0, 100, { ...FULL, blocksJobs: false }], [600, 100, { ...FULL, blocksJobs: false }]], exitCode: 5 },
  'a failed backup': { steps: [[0, 85, { ...RUN, exitCode: 4 }], [15, 85]], exitCode: 4 },
  'a failed backup during a write loop, while the Job can still start another pod': { steps: [[0, 85], [45, 92.5, { ...RUN, exitCode: 4 }], [55, 94.2]], exitCode: 4 },
  'a failed backup during a write loop, too late for another pod': { steps: [[0, 96, { ...RUN, exitCode: 4 }], [10, 97.7], [25, 100, FULL], [90, 100, RESCUE], [600, 50], [610, 50]] },
  'a failed backup at NOSPACE': { steps: [[0, 100, { ...RESCUE, exitCode: 4, blocksJobs: false }], [10, 100, { ...FULL, blocksJobs: false }]], exitCode: 4 },
  'NOSPACE that another run ends': { steps: [[0, 100, FULL], [15, 100, { isBusy: true }], [30, 50], [600, 50]] },
  'NOSPACE that another run ends after ours could not': { steps: [[0, 100, { ...RESCUE, exitCode: 5 }], [10, 100, { isBusy: true }], [30, 50], [600, 50]] },
  'NOSPACE that another run has not ended yet': { steps: [[0, 100, FULL], [600, 100, { isBusy: true }]], exitCode: 5 },
  'an incomplete run': { steps: [[0, 85, { ...RUN, exitCode: 5 }], [15, 85], [600, 85]], exitCode: 5 },
  'probes that fail': { steps: [[0, 85], [15, 95], [30, 'error'], [600, 'error']] },
};

describe('when a check that stays leaves', () => {
  for (const [name, { steps, exitCode = 0, leftSeconds = 600 }] of Object.entries(STAYS))
    test(name, () => {
      let state = createStay(leftSeconds * 1000);
      const leaves = steps.map(([second, percent, changes]) => {
        const now = second * 1000;
        state =
          percent === 'error'
            ? recordError(state)
            : recordCheck(state, fakeCheck(percent / 100, { at: now, ...changes }), GUARD, now);
        return !mustStay(state, now);
      });
      assert.deepEqual([leaves.indexOf(true), getExitCode(state)], [steps.length - 1, exitCode]);
    });
});

test('a probe that has to show the pace comes within ten seconds, but a loop waits below the threshold', () => {
  const deadlines = (
    [
      ['stay', 0.5],
      ['loop', 0.85],
      ['loop', 0.5],
    ] as const
  ).map(([mode, usage]) =>
    findProbeDeadline(
      recordCheck(mode === 'stay' ? createStay() : createState(mode), fakeCheck(usage), GUARD, 4000),
      60_000,
    ),
  );
  assert.deepEqual(deadlines, [10_000, 10_000, undefined]);
});

test('an assessment has a limit only shortly before a write loop would have to be stopped', () => {
  const first = fakeCheck(0.8);
  const state = { ...recordCheck(createStay(), first, GUARD, 0), backupSpeed: Infinity };
  const limits = [0.8, 0.801, 0.825, 0.9].map((usage) =>
    findAssessmentLimit(toSituation(state, fakeCheck(usage, { at: 15_000 }))),
  );
  assert.deepEqual(
    limits.map((ms) => ms && Math.round(ms / 1000)),
    [undefined, undefined, 60, undefined],
  );
});

test('only a single check does not wait for growth', () => {
  const states = [createStay(-5000), createState('loop'), createState('once')];
  assert.deepEqual(
    states.map((state) => [0.509, 0.51].map((usage) => hasGrown(state, fakeCheck(0.5).probe, usage))),
    [
      [false, true],
      [false, true],
      [true, true],
    ],
  );
});

/** Sizes are percent of the quota. Each rescue leaves 50 in use. */
interface Writes {
  perMinute: number;
  /** The size in use at which the writes end. */
  until?: number;
  /** Whether kube-apiserver removes the history of five minutes. */
  isSteady?: boolean;
  start?: number;
  startFile?: number;
  everySeconds?: number;
  backupSeconds?: number;
}

/** The sizes in use at which a guard finds, within a day, that etcd is about to be full. */
function listLateRescues({
  perMinute,
  until = Infinity,
  isSteady,
  start = 81,
  startFile = start,
  everySeconds = 15,
  backupSeconds = 1,
}: Writes) {
  const backupSpeed = fakeCheck(0).probe.quotaBytes / backupSeconds / 1000;
  const everyMs = everySeconds * 1000;
  const rescues: number[] = [];
  let [state, from, since, file] = [createState('loop'), start, 0, startFile];
  for (
    let now = 0;
    now < 24 * HOUR;
    now = Math.ceil(Math.min(now + everyMs, findProbeDeadline(state, everyMs) ?? Infinity))
  ) {
    const inUse = Math.min(
      until,
      from + (perMinute * ((now - since) % (isSteady ? 300_000 : Infinity))) / 60_000,
    );
    file = Math.max(file, inUse + 2); // etcd always has some free pages
    const check = fakeCheck(file / 100, { at: now, inUse: inUse / 100, backupSpeed });
    const isLate = isAboutToFill(toSituation(state, check, { everyMs, config: DEFAULTS }));
    state = recordCheck(
      state,
      { ...check, ...(isLate && { ...COMPACTION, loop: 'recent' as const }) },
      GUARD,
      now,
    );
    if (!isLate) continue;
    rescues.push(Math.round(inUse));
    file = Math.max(file, inUse + 2 + perMinute / 4); // the writes during the run
    [from, since] = [50, now];
  }
  return [...new Set(rescues)];
}

// biome-ignore format: one row per sequence
const LATE_RESCUES: Record<string, [Writes, sizes: number[]]> = {
  'a write loop, each time at the same size': [{ perMinute: 11 }, [90]],
  'the same with the static pod': [{ perMinute: 11, everySeconds: 30 }, [90]],
  'the same with a rare probe': [{ perMinute: 11, everySeconds: 600 }, [90]],
  'the same with a backup of seven seconds': [{ perMinute: 11, backupSeconds: 7 }, [90]],
  'the same with a slow backup': [{ perMinute: 11, backupSeconds: 20 }, [85]],
  'a slow loop': [{ perMinute: 2 }, [97]],
  'a loop that stops at 88 %': [{ perMinute: 11, until: 88 }, []],
  'a burst that fits into the free pages': [{ perMinute: 20, start: 72, until: 84, startFile: 87 }, []],
  'a loop that outgrows them': [{ perMinute: 11, start: 50, startFile: 87 }, [90]],
  'a steady file at 93 %': [{ perMinute: 0.8, start: 87, isSteady: true }, []],
  'the same with a very slow store': [{ perMinute: 0.8, start: 87, isSteady: true, backupSeconds: 600 }, []],
};

describe('when history is about to fill etcd', () => {
  for (const [name, [writes, sizes]] of Object.entries(LATE_RESCUES))
    test(name, () => assert.deepEqual(listLateRescues(writes), sizes));
});

test('after failed backups, a long GUARD_MIN_PAUSE delays a run at NOSPACE by at most 30 minutes', () => {
  let state = createState('loop');
  const minutes = [...Array(130).keys()].filter((minute) => {
    const runs = mayRunUrgently(state, minute * 60_000);
    state = recordCheck(
      state,
      fakeCheck(1, runs ? { ...RESCUE, exitCode: 4 } : FULL),
      pausing(6 * HOUR),
      minute * 60_000,
    );
    return runs;
  });
  assert.deepEqual(minutes, [0, 1, 3, 7, 15, 31, 61, 91, 121]);
});

const recordRescue = (blocksJobs: boolean) =>
  recordCheck(createStay(), fakeCheck(1, { ...RESCUE, blocksJobs, revision: 7 }), GUARD, 0);

test("a check waits for the controllers only for some minutes after NOSPACE, and only in its Job's etcd", () => {
  assert.deepEqual(
    [
      findRecentOutage(recordRescue(true), 330_000),
      findRecentOutage(recordRescue(true), 600_000),
      findRecentOutage(recordRescue(false), 1),
    ],
    [7, undefined, undefined],
  );
});

const getMinutesLeft = (job: string, minutes: number) =>
  computeTimeLeft(600_000, job, new Date((30_000_000 + minutes) * 60_000)) / 60_000;

test("a stay counts from the Job's scheduled time, but a clock that is behind does not prolong it", () => {
  assert.deepEqual(
    [3, 12, -5].map((minutes) => getMinutesLeft('a/guard-30000000', minutes)),
    [7, -2, 10],
  );
  assert.equal(getMinutesLeft('a/manual-1', 3), 10);
});

test('at NOSPACE, a failed backup delays the next run, but a member that has just exited does not', () => {
  const mayRun = [4, 3].map((exitCode) =>
    mayRunUrgently(recordCheck(createState('loop'), fakeCheck(1, { ...RESCUE, exitCode }), GUARD, 0), 1),
  );
  assert.deepEqual(mayRun, [false, true]);
});

/** The minutes at which a guard that probes each minute assesses the cluster. */
function listAssessments(
  mode: 'loop' | 'stay',
  { pauseMs = 6 * HOUR, minutes = 16, failsRuns = false, threshold = 0.8 },
  getUsage: (minute: number) => number,
) {
  let state = mode === 'stay' ? createStay() : createState(mode);
  const config = loadPolicy({ GUARD_MIN_PAUSE: `${pauseMs}ms`, GUARD_QUOTA_USAGE: String(threshold) });
  return [...Array(minutes).keys()].filter((minute) => {
    const [now, usage] = [minute * 60_000, getUsage(minute)];
    const assesses =
      decide(toSituation(state, fakeCheck(usage, { at: now }), { config, isLoopConfirmed: false })).name ===
      'observe';
    const outcome = failsRuns ? { ...RUN, exitCode: 4 } : WARNING;
    state = recordCheck(state, fakeCheck(usage, { at: now, ...(assesses && outcome) }), config.guard, now);
    return assesses;
  });
}

// biome-ignore format: one row per sequence
const ASSESSMENTS: Record<string, { getUsage: (minute: number) => number; loop: number[]; stay: number[] }> = {
  'a steady file at 82 %': { getUsage: () => 0.82, loop: [0, 5, 10, 15], stay: [0] },
  'a steady file at 95 %': { getUsage: () => 0.95, loop: [0, 5, 10, 15], stay: [0] },
  'a file that passes 90 %': { getUsage: (minute) => (minute < 2 ? 0.82 : 0.9), loop: [0, 2, 7, 12], stay: [0, 2] },
  'a file that passes 90 % again': { getUsage: (minute) => (minute === 1 ? 0.3 : 0.9), loop: [0, 2, 7, 12], stay: [0, 2] },
  'a file that passes 80 % again': { getUsage: (minute) => (minute === 1 ? 0.74 : 0.82), loop: [0, 2, 7, 12], stay: [0, 2] },
  'a file that passes 97 %': { getUsage: (minute) => (minute < 2 ? 0.96 : 0.97), loop: [0, 2, 7, 12], stay: [0, 2] },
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

const listAfterDip = (threshold: number) =>
  listAssessments('loop', { threshold, failsRuns: true }, (minute) => (minute === 4 ? 0.6 : 0.82));

test('only with a lower threshold, a loop assesses during its backoff when the usage passes DEFRAG_QUOTA_USAGE', () => {
  assert.deepEqual(listAfterDip(0.5), [0, 1, 3, 5, 13]);
  assert.deepEqual(listAfterDip(0.8), [0, 1, 3, 7, 15]);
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

test('after a failed backup, a rescue is not left to the end of a write loop', () => {
  const answers = [0, 4].map((exitCode) => {
    const check = fakeCheck(0.88, { ...COMPACTION, exitCode, at: 0 });
    const state = recordCheck(createStay(), check, GUARD, 0);
    return canStopLoopLater(toSituation(state, fakeCheck(0.881, { at: 10_000 })));
  });
  assert.deepEqual(answers, [true, false]);
});
