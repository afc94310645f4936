import type { Code } from './codes.ts';

/** The exit codes of all commands. docs/commands.md explains them. */
export const EXIT = {
  ok: 0,
  bug: 1,
  configuration: 2,
  unreachable: 3,
  backupFailed: 4,
  /** The backup is complete, but the cluster is unhealthy, or a later step failed or was refused. */
  partial: 5,
  locked: 6,
} as const;

/** The exit code for each kind of failure. */
const EXIT_CODES = {
  /** The environment is wrong, or etcd refuses the password or a permission. */
  configuration: EXIT.configuration,
  /** No voting member responds. */
  unreachable: EXIT.unreachable,
  /** The backup failed or could not be verified. Nothing was changed. */
  backup: EXIT.backupFailed,
  /** The backup is complete, but a later step failed. */
  step: EXIT.partial,
  /** The backup is complete, but a later step was not safe. */
  refused: EXIT.partial,
  /** Another run holds the lock. */
  locked: EXIT.locked,
  /** A signal ended the run. `SIGNAL_EXIT_CODES` has the code if the signal is known. */
  interrupted: 143,
};
export type FailureKind = keyof typeof EXIT_CODES;

/** The signals that end a run early: 128 and the number of the signal, as a shell reports them. */
const SIGNAL_EXIT_CODES = { SIGTERM: 143, SIGINT: 130, SIGHUP: 129 };
export type EndSignal = keyof typeof SIGNAL_EXIT_CODES;

/** The exit code for whatever ended a run early. */
export function toExitCode(error: unknown): number {
  if (error instanceof Interrupted) return SIGNAL_EXIT_CODES[error.signal];
  return error instanceof Failure ? EXIT_CODES[error.kind] : EXIT.bug;
}

/** A problem, a warning or an error as data: a code for programs, and a message for people. */
export interface Diagnostic {
  readonly code: Code;
  readonly message: string;
  /** The member ID or the variable that it is about. */
  readonly subject?: string;
}

export const withCode = (code: Code, message: string): Diagnostic => ({ code, message });

export const formatDiagnostic = ({ code, message }: Diagnostic): string => `${message} [${code}]`;

export const formatWarning = (warning: Diagnostic): string => `warning: ${formatDiagnostic(warning)}`;

export const listMessages = (all: readonly Diagnostic[]): string[] => all.map(({ message }) => message);

export const listCodes = (all: readonly Diagnostic[]): Code[] => all.map(({ code }) => code);

/** The fields of a JSON document for its warnings. The two lists have the same order. */
export const toWarningFields = (all: readonly Diagnostic[]) => ({
  warnings: listMessages(all),
  warningCodes: listCodes(all),
});

/** An error whose message is complete: it includes the message of its cause. */
export class ExplainedError extends Error {
  /** Not `code`, which Node's own errors have. */
  readonly errorCode: Code;

  constructor(errorCode: Code, message: string, options?: ErrorOptions) {
    super(message, options);
    this.errorCode = errorCode;
  }
}

/** The code and the message of anything that was thrown. */
export const toDiagnostic = (error: unknown, fallback: Code = 'internal-error'): Diagnostic =>
  withCode(error instanceof ExplainedError ? error.errorCode : fallback, formatError(error));

/**
 * An expected error. Its message says what failed, why, and what to do next. Any other error is a bug: the
 * run exits with 1 and logs the stack.
 */
export class Failure extends ExplainedError {
  override readonly name = 'Failure';
  readonly kind: FailureKind;

  constructor(kind: FailureKind, code: Code, message: string, options?: ErrorOptions) {
    super(code, message, options);
    this.kind = kind;
  }
}

export const isFailure = (error: unknown, kind: FailureKind): error is Failure =>
  error instanceof Failure && error.kind === kind;

/** Changes the message of a failed or refused step. Returns any other error as it is. */
export const rewordStepFailure = (error: unknown, reword: (message: string) => string): unknown =>
  error instanceof Failure && (error.kind === 'step' || error.kind === 'refused')
    ? new Failure(error.kind, error.errorCode, reword(error.message), { cause: error })
    : error;

/** The reason of the abort signal when a signal ends the run. */
export class Interrupted extends Failure {
  readonly signal: EndSignal;

  constructor(signal: EndSignal) {
    super('interrupted', 'interrupted', `ended by ${signal}`);
    this.signal = signal;
  }
}

/**
 * Whether the error is a bug in this program, which must not be reported as a failure of etcd or of the store. Node's own
 * TypeErrors have a code.
 */
export const isBug = (error: unknown): boolean =>
  (error instanceof TypeError || error instanceof ReferenceError) && !('code' in error);

/** Returns the `code` that Node gives its errors, such as `ECONNRESET`; undefined if there is none. */
export const getErrorCode = (error: unknown): string | undefined =>
  error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined;

/** The message of an error in one line, with the messages of its causes unless it includes them. */
export function formatError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error instanceof ExplainedError) return error.message;
  // Node's error for a host whose addresses all refuse the connection has no message.
  if (error instanceof AggregateError && error.message === '')
    return error.errors.map(formatError).join('; ');
  const cause = error.cause instanceof Error ? formatError(error.cause) : '';
  if (cause === '' || error.message.includes(cause)) return error.message;
  return `${error.message}: ${cause}`;
}

/** For `catch`, where a store that fails is harmless or reported elsewhere. Any other error is thrown again. */
export function ignoreStoreFailure(error: unknown): undefined {
  if (!isFailure(error, 'backup')) throw error;
}
