import type { Diagnostic } from '../../errors.ts';
import type { Alarm, ClusterStatus, Member, Quota } from '../../etcd/types.ts';
import type { Orders } from '../../run/plan/decision.ts';
import type { FullestMember } from '../../run/plan/quota.ts';
import type { Cause } from '../estimate/cause.ts';
import type { Sizes } from './pace.ts';

// What the guard's decision takes and returns.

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

/** What one check has observed so far. */
export interface Observed {
  probe: Pick<ClusterProbe, 'members' | 'alarms' | 'lock'>;
  facts: ProbeFacts;
  /** `performance.now()` after the last observation, and the wall clock. */
  now: number;
  date: Date;
  /** The usual pause between probes. */
  everyMs: number;
  /** Set if an observation was ended, because the next probe is due. */
  isLate?: true;
  /** Whether writes that are about to fill etcd go on, and are history that a run would remove. */
  isLoopConfirmed?: boolean;
  /** By the probe, and later by the assessment. */
  fullest: FullestMember | undefined;
  assessment?: Assessment;
  /** Whether updates would fill etcd within five minutes. */
  isLooping?: boolean;
  /** A better estimate than that of the assessment, from the keys. */
  sample?: Estimate;
  cause?: Cause;
}

export type Observation = 'isLoopConfirmed' | 'assessment' | 'isLooping' | 'sample' | 'cause';

/** An observation returns what it has seen, and the observations that build on it. */
export type Observers = { [What in Observation]?: () => Promise<Partial<Observed> & { next?: Observers }> };

/** What a run's client and the store show of a cluster that is above GUARD_QUOTA_USAGE. */
export interface Assessment {
  cluster: ClusterStatus;
  fullest: FullestMember;
  /** From the free pages and the last backup. */
  estimate: Estimate;
  problems: readonly Diagnostic[];
  /** What a run would do, if a setting turns the defragmentation off. */
  disabledDefrag?: string | undefined;
  /** The settings that keep a run from freeing space. */
  settingAdvice: string[];
  /** When the last rescue that counts for GUARD_MIN_PAUSE made its backup. */
  lastRescue?: Date | undefined;
  /** When the last rescue of any node began, if it has stopped a write loop. */
  lastLoop?: Date | undefined;
  /** Whether no client has written since the last rescue. */
  isUnchanged: boolean;
  /** Bytes per millisecond, if there is a backup. */
  backupSpeed?: number | undefined;
}

/** What a run would free at one member. */
export interface Estimate {
  bytes: number;
  /** All history in use, including what a run would keep. */
  historyBytes?: number;
  /** The free pages in `bytes` that a defragmentation would not return. */
  refilledBytes?: number;
  /** What a defragmentation would return in addition to `bytes`, by packing the pages more tightly. */
  packingGain?: number;
  /** False if only a run can show how much is history: there is no backup, and no kube-apiserver compacts. */
  includesHistory: boolean;
  /** Whether `bytes` is only a minimum, and the rest of the file might be enough for a run. */
  mayBeMore?: boolean;
  /** The basis of the estimate, for a message. */
  basis: string;
}

/** What a run would free with its defragmentation, what by its compaction alone, and all history in use. In bytes. */
type Gain = { total: number; compactable: number; history: number; text: string };

/** `postponement` is the name of the one that has chosen the action. */
export type Action = { postponement?: string } & (
  | { name: 'observe'; what: Observation }
  /** `compact` is a run without a defragmentation. `gain` is missing if it is unknown. */
  | (Explained & { name: 'run' | 'compact'; orders: Orders; gain?: Gain })
  /** `lacksGain`: a run would free less than DEFRAG_MIN_RECLAIM. `fallbackStep` replaces the advice to delete objects. */
  | (Explained & { name: 'warn'; lacksGain?: boolean; nextStep?: string | undefined; fallbackStep?: string })
  | (Explained & { name: 'wait'; message?: string; isPosted?: boolean })
  /** Leaves the cluster alone. */
  | { name: 'leave'; finding?: { message: string; reason: string } }
);

/** `recent`: a rescue has stopped a write loop, now or within GUARD_MIN_PAUSE. `awaited`: a defragmentation waits for one. */
export type Loop = 'recent' | 'awaited';

interface Explained {
  reason: string;
  loop?: Loop;
  /** The usage from which a growing file can change the decision. */
  reassessUsage?: number;
}
