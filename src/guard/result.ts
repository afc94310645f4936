import type { Diagnostic } from '../errors.ts';
import type { Alarm, Member, Quota } from '../etcd/types.ts';
import type { Sizes } from './decide/pace.ts';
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
  /** `recent`: a rescue has stopped a write loop, now or within GUARD_MIN_PAUSE. `awaited`: a defragmentation waits for one. */
  loop?: 'recent' | 'awaited' | undefined;
  /** Bytes per millisecond, if an assessment has found a backup. */
  backupSpeed?: number | undefined;
  warning?: WarningFigures | undefined;
  notice?: Notice;
}

/** The state of a cluster from which `guard` decides whether a run is needed. */
export interface ClusterProbe {
  /** All members. Those that respond have a status. */
  members: readonly Member[];
  quotas: Readonly<Record<string, Quota>>;
  alarms: readonly Alarm[];
  /** The value of the lock's key, if a run holds it. */
  lock: string | undefined;
  clusterId: string;
  /** The first endpoint that responds. */
  endpoint: string;
  /** Warnings about the settings and an unfinished restore, which a run finds by itself. */
  warnings: readonly Diagnostic[];
}

/** What the probe at the start of a check has shown. */
export interface ProbeFacts extends Sizes {
  clusterId: string;
  revision: number;
  /** That of the fullest member; 0 if there is none, or it is unknown. */
  quotaBytes: number;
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
