import { EXIT } from '../../errors.ts';
import { MINUTE_MS } from '../../util/async.ts';
import { isRun } from './backoff.ts';
import type { CheckResult, ProbeFacts } from '../check.ts';

/** About how long a successor can need to start. */
const HANDOVER_MS = MINUTE_MS;

/** A CronJob ends the name of a Job with its scheduled time, in minutes since 1970. */
const SCHEDULED_MINUTE = /-(\d{8})$/;

/**
 * How much of `stayMs` is left. It counts from the Job's scheduled time: otherwise a late check would delay the next one, and
 * checks that have waited for a node would never catch up.
 */
export function computeTimeLeft(stayMs: number, job: string | undefined, now: Date): number {
  const minute = SCHEDULED_MINUTE.exec(job ?? '')?.[1];
  return stayMs - (minute === undefined ? 0 : Math.max(0, now.getTime() - Number(minute) * MINUTE_MS));
}

/** Decides when a check that watches a nearly full etcd ends, and with which exit code. */
export class Stay {
  readonly #dueAt: number;
  #last: { usage: number; at: number } | undefined;
  #exitCode: number = EXIT.ok;
  #isNearlyFull = false;
  #isLastPod = false;
  #isAboutToFill = false;
  #needsProbe = false;
  #hadExtraProbe = false;

  constructor(leftMs: number) {
    this.#dueAt = performance.now() + leftMs;
  }

  /** Whether the first check has succeeded. */
  get hasBegun(): boolean {
    return this.#last !== undefined;
  }

  /** Whether NOSPACE keeps Kubernetes from starting another check. */
  get isLastPod(): boolean {
    return this.#isLastPod;
  }

  /** That of the last run, or of NOSPACE that no run can end. A probe that fails changes nothing. */
  get exitCode(): number {
    return this.#exitCode;
  }

  get isOver(): boolean {
    if (!this.#isNearlyFull) return true;
    return this.#isDue && !this.#isLastPod && !this.#isAboutToFill && !this.#needsProbe;
  }

  /** After most failures the Job starts a new pod, perhaps on a node whose store works. */
  get #isDue(): boolean {
    const hasFailed = this.#exitCode !== EXIT.ok && this.#exitCode !== EXIT.partial;
    return hasFailed || performance.now() >= this.#dueAt;
  }

  /** The pause until `probeAt`, or until the next check is due if that is sooner. */
  computePause(probeAt: number): number {
    const until = this.#isDue ? probeAt : Math.min(probeAt, this.#dueAt);
    return Math.max(0, Math.ceil(until - performance.now()));
  }

  record(result: CheckResult & ProbeFacts): void {
    const { kind, exitCode, usage = 0, isNearlyFull, blocksJobs } = result;
    const at = performance.now();
    const pace = this.#last ? (usage - this.#last.usage) / (at - this.#last.at) : 0;
    this.#last = { usage, at };
    if (isRun(result) || kind === 'still-full') this.#exitCode = exitCode;
    this.#isNearlyFull = isNearlyFull;
    this.#isLastPod = blocksJobs;
    this.#isAboutToFill = usage < 1 && usage + pace * HANDOVER_MS >= 1;
    // NOSPACE may have begun during a run or an examination.
    this.#needsProbe = this.#isDue && !this.#hadExtraProbe && (isRun(result) || kind === 'assessed');
    this.#hadExtraProbe ||= this.#needsProbe;
  }

  recordError(): void {
    this.#isAboutToFill = false;
    this.#needsProbe = false;
  }
}
