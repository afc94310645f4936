import { formatDiffCommand, summarizeLoss } from '../backup/loss/advice.ts';
import { EXIT } from '../errors.ts';
import {
  blankParentheses,
  escapeControls,
  formatBytes,
  formatMebibytes,
  formatPercent,
  pluralize,
  shortenText,
} from '../util/format.ts';
import { getInvocation, isStopped, listGrownFiles, type RunFacts } from './facts.ts';
import { STEP_NAMES, type StepName } from './plan/steps.ts';
import type { RunState } from './state.ts';

// Describes a run in English.

/** With these limits a summary takes at most 3,000 of the 4,096 bytes of a termination message. */
const MAX_REASON = 320;
const MAX_DETAIL = 160;
const MAX_NAME = 32;

/**
 * One sentence with the outcome of a run, its reason, and the number of warnings.
 * @param report must be redacted already: a secret that is cut short may no longer be recognized
 */
export function summarizeRun(report: RunFacts, state: RunState): string {
  const { dryRun, backupOfOtherRun, plannedSteps = [], conditionalSteps = [] } = state;
  const { outcome, copy, warnings, suspectedLosses: losses = [] } = report;
  const unfinished = describeUnfinished(report, state);
  const cause = findCause(report, dryRun, unfinished);
  const reason = cause === undefined ? undefined : toClause(cause, MAX_REASON);
  const but = reason === undefined ? '' : `, but ${reason}`;
  const done = describeWork(report, unfinished);
  const copyFailure = copy?.status === 'failed' ? copy.reason : undefined;
  const after = report.backup ? ' after a verified backup' : '';
  const soFar = joinWords(Object.values(unfinished));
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
    aborted: `Aborted${after}: ${reason}${soFar && `; it had ${soFar}`}`,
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
  // The first warnings are those about the losses. The one about a failed copy has a clause too, and a disarmed NOSPACE is over.
  const staysAtNoSpace =
    report.warningCodes.includes('etcd-nospace') && report.steps.disarm.status !== 'done';
  const named =
    (staysAtNoSpace ? undefined : warnings[report.warningCodes.indexOf('quota-nearly-full')]) ??
    warnings.find(
      (_, index) =>
        index >= losses.length &&
        !(report.steps.disarm.status === 'done' && report.warningCodes[index] === 'etcd-nospace') &&
        !(copyFailure !== undefined && report.warningCodes[index] === 'copy-failed'),
    );
  // The log can have warnings that the report lacks, so the summary never says that there were none.
  const count = warnings.length === 0 ? '' : `; ${pluralize(warnings.length, 'warning')}`;
  const example =
    named === undefined ? '' : `${warnings.length > 1 ? ', including' : ''}: ${toClause(named, MAX_DETAIL)}`;
  const repeat = state.isRepeated ? '; NOSPACE began during the run, so it started its steps again' : '';
  return `${result}${copyClause}${repeat}${describeGrownFiles(state)}${lossClause}${count}${example}`.replace(
    /\.?$/,
    '.',
  );
}

/** A clause for the files that are larger after their defragmentation; empty if there are none. */
function describeGrownFiles(state: RunState): string {
  const [largest, ...others] = listGrownFiles(state);
  if (largest === undefined) return '';
  const { id, name, from, to } = largest;
  const quota = state.quotas.get(id);
  const usage = quota === undefined ? '' : ` (${formatPercent(to / quota)} of the quota)`;
  const files = others.length === 0 ? 'a file grew:' : `${others.length + 1} files grew, including`;
  return `; ${files} that of ${toClause(name, MAX_NAME)} from ${formatMebibytes(from)} to ${formatMebibytes(to)}${usage}`;
}

const VERBS: Partial<Record<StepName, readonly [present: string, past: string]>> = {
  backup: ['back up', 'backed up'],
  compact: ['compact', 'compacted'],
  defragment: ['defragment', 'defragmented'],
  disarm: ['disarm NOSPACE', 'disarmed NOSPACE'],
};

type Unfinished = Record<string, string>;

/** What each failed or refused step had already changed, by the step's name. */
function describeUnfinished({ steps, members }: RunFacts, { compactedTo }: RunState): Unfinished {
  const count = members.filter(({ defragmented }) => defragmented).length;
  return {
    ...(isStopped(steps.compact) &&
      compactedTo !== undefined && { compact: `compacted to revision ${compactedTo}` }),
    ...(isStopped(steps.defragment) &&
      count > 0 && { defragment: `defragmented ${count} of ${pluralize(members.length, 'member')}` }),
  };
}

/** The steps, with the progress of a stopped one in its reason. The summary is built without it, because it lists that work itself. */
export function addProgress(report: RunFacts, state: RunState): RunFacts['steps'] {
  const unfinished = describeUnfinished(report, state);
  const steps = { ...report.steps };
  for (const name of STEP_NAMES)
    if (name in unfinished)
      steps[name] = { ...steps[name], reason: `${unfinished[name]}, but ${steps[name].reason}` };
  return steps;
}

function describeWork(report: RunFacts, unfinished: Unfinished): string {
  const { outcome, steps, backup, copy, deleted = [], reclaimedBytes } = report;
  const objects = deleted.reduce((total, { count }) => total + count, 0);
  const files = report.members.filter(({ defragmented }) => defragmented).length;
  const sum = files > 1 ? ` (the sum of ${files} members)` : '';
  const work = joinWords([
    ...STEP_NAMES.flatMap(
      (step) => (steps[step].status === 'done' ? VERBS[step]?.[1] : unfinished[step]) ?? [],
    ),
    ...(objects > 0 ? [`deleted ${pluralize(objects, 'expendable object')}`] : []),
    ...(reclaimedBytes > 0 ? [`reclaimed ${formatBytes(reclaimedBytes)}${sum}`] : []),
    ...(copy?.status === 'done' ? ['copied the backup'] : []),
  ]);
  if (backup === undefined) return work === '' ? 'took no backup' : `${work} without a backup`;
  return outcome === 'nothing-needed' ? `${work}, with no other work to do` : work;
}

/** Why the run did not do all its work, in full; undefined if it did. */
export function findCause(
  report: RunFacts,
  isDryRun = false,
  unfinished: Unfinished = {},
): string | undefined {
  const { exitCode, outcome, error, configuration = [], problems } = report;
  const stopped = Object.entries(report.steps).filter(([, step]) => isStopped(step));
  const refused = isDryRun ? 'would be refused' : 'was refused';
  const steps = stopped.map(
    ([name, { status, reason }]) =>
      `${name} ${status === 'failed' ? status : name in unfinished ? 'did not finish' : refused}: ${reason}`,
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
