import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { type Code, explainCode } from '../codes.ts';
import { EXIT } from '../errors.ts';
import type { Notification } from '../sinks/notify.ts';
import { openRegular } from '../util/bounded.ts';
import { stringifyJson } from '../util/format.ts';
import type { MemberReport } from './facts.ts';
import { findNearlyFullAdvice } from './nearly-full.ts';
import { TARGET_USAGE } from './plan/quota.ts';
import { mapSteps } from './plan/steps.ts';
import type { Report } from './report.ts';
import { findCause, splitAdvice } from './summary.ts';

// The short forms of a report: for a chat, for a heartbeat monitor, and for kubelet.

const AT_NOSPACE = 'Start a run, which frees space and disarms NOSPACE.';
const FIND_CAUSE = 'See whether live data or history has filled etcd with etcd-upkeep usage.';

/** Whether the run has found an outage, even if it has ended it. */
export const hasMetNoSpace = ({ steps, warningCodes }: Report): boolean =>
  steps.disarm.status === 'done' || warningCodes.includes('etcd-nospace');

/** A file can stay below this size for months, and every run would post. The guard reports such a file, without repeats. */
const isCloseToQuota = ({ before, after = before, quotaBytes = Infinity }: MemberReport): boolean =>
  (after?.dbSize ?? 0) >= TARGET_USAGE * quotaBytes;

export function toNotification(report: Report, command: string): Notification {
  const { cluster, summary, exitCode, copy, suspectedLosses = [] } = report;
  // Runs repeat a loss until its backup is released. Hourly backups would do that too often.
  const index = suspectedLosses.findIndex(({ reason }) => reason !== undefined || command !== 'backup');
  const loss = report.warnings[index]; // the first warnings are those about the losses
  // The backup succeeds, but it may be the only job that sees the outage before the next run.
  const isFull = command === 'backup' && hasMetNoSpace(report);
  const isNearlyFull = report.warningCodes.includes('quota-nearly-full');
  // Only one run warns of this, and the summary may name another warning.
  const emptied = report.warnings.filter((_, at) => report.warningCodes[at] === 'backups-lost');
  const nextSteps = [
    findNextStep(report) ?? (isFull ? AT_NOSPACE : undefined),
    loss && splitAdvice(loss)[1],
    ...emptied.map((warning) => omitSummarized(warning, summary)),
    findNearlyFullAdvice(report),
    report.limitedBySpace && splitAdvice(report.warnings[report.warningCodes.indexOf('store-full')] ?? '')[1],
  ].filter((step) => step !== undefined);
  if (nextSteps.length === 0 && hasMetNoSpace(report))
    nextSteps.push(report.steps.disarm.status === 'done' ? FIND_CAUSE : report.steps.disarm.reason);
  return {
    command,
    cluster,
    summary,
    nextStep: joinSentences(nextSteps) || undefined,
    codes: [
      ...(report.errorCode ? [report.errorCode] : []),
      ...(isFull ? ['etcd-nospace' as const] : []),
      ...(emptied.length === 0 ? [] : ['backups-lost' as const]),
      ...report.problemCodes,
      ...(isNearlyFull && loss === undefined ? ['quota-nearly-full' as const] : []),
      ...report.warningCodes,
    ],
    // If a run finds another one in progress, that one reports. But a skipped backup is missing.
    isProblem:
      hasMetNoSpace(report) ||
      (isNearlyFull && report.members.some(isCloseToQuota)) ||
      report.limitedBySpace?.isNew === true ||
      loss !== undefined ||
      emptied.length > 0 ||
      (exitCode !== EXIT.ok && (exitCode !== EXIT.locked || command === 'backup')) ||
      report.errorCode === 'lock-stuck' ||
      copy?.status === 'failed',
    report: JSON.parse(formatTerminationMessage(report)),
  };
}

/** Leaves only the advice of a warning that the summary has in full. */
function omitSummarized(warning: string, summary: string): string | undefined {
  const [problem, advice] = splitAdvice(warning);
  return summary.includes(problem) ? advice : warning.charAt(0).toUpperCase() + warning.slice(1);
}

/** The last one gets no period, because it can end with a command. */
const joinSentences = (sentences: readonly string[]): string =>
  sentences.map((one, index) => (index < sentences.length - 1 ? one.replace(/\.?$/, '.') : one)).join(' ');

function findNextStep(report: Report): string | undefined {
  const { errorCode, copy } = report;
  if (errorCode !== undefined)
    return splitAdvice(findCause(report) ?? '')[1] ?? explainCode(errorCode).remedy;
  if (copy?.status !== 'failed') return undefined;
  return splitAdvice(copy.reason)[1] ?? 'Test the second store with etcd-upkeep check.';
}

/** A monitor is outside the cluster. So it gets no sentence, and no other field that can hold text from etcd. */
export const toHeartbeat = (report: Report) => ({
  outcome: report.outcome,
  exitCode: report.exitCode,
  errorCode: report.errorCode,
  problemCodes: report.problemCodes,
  warningCodes: report.warningCodes,
  version: report.version,
  cluster: report.cluster,
  startedAt: report.startedAt,
  durationMs: report.durationMs,
  steps: mapSteps((name) => {
    const { status, code, durationMs } = report.steps[name];
    return { status, code, durationMs };
  }),
  backup: report.backup && { name: report.backup.name, storedBytes: report.backup.storedBytes },
  reclaimedBytes: report.reclaimedBytes,
});

const MAX_TERMINATION_BYTES = 4096;
const MAX_TERMINATION_CODES = 6;

const listFirstCodes = (codes: readonly Code[]): Code[] =>
  [...new Set(codes)].slice(0, MAX_TERMINATION_CODES);

/** The outcome for `kubectl get pod`, as JSON. kubelet keeps at most 4096 bytes. */
export function formatTerminationMessage(report: Report): string {
  const short = {
    summary: report.summary,
    outcome: report.outcome,
    exitCode: report.exitCode,
    ...(report.cluster !== undefined && { cluster: report.cluster }),
    ...(report.backup && { backup: report.backup.name, revision: report.backup.revision }),
    ...(report.compaction?.to !== undefined && { compactRevision: report.compaction.to }),
    reclaimedBytes: report.reclaimedBytes,
    steps: Object.fromEntries(Object.entries(report.steps).map(([name, { status }]) => [name, status])),
    error: report.error ?? '',
    problems: report.problems.join('; '),
    errorCode: report.errorCode,
    problemCodes: listFirstCodes(report.problemCodes),
    warningCodes: listFirstCodes(report.warningCodes),
  };
  let text = stringifyJson(short);
  // The summary has its own limit, and stays complete.
  for (let length = 1024; length >= 1 && Buffer.byteLength(text) > MAX_TERMINATION_BYTES; length /= 2) {
    const [error, problems] = [short.error, short.problems].map((value) => value.slice(0, length));
    text = stringifyJson({ ...short, error, problems });
  }
  return text;
}

/**
 * Writes the termination message to the file that kubelet reads. It writes to regular files only: a pipe may have no reader,
 * and `/dev/stdout` is the log. Outside of a pod there is no such file. It is not created in /dev.
 */
export async function writeTerminationMessage(report: Report, path: string): Promise<void> {
  const create = dirname(path) === '/dev' ? 0 : constants.O_CREAT;
  try {
    await using file = await openRegular(path, constants.O_WRONLY | create, 0o644);
    // Not with O_TRUNC, which empties the file before `openRegular` has checked it.
    await file.truncate();
    await file.writeFile(formatTerminationMessage(report));
  } catch {
    // By contract skipped if it cannot be written: the report's log line has all of it.
  }
}
