import { ConfigurationError } from '../config/environment.ts';
import { type Diagnostic, formatError, toDiagnostic, toExitCode, withCode } from '../errors.ts';
import type { Notification } from '../sinks/notify.ts';

/** A problem that `guard` has found. */
export interface Notice extends Pick<Notification, 'summary' | 'nextStep' | 'codes'> {
  /** The same in every check that finds this problem, whatever the sizes and times in its summary are. */
  key: string;
  report: object;
}

export const createNotice = (
  key: string,
  { code, message: summary }: Diagnostic,
  nextStep: string,
  exitCode: number,
): Notice => ({
  key,
  summary,
  nextStep,
  codes: [code],
  report: { summary, exitCode, errorCode: code },
});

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
