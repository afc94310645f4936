import { adviseOnLoss } from '../backup/loss.ts';
import { explainCode } from '../codes.ts';
import { EXIT } from '../errors.ts';
import type { ClusterStatus } from '../etcd/types.ts';
import type { Notification } from '../sinks/notify.ts';
import { filterAlarms } from './plan/health.ts';
import type { Report } from './report.ts';
import { findCause, splitAdvice } from './summary.ts';
import { formatTerminationMessage } from './table.ts';

const AT_NOSPACE = 'Start a run, which frees space and disarms NOSPACE.';

export function toNotification(report: Report, command: string, clusterStatus?: ClusterStatus): Notification {
  const { cluster, summary, exitCode, copy, suspectedLosses = [] } = report;
  // Runs repeat a loss until its backup is released. Hourly backups would do that too often.
  const loss = suspectedLosses.find(({ reason }) => reason !== undefined || command !== 'backup');
  // The backup succeeds, but it may be the only job that sees the outage before the next run.
  const isFull =
    command === 'backup' && clusterStatus !== undefined && filterAlarms(clusterStatus, 'NOSPACE').length > 0;
  const nextSteps = [findNextStep(report) ?? (isFull ? AT_NOSPACE : undefined), loss && adviseOnLoss(loss)];
  return {
    command,
    cluster,
    summary,
    nextStep: nextSteps.filter((step) => step !== undefined).join(' ') || undefined,
    codes: [
      ...(report.errorCode ? [report.errorCode] : []),
      ...(isFull ? ['etcd-nospace' as const] : []),
      ...report.problemCodes,
      ...report.warningCodes,
    ],
    // If a run finds another one in progress, that one reports. But a skipped backup is missing.
    isProblem:
      isFull ||
      loss !== undefined ||
      (exitCode !== EXIT.ok && (exitCode !== EXIT.locked || command === 'backup')) ||
      copy?.status === 'failed',
    report: JSON.parse(formatTerminationMessage(report)),
  };
}

function findNextStep(report: Report): string | undefined {
  const { errorCode, copy } = report;
  if (errorCode !== undefined)
    return splitAdvice(findCause(report) ?? '')[1] ?? explainCode(errorCode).remedy;
  if (copy?.status !== 'failed') return undefined;
  return splitAdvice(copy.reason)[1] ?? 'Test the second store with etcd-upkeep check.';
}
