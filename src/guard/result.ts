import type { Loop, ProbeFacts } from './decide/action.ts';
import type { WarningFigures } from './notify/metrics.ts';
import type { Notice } from './notify/notices.ts';

export interface CheckResult {
  kind:
    | 'quiet' // No run is needed, or another one is in progress.
    | 'unknown-quota' // No member reports its quota.
    | 'assessed' // The store was read, and no run was started.
    | 'still-full' // NOSPACE is active, and a run cannot help.
    | 'compaction' // A run without a defragmentation has succeeded, so the file keeps its size.
    | 'run' // Any other run below the quota.
    | 'run-at-nospace';
  exitCode: number;
  /** From this usage, the next assessment must not wait. */
  reassessUsage?: number | undefined;
  loop?: Loop | undefined;
  /** Bytes per millisecond, if an assessment has found a backup. */
  backupSpeed?: number | undefined;
  warning?: WarningFigures | undefined;
  notice?: Notice;
}

export type ProbedResult = CheckResult & { probe: ProbeFacts };

/** Logs what a check found, and why nothing was done. */
export type LogFinding = (level: 'info' | 'warn', found: string, reason: string) => void;
