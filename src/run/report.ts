import {
  explainLoss,
  formatDiffCommand,
  type Invocation,
  listNextSteps,
  summarizeLoss,
} from '../backup/loss/advice.ts';
import { OTHER, OTHER_KEYS, type Usage } from '../bolt/usage/usage.ts';
import type { Code } from '../codes.ts';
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
import type { ObjectCounts } from '../etcd/client/objects.ts';
import { type ClusterStatus, getVoters, type Member } from '../etcd/types.ts';
import { blankParentheses, escapeControls, formatBytes, pluralize, shortenText } from '../util/format.ts';
import type { Redactor } from '../util/redact.ts';
import { summarizeComparison } from './plan/health.ts';
import { estimatePauseSeconds } from './plan/pause.ts';
import { mapSteps, REPORTED_STEPS, STEP_NAMES, type StepName } from './plan/steps.ts';
import type { RunState, StepReport } from './state.ts';

export type RunOutcome = 'ok' | 'nothing-needed' | 'partial' | 'failed' | 'busy' | 'aborted' | 'dry-run';

/** The last log line of a run. JSON leaves out what is undefined. `RunState` explains the fields that come from it. */
export interface Report extends Facts {
  /** One sentence for people: the outcome, its reason, and the number of warnings. */
  summary: string;
}

type Facts = ReturnType<typeof collectFacts>;

export function buildReport(
  state: RunState,
  finishedAt: Date,
  redact: Redactor['data'] = (it) => it,
): Report {
  const facts = redact(collectFacts(state, finishedAt));
  return { summary: summarizeRun(facts, state), ...facts };
}

/** `latest` is ambiguous if a step has found another cluster's backups. The loss check reads too few to see them all. */
function getInvocation({ invocation, backup, warnings }: RunState): Invocation {
  const isShared = warnings.some(
    ({ code }) => code === 'cluster-ambiguous' || code === 'store-file-unexpected',
  );
  return { ...invocation, ...(isShared && backup && { newest: backup.name }) };
}

