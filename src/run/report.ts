import { OTHER, OTHER_KEYS, type Usage } from '../bolt/usage/usage.ts';
import type { Code } from '../codes.ts';
import type { ConfigProblem } from '../config/environment.ts';
import {
  EXIT,
  formatError,
  Interrupted,
  listCodes,
  listMessages,
  toDiagnostic,
  toExitCode,
  toWarningFields,
  withCode,
} from '../errors.ts';
import type { ObjectCounts } from '../etcd/client/keys.ts';
import { type ClusterStatus, type Member, getVoters } from '../etcd/types.ts';
import type { Forecast } from '../backup/forecast.ts';
import { explainLoss } from '../backup/loss.ts';
import type { Redactor } from '../util/redact.ts';
import { mapSteps, REPORTED_STEPS, type StepName } from './plan/steps.ts';
import type {
  CopyReport,
  ObjectsReport,
  Outcome,
  RunState,
  StepReport,
  BackupReport,
  CompactionReport,
  DeletedObjects,
  LeaderTransfer,
} from './state.ts';
import { isStopped, summarizeRun } from './summary.ts';

export type { Outcome };

/** The last log line of a run. JSON leaves out what is undefined. */
export interface Report {
  /** One sentence for people: the outcome, its reason, and the number of warnings. */
  summary: string;
  outcome: Outcome;
  exitCode: number;
  version: string;
  cluster?: string | undefined;
  clusterId?: string | undefined;
  startedAt: string;
  durationMs: number;
  /** What ended the run early. */
  error?: string | undefined;
  /** Why the exit code is not 0: the code of the error, of the first problem, or of the first step that was not done. */
  errorCode?: Code | undefined;
  problems: readonly string[];
  /** The code of each problem, in the same order. */
  problemCodes: readonly Code[];
  warnings: string[];
  /** The code of each warning, in the same order. */
  warningCodes: readonly Code[];
  configuration?: readonly ConfigProblem[] | undefined;
  steps: Record<StepName, StepReport>;
  backup?: BackupReport | undefined;
  backupOfOtherRun?: RunState['backupOfOtherRun'] | undefined;
  /** The backups that are held because of a suspected loss of data, newest first. They change neither outcome nor exit code. */
  suspectedLosses?: RunState['suspectedLosses'] | undefined;
  compaction?: CompactionReport | undefined;
  /** What GUARD_EXPENDABLE allowed to delete. */
  deleted?: readonly DeletedObjects[] | undefined;
  members: readonly MemberReport[];
  /** The leader transfer; undefined if this run made none. */
  leaderTransfer?: LeaderTransfer | undefined;
  reclaimedBytes: number;
  /** The number of this cluster's backups in the store after pruning. */
  backups?: number | undefined;
  /** The copy in the second store; it changes neither outcome nor exit code. */
  copy?: CopyReport | undefined;
  /** What fills the database, if that was counted; with only a few of the largest keys. */
  usage?: Usage | undefined;
  objects?: ObjectsReport | undefined;
  forecast?: Forecast | undefined;
  /** When the certificate in ETCDCTL_CERT expires. */
  clientCertificateExpiresAt?: string | undefined;
}

export function buildReport(
  state: RunState,
  finishedAt: Date,
  redact: Redactor['data'] = (it) => it,
): Report {
  const facts = redact(collectFacts(state, finishedAt));
  return { summary: summarizeRun(facts, state), ...facts };
}

function collectFacts(state: RunState, finishedAt: Date): Omit<Report, 'summary'> {
  const exitCode = computeExitCode(state);
  const members = (state.clusterStatus?.members ?? []).map((member) => buildMemberReport(member, state));
  const warnings = [
    ...(state.suspectedLosses ?? []).map((loss) =>
      withCode('data-loss-suspected', explainLoss(loss, state.dryRun)),
    ),
    ...state.warnings,
    ...members.flatMap(({ warning }) => (warning === undefined ? [] : withCode('member-slow', warning))),
  ];
  return {
    outcome: getOutcome(state, exitCode),
    exitCode,
    version: state.version,
    cluster: state.cluster?.name,
    clusterId: state.cluster?.id,
    startedAt: state.startedAt.toISOString(),
    durationMs: finishedAt.getTime() - state.startedAt.getTime(),
    error: state.ended === undefined ? undefined : formatError(state.ended),
    errorCode: exitCode === EXIT.ok ? undefined : findErrorCode(state),
    problems: listMessages(state.problems),
    problemCodes: listCodes(state.problems),
    ...toWarningFields(warnings),
    configuration: state.configuration,
    steps: buildStepReports(state),
    backup: state.backup,
    backupOfOtherRun: state.backupOfOtherRun,
    suspectedLosses: state.suspectedLosses,
    compaction: state.compaction,
    deleted: state.deleted,
    members,
    leaderTransfer: state.leaderTransfer,
    reclaimedBytes: members.reduce((sum, member) => sum + getReclaimedBytes(member), 0),
    backups: state.backups,
    copy: state.copy,
    usage: state.usage && truncateReportedUsage(state.usage),
    objects: state.objects,
    forecast: state.forecast,
    clientCertificateExpiresAt: state.clientCertificateExpiresAt?.toISOString(),
  };
}

function computeExitCode({ ended, problems, steps, dryRun }: RunState): number {
  if (ended !== undefined) return toExitCode(ended);
  if (dryRun) return EXIT.ok;
  // An operator has to look at the cluster, even if the configuration asks for nothing but a backup.
  if (problems.length > 0) return EXIT.partial;
  return Object.values(steps).some(isStopped) ? EXIT.partial : EXIT.ok;
}

