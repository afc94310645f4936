import { formatError, isBug } from '../errors.ts';
import type { Run } from './context.ts';

export const ANALYSIS_TIMEOUT_MS = 30_000;

/** Does work that a run can do without. A failure or a timeout is a warning, and the result is then undefined. */
export async function tryAnalysis<T>(
  { log, recorder, signal }: Run,
  failure: string,
  analyze: (signal: AbortSignal) => Promise<T>,
  limitMs = Infinity,
): Promise<T | undefined> {
  const timeoutMs = Math.min(ANALYSIS_TIMEOUT_MS, limitMs);
  const timeout = AbortSignal.timeout(timeoutMs);
  try {
    return await analyze(AbortSignal.any([signal, timeout]));
  } catch (error) {
    signal.throwIfAborted();
    if (isBug(error)) throw error;
    const reason = timeout.aborted ? `it took longer than ${timeoutMs / 1000} s` : formatError(error);
    recorder.warn('analysis-skipped', `${failure}: ${reason}`);
    log.warn({ reason }, failure);
    return undefined;
  }
}
