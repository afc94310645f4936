import type { Random } from '../support/util/random.ts';
import type { Job } from '../support/process/run-job.ts';
import type { SettableClock } from '../support/process/fake-clock.ts';
import type { Shape } from './shape.ts';
import type { Testbed } from './testbed.ts';

/** A run in progress, as a fault sees it. */
export interface Attempt {
  testbed: Testbed;
  job: Job;
  /** The environment of the run. */
  env: Record<string, string>;
  clock: SettableClock | undefined;
  /** Other runs that faults have started. */
  others: Job[];
  /** The signals that faults have sent to the run. */
  signals: NodeJS.Signals[];
}

/**
 * Ends a fault. Any remaining damage is repaired after the run. Returns `MISSED` if the fault waited for something that
 * did not happen.
 */
type Ending = () => unknown;

export const MISSED = Symbol('missed');

/** When a fault begins: so long after the start, after a line of the run's log, or at a call of etcd. */
export type Moment =
  | { kind: 'time'; ms: number }
  | { kind: 'line'; msg: string; step?: string; ms: number }
  | { kind: 'call'; method: string; number: number };

export interface Fault {
  /** Whether the fault applies to a cluster of that shape. By default it applies to all. */
  fits?: (shape: Shape) => boolean;
  /** If true, the fault begins at the start of the run, and waits for its own trigger. */
  waits?: boolean;
  /** A run gets at most one such fault, because two could cost the cluster its quorum permanently. */
  changesMembers?: boolean;
  startsRun?: boolean;
  begin: (attempt: Attempt, random: Random) => Promise<Ending | void> | Ending | void;
}