function collectFacts(state: RunState, finishedAt: Date) {
  const exitCode = computeExitCode(state);
  const members = (state.clusterStatus?.members ?? []).map((member) => buildMemberReport(member, state));
  const warnings = [
    ...(state.suspectedLosses ?? []).map((loss) =>
      withCode('data-loss-suspected', explainLoss(loss, getInvocation(state), state.dryRun)),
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
    /** What ended the run early. */
    error: state.ended === undefined ? undefined : formatError(state.ended),
    /** Why the exit code is not 0: the code of the error, of the first problem, or of the first step that was not done. */
    errorCode: exitCode === EXIT.ok ? undefined : findErrorCode(state),
    problems: listMessages(state.problems),
    /** The code of each problem, in the same order. */
    problemCodes: listCodes(state.problems),
    ...toWarningFields(warnings),
    configuration: state.configuration,
    steps: buildStepReports(state),
    /** How the members' data was compared. */
    compared: state.clusterStatus && summarizeComparison(state.clusterStatus),
    backup: state.backup,
    backupOfOtherRun: state.backupOfOtherRun,
    /** Newest first. Like a failed `copy`, they change neither outcome nor exit code. */
    suspectedLosses: state.suspectedLosses?.map((loss) => ({
      ...loss,
      nextSteps: listNextSteps(loss, getInvocation(state)),
    })),
    compaction: state.compaction,
    deleted: state.deleted,
    members,
    leaderTransfer: state.leaderTransfer,
    reclaimedBytes: members.reduce((sum, member) => sum + getReclaimedBytes(member, state), 0),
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

function getOutcome({ dryRun, isBackupOnly, backup, steps, ended }: RunState, exitCode: number): RunOutcome {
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

function getReclaimedBytes({ id, before, after }: MemberReport, { members }: RunState): number {
  const size = members.get(id)?.dbSizeAfter ?? after?.dbSize;
  return before === undefined || size === undefined ? 0 : Math.max(0, before.dbSize - size);
}

/** A member's database sizes in bytes. */
export interface Sizes {
  dbSize: number;
  dbSizeInUse: number;
}

export type MemberReport = ReturnType<typeof buildMemberReport>;

function buildMemberReport(member: Member, state: RunState) {
  const { id, name, status } = member;
  const outcome = state.members.get(id);
  const after = state.membersAfter?.find((other) => other.id === id)?.status;
  return {
    name,
    id,
    version: status?.version,
    role: getRole(member, state.clusterStatus),
    /** For a defragmented member, `dbSize` is from directly before its defragmentation. */
    before: status && pickSizes({ ...status, dbSize: outcome?.dbSizeBefore ?? status.dbSize }),
    after: after && pickSizes(after),
    defragmented: outcome?.defragmented ?? false,
    /** Why it was not defragmented, or not without a problem. */
    code: outcome ? outcome.code : (member.problem?.code ?? 'step-not-reached'),
    reason: outcome?.reason ?? member.problem?.message ?? 'not reached',
    /** Undefined if the member has no quota, or reports none. */
    quotaBytes: state.quotas.get(id),
    expectedPauseSeconds:
      outcome?.expectedPauseSeconds ?? estimatePauseSeconds(member, state.clusterStatus ?? {}),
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

export function getRole(member: Member, cluster: ClusterStatus | undefined) {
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

/** With these limits a summary takes at most 2,800 of the 4,096 bytes of a termination message. */
const MAX_REASON = 320;
const MAX_DETAIL = 160;

/**
 * One sentence with the outcome of a run, its reason, and the number of warnings.
 * @param report must be redacted already: a secret that is cut short may no longer be recognized
 */
function summarizeRun(report: Facts, state: RunState): string {
  const { dryRun, backupOfOtherRun, plannedSteps = [], conditionalSteps = [] } = state;
  const { outcome, copy, warnings, suspectedLosses: losses = [] } = report;
  const cause = findCause(report, dryRun);
  const reason = cause === undefined ? undefined : toClause(cause, MAX_REASON);
  const but = reason === undefined ? '' : `, but ${reason}`;
  const done = describeWork(report);
  const copyFailure = copy?.status === 'failed' ? copy.reason : undefined;
  const after = report.backup ? ' after a verified backup' : '';
  const would = plannedSteps.flatMap((step) => {
    const verb = step === 'prune' ? 'delete old backups' : VERBS[step]?.[0];
    return verb === undefined ? [] : `${conditionalSteps.includes(step) ? 'possibly ' : ''}${verb}`;
  });
  const result = {
    ok: `Succeeded: ${done}`,
    'nothing-needed': backupOfOtherRun ? `Skipped: ${report.steps.lock.reason}` : `Succeeded: ${done}`,
    'dry-run': `Dry run: nothing was changed; a run would ${joinWords(would) || 'do nothing'}${but}`,
    partial: `Partly done: ${done}${but}`,
    busy: `Skipped: ${reason}`,
    aborted: `Aborted${after}: ${reason}`,
    failed: `${dryRun ? 'Dry run failed' : 'Failed'}${after}: ${reason}`,
  }[outcome];
  const copyClause =
    copyFailure === undefined
      ? ''
      : `, ${reason === undefined ? 'but' : 'and'} the copy failed: ${toClause(copyFailure, MAX_DETAIL)}`;
  const [loss, ...older] = losses;
  const diff =
    loss && !(dryRun && loss.reason) && !loss.isRestored
      ? ` (see ${formatDiffCommand(loss, getInvocation(state))})`
      : '';
  const earlier = older.length === 0 ? '' : `, and after ${pluralize(older.length, 'older held backup')}`;
  const lossClause = loss ? `; ${summarizeLoss(loss, dryRun)}${diff}${earlier}` : '';
  // The first warnings are those about the losses. The one about a failed copy has a clause too.
  const named =
    warnings[report.warningCodes.indexOf('quota-nearly-full')] ??
    warnings.find(
      (_, index) =>
        index >= losses.length &&
        !(copyFailure !== undefined && report.warningCodes[index] === 'copy-failed'),
    );
  // The log can have warnings that the report lacks, so the summary never says that there were none.
  const count = warnings.length === 0 ? '' : `; ${pluralize(warnings.length, 'warning')}`;
  const example =
    named === undefined ? '' : `${warnings.length > 1 ? ', including' : ''}: ${toClause(named, MAX_DETAIL)}`;
  return `${result}${copyClause}${lossClause}${count}${example}`.replace(/\.?$/, '.');
}

const VERBS: Partial<Record<StepName, readonly [present: string, past: string]>> = {
  backup: ['back up', 'backed up'],
  compact: ['compact', 'compacted'],
  defragment: ['defragment', 'defragmented'],
  disarm: ['disarm NOSPACE', 'disarmed NOSPACE'],
};

function describeWork({ outcome, steps, backup, copy, deleted = [], reclaimedBytes }: Facts): string {
  const objects = deleted.reduce((sum, { count }) => sum + count, 0);
  const work = joinWords([
    ...STEP_NAMES.flatMap((step) => (steps[step].status === 'done' ? (VERBS[step]?.[1] ?? []) : [])),
    ...(objects > 0 ? [`deleted ${pluralize(objects, 'expendable object')}`] : []),
    ...(reclaimedBytes > 0 ? [`reclaimed ${formatBytes(reclaimedBytes)}`] : []),
    ...(copy?.status === 'done' ? ['copied the backup'] : []),
  ]);
  if (backup === undefined) return work === '' ? 'took no backup' : `${work} without a backup`;
  return outcome === 'nothing-needed' ? `${work}, with no other work to do` : work;
}

const isStopped = (step: StepReport | undefined): boolean =>
  step?.status === 'refused' || step?.status === 'failed';

/** Why the run did not do all its work, in full; undefined if it did. */
export function findCause(report: Facts, isDryRun = false): string | undefined {
  const { exitCode, outcome, error, configuration = [], problems } = report;
  const stopped = Object.entries(report.steps).filter(([, step]) => isStopped(step));
  const refused = isDryRun ? 'would be refused' : 'was refused';
  const steps = stopped.map(
    ([name, { status, reason }]) => `${name} ${status === 'failed' ? status : refused}: ${reason}`,
  );
  const [wrong, ...others] = configuration;
  if (wrong !== undefined) {
    const more = others.length === 0 ? '' : ` (${configuration.length} problems)`;
    return `the configuration is not valid${more}: ${wrong.variable} ${wrong.message}`;
  }
  if (error !== undefined) {
    if (exitCode === EXIT.bug) return `unexpected error: ${error}`;
    const [name, last] = stopped.at(-1) ?? [];
    if (last?.reason !== error) return error;
    if (outcome === 'aborted') return `${error} during the ${name} step`;
    return outcome === 'partial' ? steps.at(-1) : error;
  }
  return problems.length > 0 ? `the cluster is unhealthy: ${problems.join('; ')}` : steps[0];
}

/** Splits an error into its first sentence, and the rest, which by our convention is the next step. A server's text is in parentheses. */
export function splitAdvice(message: string): [problem: string, advice: string | undefined] {
  const end = blankParentheses(message).search(/\. [A-Z]/);
  return end < 0 ? [message, undefined] : [message.slice(0, end), message.slice(end + 2)];
}

function toClause(message: string, maxLength: number): string {
  const text = escapeControls(splitAdvice(message)[0].replaceAll('\n', ' ')).replace(/\.$/, '');
  return shortenText(text, maxLength);
}

const joinWords = (words: readonly string[]): string =>
  words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`;
