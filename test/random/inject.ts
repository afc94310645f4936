import { setTimeout as sleep } from 'node:timers/promises';
import { createRandom } from '../support/util/random.ts';
import { type Attempt, MISSED, type Moment } from './fault.ts';
import { describeFault, type PlannedFault } from './faults.ts';

const POLL_MS = 20;
/** A run that is paused does not end by itself. */
const MAX_FAULT_MS = 12_000;

/** The outcome of a planned fault. */
export interface Injected {
  name: string;
  /** A description of the fault and its moment. */
  description: string;
  /** Whether the moment of the fault came. */
  begun: boolean;
  /** Whether the run was still in progress when the fault had begun. */
  hit: boolean;
  /** The error of the fault injection itself. */
  error?: string;
}

/** Begins each fault at its moment, and resolves when the run and all faults have ended. */
export async function inject(planned: readonly PlannedFault[], attempt: Attempt): Promise<Injected[]> {
  const end = new AbortController();
  const isRunning = () => !end.signal.aborted;
  const finished = attempt.job.finished.then(
    () => end.abort(),
    () => end.abort(),
  );

  async function begin(one: PlannedFault): Promise<Injected> {
    const { fault, seed } = one;
    const lastsMs = one.lastsMs ?? (fault.waits ? Number.POSITIVE_INFINITY : MAX_FAULT_MS);
    try {
      const wasAtWork = isRunning();
      const undo = await fault.begin(attempt, createRandom(seed));
      const hit = wasAtWork && (isRunning() || attempt.signals.length > 0);
      const injected = { ...createPendingResult(one), begun: true, hit };
      const undone = endLater(injected, undo, lastsMs);
      undone.catch(() => undefined); // awaited below, when the run has ended
      ending.push(undone);
      return injected;
    } catch (error) {
      return { ...createPendingResult(one), begun: true, error: String(error).replace(/\n[^]*/, '') };
    }
  }

  async function endLater(injected: Injected, undo: (() => unknown) | void, lastsMs: number): Promise<void> {
    const until = performance.now() + lastsMs;
    while (isRunning() && performance.now() < until) await sleep(POLL_MS);
    if ((await undo?.()) === MISSED) injected.hit = false;
  }

  const ending: Promise<void>[] = [];
  const atCalls = beginAtCalls(planned, attempt, begin);
  const others = planned
    .filter(({ moment }) => moment.kind !== 'call')
    .map(async (one) => {
      const hasCome = await waitForMoment(one.moment, attempt, isRunning);
      return hasCome ? begin(one) : createPendingResult(one);
    });
  const injected = await Promise.all(others);
  await finished;
  injected.push(...(await atCalls.end()));
  await Promise.all(ending);
  return injected;
}

const createPendingResult = (one: PlannedFault): Injected => ({
  name: one.name,
  description: describeFault(one),
  begun: false,
  hit: false,
});

/** Returns whether the moment came before the run had ended. */
async function waitForMoment(moment: Moment, { job }: Attempt, isRunning: () => boolean): Promise<boolean> {
  if (moment.kind === 'line') {
    const { msg, step } = moment;
    const isThere = () =>
      job.lines.some((line) => line.msg === msg && (step === undefined || line.step === step));
    while (isRunning() && !isThere()) await sleep(POLL_MS);
  }
  if (moment.kind !== 'call' && isRunning()) await sleep(moment.ms);
  return isRunning();
}

/** Holds the call of each moment until its fault has begun. */
function beginAtCalls(
  planned: readonly PlannedFault[],
  { testbed }: Attempt,
  begin: (one: PlannedFault) => Promise<Injected>,
) {
  const begun = new Map<PlannedFault, Promise<Injected>>();
  const byMethod = Map.groupBy(planned, ({ moment }) => (moment.kind === 'call' ? moment.method : ''));
  byMethod.delete('');
  for (const [method, faults] of byMethod) {
    let count = 0;
    const hook = async () => {
      count += 1;
      const now = faults.filter(({ moment }) => moment.kind === 'call' && moment.number === count);
      const beginning = now.map((one) => [one, begin(one)] as const);
      for (const [one, its] of beginning) begun.set(one, its);
      await Promise.all(beginning.map(([, its]) => its));
    };
    for (const proxy of testbed.calls.values()) proxy.before(method, hook);
  }
  return {
    end: () =>
      Promise.all(
        [...byMethod.values()]
          .flat()
          .map((one) => begun.get(one) ?? Promise.resolve(createPendingResult(one))),
      ),
  };
}
