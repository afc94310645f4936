import type { Config } from '../config/config.ts';
import { EXIT, toDiagnostic, toExitCode } from '../errors.ts';
import { isAtNoSpace, wasAtNoSpace } from '../etcd/alarms.ts';
import { listMemberAlarms } from '../etcd/client/status.ts';
import { decideDisarm, findFullestMember, TARGET_USAGE } from './plan/quota.ts';
import { STEP_NAMES, type StepName } from './plan/steps.ts';
import type { MemberOutcome, RunState, StepReport } from './state.ts';

// If NOSPACE begins during a run, the run repeats its steps once. The first pass could not compact beyond its backup, so a second
// one may end the outage, and Kubernetes cannot start another pod for it.

/** Whether NOSPACE began during the run, and is still on or may come back soon. Call this after the final sizes were recorded. */
export function needsRepeat(state: RunState, config: Config): boolean {
  const { clusterStatus: cluster, membersAfter = [], problems, ended, steps } = state;
  if (config.isBackupOnly || cluster === undefined || wasAtNoSpace({ cluster })) return false;
  if (ended !== undefined && (toExitCode(ended) === EXIT.bug || toDiagnostic(ended).code === 'lock-held'))
    return false;
  if (steps.disarm?.status === 'done')
    return (findFullestMember({ ...cluster, members: membersAfter }, config)?.usage ?? 0) >= TARGET_USAGE;
  return decideDisarm({ ...cluster, alarms: listMemberAlarms(membersAfter) }, config, problems).do;
}

/** The state from which the second pass starts: without the results that its steps decide by, or that it outdates. */
export const toSecondPass = ({ warnings, ...first }: RunState): RunState => ({
  ...first,
  isRepeated: true,
  ended: undefined,
  steps: {},
  members: new Map(),
  warnings: warnings.filter(({ code }) => code !== 'quota-nearly-full'),
  measuringLeftMs: undefined,
  deletedFirst: undefined,
});

/** Combines both passes. The second one counts, but what the first one has done stays in the report. */
export function mergePasses(first: RunState, second: RunState): RunState {
  const steps: Partial<Record<StepName, StepReport>> = {};
  for (const name of STEP_NAMES) {
    const step = mergeStep(first.steps[name], second.steps[name]);
    if (step !== undefined) steps[name] = step;
  }
  if (second.steps.disarm?.status !== 'done' && steps.disarm?.status === 'done' && !isWritable(first, second))
    delete steps.disarm;

  const members = new Map(first.members);
  for (const [id, outcome] of second.members)
    if (!members.get(id)?.defragmented || hasPaused(outcome)) members.set(id, outcome);

  const { compaction } = second;
  return {
    ...second,
    steps,
    members,
    warnings: [...new Map(second.warnings.map((warning) => [warning.message, warning])).values()],
    ...(first.backup && first.backup !== second.backup && { firstBackup: first.backup }),
    ...(compaction && { compaction: { ...compaction, from: first.compaction?.from } }),
  };
}

function mergeStep(first: StepReport | undefined, second: StepReport | undefined): StepReport | undefined {
  if (first === undefined || second === undefined) return second ?? first;
  const result = first.status === 'done' && second.status === 'skipped' ? first : second;
  return { ...result, durationMs: first.durationMs + second.durationMs };
}

/** Whether the members were read again after the second pass, and report no NOSPACE. */
const isWritable = (first: RunState, { membersAfter = [] }: RunState): boolean =>
  membersAfter !== first.membersAfter &&
  membersAfter.some(({ status }) => status !== undefined) &&
  !isAtNoSpace({ alarms: listMemberAlarms(membersAfter) });

const hasPaused = ({ code, unavailableSeconds }: MemberOutcome): boolean =>
  unavailableSeconds !== undefined || code === 'interrupted';
