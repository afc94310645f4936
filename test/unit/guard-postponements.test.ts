import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assessment, Observed } from '../../src/guard/decide/action.ts';
import { decide } from '../../src/guard/decide/decide.ts';
import { createState, recordCheck } from '../../src/guard/decide/state.ts';
import { fakeCluster, fakeMember, loadPolicy, toMemberId } from '../support/etcd/cluster-status.ts';
import { type CheckChanges, decideAssessed, fakeCheck, probeFake } from '../support/etcd/fake-check.ts';
import { MIB } from '../support/util/units.ts';

// What the static pod does with a file, after some earlier checks. Sizes are in percent of the quota.

const config = loadPolicy({ QUOTA_BYTES: String(1000 * MIB) });
const NIGHT = new Date('2026-01-01T03:00:00Z');
const minutesAgo = (minutes: number): Date => new Date(NIGHT.getTime() - minutes * 60_000);

type Sizes = [file: number, inUse: number];

interface Row
  extends Partial<Pick<Assessment, 'lastRescue' | 'lastLoop'> & Pick<Observed, 'isLooping' | 'date'>> {
  /** The earlier checks, 30 seconds apart. */
  after?: [...Sizes, CheckChanges?][];
  sizes: Sizes;
  /** What a compaction would free, or `unknown`. */
  history?: number | 'unknown';
  /** Whether kube-apiserver compacts, and the member was defragmented an hour ago. */
  isSteady?: boolean;
}

function decideOn({
  after = [],
  sizes: [file, inUse],
  history = 0,
  isSteady,
  lastRescue,
  lastLoop,
  ...seen
}: Row) {
  let state = createState('loop');
  for (const [index, [usage, used, changes]] of after.entries()) {
    const check = fakeCheck(usage / 100, { at: index * 30_000, inUse: used / 100, ...changes });
    state = recordCheck(state, check, config.guard, check.probe.at);
  }
  const status = { dbSize: 10 * file * MIB, dbSizeInUse: 10 * inUse * MIB };
  const cluster = fakeCluster(
    ['a', 'b', 'c'].map((name) => fakeMember(name, { status })),
    {
      alarms: file >= 100 ? [{ memberId: toMemberId('a'), type: 'NOSPACE' }] : [],
      ...(isSteady && {
        compactRevKey: { kind: 'known', value: 40_000, modRevision: 45_000 },
        pauses: [{ memberId: toMemberId('a'), at: minutesAgo(60).toISOString(), ms: 1000, bytes: 800 * MIB }],
      }),
    },
  );
  const situation = probeFake(cluster, {
    config,
    state,
    now: after.length * 30_000,
    date: NIGHT,
    isLoopConfirmed: false,
    ...seen,
  });
  const removable = history === 'unknown' ? 0 : history;
  const estimate = {
    bytes: 10 * (file - inUse + removable) * MIB,
    historyBytes: 10 * removable * MIB,
    includesHistory: history !== 'unknown',
    basis: 'x',
  };
  const first = decide(situation);
  const action =
    first.name === 'observe' ? decideAssessed(situation, { cluster, estimate, lastRescue, lastLoop }) : first;
  return [action.name, action.postponement ?? []].flat().join(': ');
}

const FAILED = { kind: 'run', exitCode: 4 } as const;
const LOOP = { kind: 'compaction', loop: 'recent' } as const;
const AWAITED = { kind: 'assessed', loop: 'awaited' } as const;
const BUSY = { isBusy: true };
const recent = minutesAgo(5);

// biome-ignore format: one row per sequence
const ROWS: Record<string, [Row, action: string]> = {
  'free pages': [{ sizes: [85, 60] }, 'run'],
  'a failed backup': [{ after: [[85, 60, FAILED]], sizes: [85, 60] }, 'wait: backoff'],
  'the same, until the file passes 90 %': [{ after: [[85, 60, FAILED]], sizes: [90, 60] }, 'run'],
  'the same at NOSPACE': [{ after: [[85, 60, FAILED]], sizes: [100, 60] }, 'wait: backoff'],
  'NOSPACE after an incomplete run': [{ after: [[85, 60, { ...FAILED, exitCode: 5 }]], sizes: [100, 60] }, 'run'],
  'a recent rescue': [{ sizes: [89, 60], lastRescue: recent }, 'wait: min-pause'],
  'the same at 90 %': [{ sizes: [90, 60], lastRescue: recent }, 'run'],
  'the same with an unknown gain': [{ sizes: [95, 95], history: 'unknown', lastRescue: recent }, 'wait: min-pause'],
  'a recent loop, also above 90 %': [{ sizes: [95, 50], lastRescue: recent, lastLoop: recent }, 'wait: after-loop'],
  'a recent loop on another node': [{ sizes: [85, 50], lastLoop: recent }, 'wait: after-loop'],
  'the same at 98 %': [{ sizes: [98, 50], lastLoop: recent }, 'run'],
  'the same, if other writes have taken the room': [{ sizes: [95, 82], lastLoop: recent }, 'run'],
  'the same, if the loop has': [{ sizes: [95, 82], lastLoop: recent, isLooping: true }, 'wait: after-loop'],
  'a steady file': [{ sizes: [90, 85], isSteady: true }, 'warn: steady-file'],
  'a steady file that grows with history': [{ after: [[85, 85]], sizes: [87, 87], history: 14, isSteady: true }, 'compact: steady-file'],
  'a steady file during a loop': [{ sizes: [90, 85], isSteady: true, isLooping: true }, 'warn: steady-file'],
  'a burst in the free pages': [{ sizes: [85, 60], isLooping: true }, 'wait: wait-for-loop'],
  'a loop that has taken the room': [{ sizes: [90, 82], isLooping: true }, 'warn: wait-for-loop'],
  'a loop with history to remove': [{ sizes: [85, 60], history: 10, isLooping: true }, 'run'],
  'a loop whose history is unknown': [{ sizes: [85, 60], history: 'unknown', isLooping: true }, 'run'],
  'a file with room after a loop': [{ after: [[95, 90, LOOP], [95, 50]], sizes: [95, 51] }, 'leave'],
  'a refill after a loop': [{ after: [[95, 90, LOOP], [95, 79]], sizes: [95, 82] }, 'run'],
  'the same, if its first probe met the lock': [{ after: [[95, 90, LOOP], [95, 79], [95, 81, BUSY]], sizes: [95, 82] }, 'run'],
  'the same during a wait, if its first assessment timed out': [{ after: [[95, 60, AWAITED], [95, 81]], sizes: [95, 82] }, 'run'],
  'a refill that has been assessed': [{ after: [[95, 60, AWAITED], [95, 81, { kind: 'assessed' }]], sizes: [95, 82] }, 'leave'],
  'a refill without a loop': [{ after: [[95, 79, { kind: 'assessed' }]], sizes: [95, 82] }, 'leave'],
};

for (const [name, [row, action]] of Object.entries(ROWS))
  test(`${name}: ${action}`, () => assert.equal(decideOn(row), action));
