import type { Config } from '../../config/config.ts';
import { ConfigurationError } from '../../config/environment.ts';
import { type Diagnostic, EXIT, formatError, toDiagnostic, toExitCode, withCode } from '../../errors.ts';
import { RAISE_QUOTA } from '../../etcd/types.ts';
import { formatUsageCommand, THEN_DISARM } from '../../run/plan/quota.ts';
import type { Report } from '../../run/report.ts';
import type { Notification } from '../../sinks/notify.ts';
import type { Action } from '../decide/action.ts';
import type { Sizes } from '../decide/pace.ts';
import { toLevel } from '../decide/rescue.ts';
import type { Cause } from '../estimate/cause.ts';

// What the guard posts to NOTIFY_WEBHOOK_URL, and which messages count as repeats.

export interface Notice extends Pick<Notification, 'summary' | 'nextStep' | 'codes' | 'report'> {
  /** The same in every check that finds this problem, whatever the sizes and times in its summary are. */
  key: string;
  /** Whether it starts or ends an outage that one rescue could not end. It is then sent even if the last one had the same key. */
  isNew?: boolean;
  /** Whether a rescue has made room. After that message, all other problems are new again. */
  hasMadeRoom?: boolean;
}

const adviseOnUsage = (config: Config): string =>
  config.backup.enabled
    ? 'After a new backup, etcd-upkeep usage shows what uses the space.'
    : `See what uses the space with ${formatUsageCommand(config)}.`;

const MAKE_ROOM = `delete what is not needed, or ${RAISE_QUOTA}`;

/** For a nearly full etcd, if the guard starts no run. */
export function toWarningNotice(
  { reason, nextStep, lacksGain }: Extract<Action, { name: 'warn' }>,
  { filledBy, isWriteLoop }: Cause,
  { usage = 0 }: Pick<Sizes, 'usage'>,
  config: Config,
): Notice {
  // A step of its own can be a run with other settings.
  const useless = `a run would not help${nextStep === undefined ? '' : ' with the current settings'}`;
  const verdict = lacksGain ? useless : 'the guard starts no run';
  return createNotice(
    `nearly-full ${isWriteLoop ? 'history ' : ''}${toLevel(usage)}`,
    withCode('quota-nearly-full', `etcd is nearly full, and ${verdict}: ${reason}. Filled by: ${filledBy}`),
    nextStep ?? `Delete what is not needed, or ${RAISE_QUOTA}. ${adviseOnUsage(config)}`,
  );
}

export const toUnknownQuotaNotice = (reason: string): Notice =>
  createNotice(
    'unknown-quota',
    withCode('quota-unknown', `The guard does not know how full etcd is: ${reason}`),
    'Set QUOTA_BYTES (etcd.quotaBytes in the chart).',
  );

/** For a file that grows again during GUARD_MIN_PAUSE. */
export const toPauseNotice = (reason: string, config: Config): Notice =>
  createNotice(
    'pause',
    withCode('quota-nearly-full', `etcd is filling up again, and the guard starts no run yet: ${reason}`),
    `See whether live data or history fills it with ${formatUsageCommand(config)}.`,
  );

/** For NOSPACE, if another run would not help. */
export function toStillFullNotice(
  { reason, advice = [] }: { reason: string; advice?: string[] },
  config: Config,
): Notice {
  const first = advice.length > 0 ? `${advice.join('. ')}. If that does not help, ` : 'To make room, ';
  return createNotice(
    'still-full',
    withCode('etcd-still-full', `etcd is full, and another run would not help: ${reason}`),
    `${first}${MAKE_ROOM}. ${THEN_DISARM}. ${adviseOnUsage(config)}`,
    EXIT.partial,
  );
}

/** What the guard has found before a rescue: the usage, or NOSPACE. */
export type RescueStart = { usage: number; stopsLoop?: boolean | undefined } | { isNewOutage: boolean };

export async function toRescueNotice(report: Report, config: Config, start: RescueStart): Promise<Notice> {
  const { exitCode, steps, deleted = [], suspectedLosses = [] } = report;
  const { hasMetNoSpace, toNotification } = await import('../../run/notification.ts');
  const { summary, nextStep, codes = [], report: short } = toNotification(report, 'guard');
  const wasFull = 'isNewOutage' in start;
  const isDisarmed = steps.disarm.status === 'done';
  // The checks that follow find the same problem.
  const isStillFull = (wasFull || hasMetNoSpace(report)) && exitCode === EXIT.partial && !isDisarmed;
  const lost = suspectedLosses.flatMap(({ backup, reason }) => (reason === undefined ? [] : backup));
  const staysNearlyFull = report.warningCodes.filter((code) => code === 'quota-nearly-full');
  const stopsLoop = !wasFull && start.stopsLoop;
  const level = wasFull ? 'nospace' : stopsLoop ? 'write-loop' : toLevel(start.usage);
  const key =
    isStillFull && lost.length === 0
      ? 'still-full'
      : ['run', level, exitCode, deleted.length > 0, ...lost, ...staysNearlyFull].join(' ');
  // etcd has no record of a run without a backup, so each check would take it for the first of its outage.
  const isRecorded = exitCode === EXIT.ok || exitCode === EXIT.partial;
  const isOutageStart = wasFull ? start.isNewOutage && isRecorded : hasMetNoSpace(report);
  const nearlyFull = stopsLoop ? 'A write loop was about to fill etcd' : 'etcd was nearly full';
  const why = wasFull ? 'etcd was full (NOSPACE)' : nearlyFull;
  return {
    key,
    isNew: isDisarmed ? wasFull && !start.isNewOutage : isOutageStart,
    hasMadeRoom: isDisarmed || (exitCode === EXIT.ok && report.reclaimedBytes > 0),
    summary: `${why}, so the guard started a rescue. ${summary}`,
    nextStep:
      nextStep ?? `See whether live data or history has filled it with ${formatUsageCommand(config)}.`,
    codes,
    report: short,
  };
}

function createNotice(
  key: string,
  problem: Diagnostic,
  nextStep: string,
  exitCode: number = EXIT.ok,
): Notice {
  const { code, message: summary } = problem;
  return { key, summary, nextStep, codes: [code], report: { summary, exitCode, errorCode: code } };
}

/** The notice of a check that threw an error. */
export function toErrorNotice(error: unknown): Notice {
  const variables = error instanceof ConfigurationError ? error.problems.map(({ variable }) => variable) : [];
  return createNotice(
    ['error', toExitCode(error), ...variables].join(' '),
    withCode(
      toDiagnostic(error).code,
      `The guard cannot check the cluster: ${formatError(error).replaceAll('\n', ' ')}`,
    ),
    'Find the cause with etcd-upkeep check. Until then, the guard cannot free a full etcd.',
    toExitCode(error),
  );
}
