import { pause, withAbort } from '../../util/async.ts';

// A call to a file system can block forever, as on a hard NFS mount whose server is gone. Nothing can cancel it.

/**
 * Each call takes one of Node's four worker threads. One has to stay free to report the failure: DNS lookups, imports and the
 * termination message need it.
 */
const MAX_CALLS = 3;

let running = 0;
const waiting: (() => void)[] = [];

/** Runs calls to a store's file system when a thread is free. `work` makes one call at a time, and does not use this function. */
export async function runBlocking<T>(work: () => Promise<T>): Promise<T> {
  if (running < MAX_CALLS) running += 1;
  else await new Promise<void>((resolve) => waiting.push(resolve));

  try {
    return await work();
  } finally {
    const next = waiting.shift();
    if (next === undefined) running -= 1;
    else next();
  }
}

const GRACE_MS = 5000;

/**
 * Waits for a cleanup, but only for a few seconds once the signal is aborted. The cleanup continues in the background.
 * @throws the signal's reason after that time
 */
export async function waitForCleanup<T>(cleanup: Promise<T>, signal: AbortSignal): Promise<T> {
  const timer = new AbortController();
  try {
    return await withAbort(cleanup, signal);
  } catch (error) {
    return await Promise.race([cleanup, pause(GRACE_MS, timer.signal).then(() => Promise.reject(error))]);
  } finally {
    timer.abort();
  }
}
