import type { Config } from '../../config/config.ts';
import { EXIT } from '../../errors.ts';
import { MINUTE_MS } from '../../util/async.ts';
import type { CheckResult } from '../check.ts';
import { hasPassedDefragUsage, URGENT_USAGE } from './rescue.ts';
import { addGrowth } from './steady.ts';

/** How often in GUARD_MIN_PAUSE to open the store while a database is above GUARD_QUOTA_USAGE and no run starts. */
const ASSESSMENTS_PER_PAUSE = 6;
/** The pause after a run that did not help. After each further one it is twice as long, up to GUARD_MIN_PAUSE. */
const FIRST_PAUSE_MS = 60_000;
/** The default of GUARD_MIN_PAUSE. A longer pause delays only runs below `URGENT_USAGE`. */
const DEFAULT_PAUSE_MS = 30 * MINUTE_MS;

export const isRun = ({ kind }: CheckResult): boolean => kind === 'run' || kind === 'run-at-nospace';

const addHalfOfRoom = (usage: number): number => Math.max((usage + 1) / 2, addGrowth(usage));

/**
 * Delays the next assessment after one that started no run, and the next run after one that failed or had to be repeated at once.
 * Checks continue meanwhile. At NOSPACE it applies only after a run without a backup: etcd has the record of all others.
 */
export class Backoff {
  private uselessRuns = 0;
  private until = 0;
  private hasJustRun = false;
  private hadBackup = true;
  private ranAt = -Infinity;
  private assessedAt = -Infinity;
  /** The lowest usage since the last assessment. */
  private lowestUsage = 0;
  private reassessUsage = Infinity;
  private lowestSinceRun = Infinity;
  private hasAssessed = false;
  private readonly hasTimer: boolean;

  /** Without a timer, only growth repeats an assessment. That suits a check that stays, because the next Job assesses again. */
  constructor({ hasTimer } = { hasTimer: true }) {
    this.hasTimer = hasTimer;
  }

  get isActive(): boolean {
    return performance.now() < this.until;
  }

  get blocksNoSpace(): boolean {
    return this.isActive && !this.hadBackup;
  }

  /** The usage from which the file has grown since the last run, or since the first check. */
  findGrownUsage(usage: number): number {
    return addGrowth(Math.min(usage, this.lowestSinceRun));
  }

  mayAssess(usage: number, config: Config): boolean {
    const { minPauseMs } = config.guard;
    const now = performance.now();
    const isUrgent = usage >= URGENT_USAGE;
    if (isUrgent && this.lowestUsage < URGENT_USAGE) return true;
    if (hasPassedDefragUsage(config, this.lowestUsage, usage)) return true;
    if (this.isActive && (!isUrgent || now - this.ranAt < DEFAULT_PAUSE_MS)) return false;
    if (usage >= this.reassessUsage) return true;
    if (!this.hasTimer) return !this.hasAssessed || usage >= addHalfOfRoom(this.lowestUsage);
    return now - this.assessedAt >= Math.min(minPauseMs, DEFAULT_PAUSE_MS) / ASSESSMENTS_PER_PAUSE;
  }

  record(outcome: CheckResult, maxPauseMs: number): void {
    const { kind, exitCode, usage = Infinity, reassessUsage = Infinity } = outcome;
    // A run that only compacts leaves the file as large as it was. As after a warning, only growth makes the next assessment urgent.
    const keepsSize = kind === 'assessed' || (reassessUsage < Infinity && exitCode === EXIT.ok);
    const isAssessment = kind === 'assessed' || isRun(outcome);
    this.hasAssessed ||= isAssessment;
    if (isAssessment || usage < this.lowestUsage) this.lowestUsage = usage;
    if (isAssessment) this.reassessUsage = reassessUsage;
    if (isRun(outcome) || usage < this.lowestSinceRun) this.lowestSinceRun = usage;
    if (keepsSize) this.assessedAt = performance.now();
    else if (kind === 'run') this.assessedAt = -Infinity;
    if (isRun(outcome)) this.ranAt = performance.now();

    if (this.isActive && !isRun(outcome)) return;
    // The member has exited since the probe, as a full k3s does twice a minute. The run has cost nothing.
    if (kind === 'run-at-nospace' && exitCode === EXIT.unreachable) return;
    const isUseless = isRun(outcome) && (exitCode !== EXIT.ok || this.hasJustRun);
    this.uselessRuns = isUseless ? this.uselessRuns + 1 : 0;
    this.hasJustRun = isRun(outcome) && !keepsSize;
    this.hadBackup = exitCode === EXIT.ok || exitCode === EXIT.partial;
    const pauseMs = isUseless ? Math.min(maxPauseMs, FIRST_PAUSE_MS * 2 ** (this.uselessRuns - 1)) : 0;
    this.until = performance.now() + pauseMs;
  }
}
