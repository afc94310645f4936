import { explainLoss, type Invocation, listNextSteps } from '../backup/loss/advice.ts';
import type { Usage } from '../bolt/usage/usage.ts';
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
import { type ClusterStatus, getVoters, type Member } from '../etcd/types.ts';
import { summarizeComparison } from './plan/health.ts';
import { estimatePauseSeconds } from './plan/pause.ts';
import { mapSteps, REPORTED_STEPS, type StepName } from './plan/steps.ts';
import type { RunState, StepReport } from './state.ts';

// Computes the fields of a run's report, except its summary.

export type RunOutcome = 'ok' | 'nothing-needed' | 'partial' | 'failed' | 'busy' | 'aborted' | 'dry-run';

export type RunFacts = ReturnType<typeof collectFacts>;

/** `latest` is ambiguous if a step has found another cluster's backups. The loss check reads too few to see them all. */
export function getInvocation({ invocation, backup, warnings }: RunState): Invocation {
  const isShared = warnings.some(
    ({ code }) => code === 'cluster-ambiguous' || code === 'store-file-unexpected',
  );
  return { ...invocation, ...(isShared && backup && { newest: backup.name }) };
}

export function collectFacts(state: RunState, finishedAt: Date) {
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
    firstBackup: state.firstBackup,
    backupOfOtherRun: state.backupOfOtherRun,
    /** Newest first. Like a failed `copy`, they change neither outcome nor exit code. */
    suspectedLosses: state.suspectedLosses?.map((loss) => ({
      ...loss,
      nextSteps: listNextSteps(loss, getInvocation(state)),
    })),
    compaction: state.compaction && { ...state.compaction, to: state.compaction.to ?? state.compactedTo },
    deleted: state.deleted,
    members,
    leaderTransfer: state.leaderTransfer,
    reclaimedBytes: members.reduce((sum, member) => sum + getReclaimedBytes(member, state), 0),
    backups: state.backups,
    limitedBySpace: state.limitedBySpace,
    copy: state.copy,
    usage: state.usage && truncateReportedUsage(state.usage),
    objects: state.objects,
    forecast: state.forecast,
    clientCertificateExpiresAt: state.clientCertificateExpiresAt?.toISOString(),
  };
}

export const isStopped = (step: StepReport | undefined): boolean =>
  step?.status === 'refused' || step?.status === 'failed';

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

/** Less growth than this part of a file, or than these bytes, comes from the writes that waited for its defragmentation. */
const NOTICEABLE_GROWTH = { share: 0.01, bytes: 256 * 1024 };

/** The files that are noticeably larger than right before their defragmentation, the largest first. */
export function listGrownFiles({ clusterStatus, members }: RunState) {
  return (clusterStatus?.members ?? [])
    .flatMap(({ id, name }) => {
      const { defragmented, dbSizeBefore: from = Infinity, dbSizeAfter: to = 0 } = members.get(id) ?? {};
      const isGrown = to - from >= Math.max(NOTICEABLE_GROWTH.share * from, NOTICEABLE_GROWTH.bytes);
      return defragmented && isGrown ? [{ id, name, from, to }] : [];
    })
    .toSorted((a, b) => b.to - a.to);
}

function getReclaimedBytes({ id, before, after }: MemberReport, state: RunState): number {
  const size = after?.dbSize ?? state.members.get(id)?.dbSizeAfter;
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
