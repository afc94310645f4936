import type { Random } from '../support/util/random.ts';
import type { Fault, Moment } from './fault.ts';
import { RESPONSE_FAULTS } from './faults/responses.ts';
import { CONNECTION_FAULTS } from './faults/connections.ts';
import { FAIL_POINT_FAULTS } from './faults/fail-points.ts';
import { MEMBER_FAULTS } from './faults/members.ts';
import { OTHER_CLIENT_FAULTS } from './faults/other-clients.ts';
import { RUN_FAULTS } from './faults/runs.ts';
import { SECOND_STORE_FAULTS, STORE_FAULTS } from './faults/store.ts';
import type { Shape } from './shape.ts';

/** The groups are equally likely, so that many faults of one kind do not crowd out the others. */
const GROUPS: readonly Record<string, Fault>[] = [
  MEMBER_FAULTS,
  CONNECTION_FAULTS,
  OTHER_CLIENT_FAULTS,
  RUN_FAULTS,
  STORE_FAULTS,
  SECOND_STORE_FAULTS,
  RESPONSE_FAULTS,
  FAIL_POINT_FAULTS,
];

const FAULTS: Readonly<Record<string, Fault>> = Object.assign({}, ...GROUPS);

export const FAULT_NAMES = Object.keys(FAULTS);

export interface PlannedFault {
  name: string;
  fault: Fault;
  moment: Moment;
  /** The duration of the fault. If undefined, it ends after the run. */
  lastsMs: number | undefined;
  seed: number;
}

const LINES: readonly { msg: string; step?: string }[] = [
  { msg: 'run started' },
  { msg: 'plan' },
  { msg: 'step done', step: 'lock' },
  { msg: 'backup written, reading it back' },
  { msg: 'step done', step: 'backup' },
  { msg: 'member compacted' },
  { msg: 'step done', step: 'compact' },
  { msg: 'member defragmenting' },
  { msg: 'member defragmented' },
];

/** The minimum number of times that a successful run makes each call. */
const getMinimumCalls = (members: number): Record<string, number> => ({
  'Maintenance/Snapshot': 1,
  'KV/Compact': 3 * members,
  'KV/Txn': 1,
  'Maintenance/Defragment': members,
  'Maintenance/MoveLeader': members > 1 ? 1 : 0,
  'Maintenance/Status': 10 * members,
  'Cluster/MemberList': 6 + 3 * members,
  'Maintenance/HashKV': members > 1 ? members : 0,
  'Lease/LeaseRevoke': 1,
});

/** Long enough for a lease to end. */
const MAX_DURATION_MS = 7_000;

const IMMEDIATELY = { moment: { kind: 'time', ms: 0 }, lastsMs: undefined } as const;

export function planFaults(shape: Shape, random: Random): PlannedFault[] {
  const count = random.pick([1, 1, 1, 1, 1, 2, 2, 2, 3, 3]);
  const planned = Array.from({ length: count }, (_, index) => {
    const [name, fault] = pickFault(
      shape,
      random,
      shape.failPoints && index === 0 ? [FAIL_POINT_FAULTS] : GROUPS,
    );
    const lastsMs = random.next() < 0.25 ? undefined : Math.round(MAX_DURATION_MS * random.next() ** 3);
    const drawn = { moment: pickMoment(shape, random), lastsMs, seed: random.below(2 ** 31) };
    return { name, fault, ...drawn, ...(fault.waits && IMMEDIATELY) };
  });
  const first = planned.find(({ fault }) => fault.changesMembers);
  return planned.filter((one) => one === first || !one.fault.changesMembers);
}

function pickFault(shape: Shape, random: Random, groups: typeof GROUPS): [string, Fault] {
  const fitting = groups.map((group) =>
    Object.entries(group).filter(([, { fits }]) => fits === undefined || fits(shape)),
  );
  return random.pick(random.pick(fitting.filter((group) => group.length > 0)));
}

/** Picks a moment that a run on such a cluster reaches. */
function pickMoment({ callsSeen, size }: Shape, random: Random): Moment {
  const kind = random.next();
  if (kind < 0.2) return { kind: 'time', ms: random.below(900) };
  if (kind < 0.6 && callsSeen) {
    const calls = Object.entries(getMinimumCalls(size)).filter(([, times]) => times > 0);
    const [method, times] = random.pick(calls);
    return { kind: 'call', method, number: 1 + random.below(times) };
  }
  const lines = size > 1 ? [...LINES, { msg: 'leadership moved' }] : LINES;
  return { kind: 'line', ...random.pick(lines), ms: Math.round(80 * size * random.next() ** 3) };
}

export function describeFault({ name, moment, lastsMs }: PlannedFault): string {
  const lasting = lastsMs === undefined ? 'until the end' : `for ${lastsMs} ms`;
  return `${name}, ${describeMoment(moment)}, ${lasting}`;
}

function describeMoment(moment: Moment): string {
  switch (moment.kind) {
    case 'time':
      return `${moment.ms} ms after the start`;
    case 'line':
      return `${moment.ms} ms after "${moment.msg}${moment.step ? ` ${moment.step}` : ''}"`;
    case 'call':
      return `at call ${moment.number} of ${moment.method}`;
  }
}
