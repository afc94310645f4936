import type { Code } from '../codes.ts';
import { EXIT, Failure, toExitCode } from '../errors.ts';

/** The result of one test: one line of `check`. */
export interface Finding {
  name: string;
  status: 'ok' | 'warning' | 'failed' | 'skipped';
  /** Missing if the test passed. */
  code?: Code;
  message: string;
  /** The exit code that this failure causes. */
  exitCode?: number;
}

export const passed = (name: string, message: string): Finding => ({ name, status: 'ok', message });
export const warned = (name: string, code: Code, message: string): Finding => ({
  name,
  status: 'warning',
  code,
  message,
});
export const skipped = (name: string, message: string): Finding => ({
  name,
  status: 'skipped',
  code: 'not-tested',
  message,
});
export const failed = (name: string, code: Code, message: string, exitCode: number): Finding => ({
  name,
  status: 'failed',
  code,
  message,
  exitCode,
});

/** A failed test whose exit code is, by default, that of its error. */
export const failedWith = (name: string, error: Failure, exitCode = toExitCode(error)): Finding =>
  failed(name, error.errorCode, error.message, exitCode);

/** Returns the result of the work, or its `Failure`. A signal or a bug is thrown: it ends all tests. */
export const attempt = <T>(work: Promise<T>): Promise<T | Failure> =>
  work.catch((error: unknown) => {
    if (error instanceof Failure && error.kind !== 'interrupted') return error;
    throw error;
  });

/** The exit codes in the order in which a run meets their causes. */
const RUN_ORDER = [EXIT.configuration, EXIT.unreachable, EXIT.locked, EXIT.backupFailed, EXIT.partial];

/** The exit code with which a run would end; undefined if nothing failed. */
export const findExitCode = (findings: readonly Finding[]): number | undefined =>
  RUN_ORDER.find((code) => findings.some(({ exitCode }) => exitCode === code));
