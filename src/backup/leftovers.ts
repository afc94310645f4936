import { formatError } from '../errors.ts';

export const CLEANUP_FAILED = 'temporary files of dead runs not deleted';

export interface CleanupContext {
  /** The signal of the store. */
  signal: AbortSignal;
  onFailure: (reason: string) => void;
}

/**
 * Removes leftovers from either store. A backup or a copy can succeed without that, so a failure is only reported.
 * @returns the names of what was removed; undefined if the cleanup failed
 * @throws the signal's reason
 */
export async function tryCleanup(
  remove: () => Promise<string[]>,
  { signal, onFailure }: CleanupContext,
): Promise<string[] | undefined> {
  try {
    return await remove();
  } catch (error) {
    signal.throwIfAborted();
    onFailure(formatError(error));
    return undefined;
  }
}
