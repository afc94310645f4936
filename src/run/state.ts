import type { Forecast } from '../backup/forecast.ts';
import type { Invocation, LossHold } from '../backup/loss/advice.ts';
import type { Manifest } from '../backup/manifest.ts';
import type { Usage } from '../bolt/usage/usage.ts';
import type { Code } from '../codes.ts';
import type { ConfigProblem } from '../config/environment.ts';
import type { Diagnostic } from '../errors.ts';
import type { InspectedStatus } from '../etcd/alarms.ts';
import type { Member } from '../etcd/types.ts';
import type { ReportedWindow } from './plan/compact.ts';
import type { StepName, StepStatus } from './plan/steps.ts';

/** What a run has seen and done so far. Only `RunRecorder` writes it, and the report is built from it alone. */
export interface RunState extends StepResults {
  version: string;
  startedAt: Date;
  dryRun: boolean;
  /** True for the command `backup`. */
  isBackupOnly?: boolean;
  /** True if the steps were repeated, because NOSPACE began during the run. */
  isRepeated?: boolean;
  /** The backup of the first pass, if the second one has taken another. */
  firstBackup?: BackupReport;
  /** The steps that a dry run would do. */
  plannedSteps?: readonly StepName[];
  /** Those of `plannedSteps` that depend on a measurement, or on how much space the earlier ones free. */
  conditionalSteps?: readonly StepName[];
  clientCertificateExpiresAt?: Date | undefined;
  clusterStatus?: InspectedStatus;
  problems: readonly Diagnostic[];
  warnings: readonly Diagnostic[];
  steps: Readonly<Partial<Record<StepName, StepReport>>>;
  members: ReadonlyMap<string, MemberOutcome>;
  /** The known quotas in bytes, by member ID. */
  quotas: ReadonlyMap<string, number>;
  /** Undefined if no store was listed. */
  suspectedLosses?: readonly SuspectedLoss[];
  /** The problems of the environment, if they ended the run. */
  configuration?: readonly ConfigProblem[];
  /** The error that ended the run early. */
  ended?: unknown;
}

/** The results that steps record. */
export interface StepResults {
  cluster?: { name: string; id?: string };
  backup?: BackupReport;
  /** The backup of the lock's holder, for which the command `backup` took none. */
  backupOfOtherRun?: Pick<Manifest, 'name' | 'finishedAt'>;
  /** What fills the database, as in the backup's manifest. Undefined if it was not counted. */
  usage?: Usage | undefined;
  /** The number of this cluster's backups in the store after pruning. */
  backups?: number;
  objects?: ObjectsReport | undefined;
  forecast?: Forecast;
  /** The bytes of history that kube-apiserver's clients will write again after a run at NOSPACE. */
  returningHistoryBytes?: number;
  /** How to write the commands in the advice on a suspected loss. */
  invocation?: Invocation;
  compaction?: CompactionReport;
  /** The last revision for which etcd has confirmed a compaction by this run. */
  compactedTo?: number;
  /** The outdated backups that were deleted before the backup. Set if that might not have fitted into the store. */
  deletedFirst?: { count: number; hasScheduled: boolean } | undefined;
  /** Whether the backup has replaced one that the rules keep. */
  hasReplaced?: boolean;
  /** Set if a shared disk has no room for all backups. `wanted` is 0 if the rules keep all. `isNew` is true once a week. */
  limitedBySpace?: { backups: number; wanted: number; isNew: boolean };
  /** The objects that were deleted because live data filled the quota. */
  deleted?: readonly DeletedObjects[];
  /** The time that is left for further measurements of the size after a defragmentation; 0 after a failed one. */
  measuringLeftMs?: number | undefined;
  leaderTransfer?: LeaderTransfer;
  /** The members after the last change, if they could be read again. */
  membersAfter?: readonly Member[];
  /** Missing if there is no second store, or nothing to copy. */
  copy?: CopyReport;
}

export const createRunState = (version: string, startedAt: Date): RunState => ({
  version,
  startedAt,
  dryRun: false,
  problems: [],
  warnings: [],
  steps: {},
  quotas: new Map(),
  members: new Map(),
});

export interface StepReport {
  status: StepStatus;
  /** Why it was not done. */
  code?: Code | undefined;
  reason: string;
  durationMs: number;
}

export interface BackupReport {
  name: string;
  store: string;
  /** The node on whose disk the backup is, and its path there. */
  node?: string;
  hostPath?: string;
  /** The backup that the check for a loss of data compared it with. */
  comparedWith?: string | undefined;
  /** The member that served the snapshot. */
  member: Manifest['member'];
  revision: number;
  rawBytes: number;
  storedBytes: number;
  /** `rawBytes` over `streamSeconds`. */
  megabytesPerSecond: number;
  /** The time from the first byte until the file was durable, without the read-back. */
  streamSeconds: number;
  readBackSeconds: number;
}

/** A backup that is held until it is released, because data may have been lost after it. */
export interface SuspectedLoss extends LossHold {
  store: string;
  isCopy: boolean;
}

export interface ObjectsReport {
  total: number;
  /** The most frequent resources first; `total` also counts the others. The log replaces the dots in some names, see src/log.ts. */
  byResource: Readonly<Record<string, number>>;
  /** `byResource` as a list, in which the log changes no name. */
  resources: readonly { resource: string; count: number }[];
  note?: string;
}

export interface CompactionReport extends ReportedWindow {
  /** The compact revision before the step. */
  from?: number | undefined;
  /** The compact revision after the step. */
  to?: number | undefined;
  target?: number | undefined;
}

/** How many objects of a resource were deleted. */
export interface DeletedObjects {
  resource: string;
  count: number;
}

/** The result of the defragmentation for one member. */
export interface MemberOutcome {
  defragmented: boolean;
  code?: Code | undefined;
  reason: string;
  /** How long the member did not respond. */
  unavailableSeconds?: number | undefined;
  expectedPauseSeconds?: number | undefined;
  /** The size of its file directly before and after. The file also grows during a run. */
  dbSizeBefore?: number | undefined;
  dbSizeAfter?: number | undefined;
}

/** A leader transfer by this run. `from` and `to` are member names. */
export interface LeaderTransfer {
  from: string;
  to: string;
  reason: string;
  note: string;
}

export interface CopyReport {
  /** `done` if this run's backup is in the second store and was read back there. */
  status: 'done' | 'failed';
  /** Why this or an older backup was not copied. */
  code?: Code | undefined;
  /** What was copied, or why this run's backup was not. */
  reason: string;
  store: string;
  /** How many backups this run copied, including older ones that were missing. */
  copied: number;
  /** How many backups the second store still lacks. The next run copies them. */
  missing?: number | undefined;
  /** How many backups are only in the first store because they are not encrypted. They do not count as missing. */
  unencrypted?: number;
  /** The number of this cluster's backups in the second store. */
  backups?: number | undefined;
  durationMs: number;
}
