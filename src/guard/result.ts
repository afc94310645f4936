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
  /** The quota usage of the fullest member at the probe; 0 without a quota. */
  usage?: number | undefined;
  /** From this usage, the next assessment must not wait. */
  reassessUsage?: number | undefined;
  warning?: WarningFigures | undefined;
  notice?: Notice;
}

/** What the probe at the start of a check has shown. */
export interface ProbeFacts {
  clusterId: string;
  /** Whether NOSPACE is on, or a file has reached GUARD_QUOTA_USAGE. */
  isNearlyFull: boolean;
  /** Whether NOSPACE is on in the etcd that stores this check's Job. */
  blocksJobs: boolean;
}

/** Logs what a check found, and why nothing was done. */
export type LogFinding = (level: 'info' | 'warn', found: string, reason: string) => void;
