import type { WarningFigures } from './notify/metrics.ts';
import type { Notice } from './notify/notices.ts';

export interface CheckResult {
  kind:
    | 'quiet' // No run is needed, or another one is in progress.
    | 'unknown-quota' // No member reports its quota.
    | 'assessed' // The store was read, and no run was started.
    | 'still-full' // NOSPACE is active, and a run cannot help.
    | 'run' // A run was started below the quota.
    | 'run-at-nospace';
  exitCode: number;
  /** From this usage, the next assessment must not wait. */
  reassessUsage?: number | undefined;
  warning?: WarningFigures | undefined;
  notice?: Notice;
}

/** What the probe at the start of a check has shown. */
export interface ProbeFacts {
  clusterId: string;
  /** By `performance.now()`. */
  at: number;
  revision: number;
  /** The fullest file, as a part of its quota; 0 without a quota, and undefined if that is unknown. */
  usage: number | undefined;
  /** The same for the size in use. */
  inUse: number;
  isAtNoSpace: boolean;
  /** Whether NOSPACE is on, or a file has reached GUARD_QUOTA_USAGE. */
  isNearlyFull: boolean;
  /** Whether a run holds the lock. */
  isBusy: boolean;
  /** Whether NOSPACE, or a crash that it has caused, keeps Kubernetes from starting the next check. */
  blocksJobs: boolean;
}

export type ProbedResult = CheckResult & { probe: ProbeFacts };

/** Logs what a check found, and why nothing was done. */
export type LogFinding = (level: 'info' | 'warn', found: string, reason: string) => void;
