import type { Code } from '../../codes.ts';
import { Failure, type FailureKind } from '../../errors.ts';

export const refusalError = (code: Code, message: string): Failure => new Failure('refused', code, message);

const defineError = (kind: FailureKind, code: Code) => (message: string, options?: ErrorOptions) =>
  new Failure(kind, code, message, options);

export const argumentError = defineError('configuration', 'argument-invalid');
export const layoutError = defineError('configuration', 'restore-layout-unsupported');
export const misconfiguredError = defineError('configuration', 'restore-node-misconfigured');
export const stepError = defineError('step', 'restore-step-failed');