function findErrorCode({ ended, problems, steps }: RunState): Code | undefined {
  if (ended !== undefined) return toDiagnostic(ended).code;
  return (problems[0] ?? Object.values(steps).find(isStopped))?.code;
}

function getOutcome({ dryRun, isBackupOnly, backup, steps, ended }: RunState, exitCode: number): Outcome {
  if (ended instanceof Interrupted) return 'aborted';
  switch (exitCode) {
    case EXIT.ok: {
      if (dryRun) return 'dry-run';
      const changed = REPORTED_STEPS.some(
        ({ name, changesCluster }) => changesCluster && steps[name]?.status === 'done',
      );
      return changed || (isBackupOnly && backup) ? 'ok' : 'nothing-needed';
    }
    case EXIT.partial:
      return 'partial';
    case EXIT.locked:
      return 'busy';
    default:
      return 'failed';
  }
}

/** The report of every step, also of those that were not reached. */
function buildStepReports({ steps, ended }: RunState): Record<StepName, StepReport> {
  // The last one ended the run: after a refused or failed `prune` the run continues.
  const failed = REPORTED_STEPS.findLast(({ name }) => isStopped(steps[name]));
  const why =
    ended === undefined
      ? 'not reached'
      : `not reached: the run ended ${failed ? `at ${failed.name}` : 'before it'}`;
  return mapSteps(
    (name) => steps[name] ?? { status: 'skipped', code: 'step-not-reached', reason: why, durationMs: 0 },
  );
}

/** How many keys of each list are in the report. The manifest has all of them. */
const NAMED_KEYS = 10;

const truncateReportedUsage = (usage: Usage): Usage => ({
  ...usage,
  largest: usage.largest.slice(0, NAMED_KEYS),
  mostRevised: usage.mostRevised.slice(0, NAMED_KEYS),
});

function getReclaimedBytes({ before, after }: MemberReport): number {
  return Math.max(0, (before?.dbSize ?? 0) - (after?.dbSize ?? before?.dbSize ?? 0));
}

/** A member's database sizes in bytes. */
export interface Sizes {
  dbSize: number;
  dbSizeInUse: number;
}

export interface MemberReport {
  name: string;
  id: string;
  version?: string | undefined;
  role: 'leader' | 'follower' | 'learner' | 'unknown';
  before?: Sizes | undefined;
  after?: Sizes | undefined;
  defragmented: boolean;
  /** Why it was not defragmented, or not without a problem. */
  code?: Code | undefined;
  reason: string;
  unavailableSeconds?: number | undefined;
  /** The quota; undefined if the member has none, or reports none. */
  quotaBytes?: number | undefined;
  warning?: string | undefined;
}

function buildMemberReport(member: Member, state: RunState): MemberReport {
  const { id, name, status } = member;
  const outcome = state.members.get(id);
  const after = state.membersAfter?.find((other) => other.id === id)?.status;
  return {
    name,
    id,
    version: status?.version,
    role: getRole(member, state.clusterStatus),
    before: status && pickSizes(status),
    after: after && pickSizes(after),
    defragmented: outcome?.defragmented ?? false,
    code: outcome ? outcome.code : (member.problem?.code ?? 'step-not-reached'),
    reason: outcome?.reason ?? member.problem?.message ?? 'not reached',
    quotaBytes: state.quotas.get(id),
    unavailableSeconds: outcome?.unavailableSeconds,
    warning: findLivenessWarning(name, outcome?.unavailableSeconds),
  };
}

const pickSizes = ({ dbSize, dbSizeInUse }: Sizes): Sizes => ({ dbSize, dbSizeInUse });

/** kubelet kills a kubeadm etcd that does not respond for about two minutes (15 s x 8). */
const LIVENESS_WARNING_SECONDS = 60;

const findLivenessWarning = (name: string, seconds = 0): string | undefined =>
  seconds > LIVENESS_WARNING_SECONDS
    ? `${name} did not respond for ${seconds} s: kubelet restarts the etcd of a kubeadm cluster after about two minutes`
    : undefined;

export function getRole(member: Member, cluster: ClusterStatus | undefined): MemberReport['role'] {
  if (member.learner) return 'learner';
  if (member.id === cluster?.leaderId) return 'leader';
  return member.status && cluster && getVoters(cluster).includes(member) ? 'follower' : 'unknown';
}

/** Counts the objects in a backup. A resource that has only history left has none. */
export function countBackupObjects({ resources }: Pick<Usage, 'resources'>): ObjectCounts {
  const objects = resources.filter(({ resource, keys }) => resource !== OTHER_KEYS && keys > 0);
  const named = objects.filter(({ resource }) => resource !== OTHER);
  return {
    byResource: new Map(named.map(({ resource, keys }) => [resource, keys])),
    total: objects.reduce((sum, { keys }) => sum + keys, 0),
  };
}

/** What to do about Events that fill a database. */
export const EVENTS_ADVICE =
  'lower --event-ttl of kube-apiserver (default 1h), or keep them in another etcd with --etcd-servers-overrides';

/** How many resources the report and the metrics name. */
const NAMED_RESOURCES = 50;

/** What the report says about objects. */
export function buildObjectsReport({ byResource, total }: ObjectCounts): ObjectsReport {
  const largest = [...byResource].toSorted(([, a], [, b]) => b - a).slice(0, NAMED_RESOURCES);
  const events = byResource.get('events') ?? 0;
  return {
    total,
    byResource: Object.fromEntries(largest),
    resources: largest.map(([resource, count]) => ({ resource, count })),
    ...(events > total / 2 && {
      note: `${Math.floor((events / total) * 100)} % of all objects are Events: ${EVENTS_ADVICE}`,
    }),
  };
}
