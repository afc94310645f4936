import { dirname } from 'node:path';
import { pause, withAbort } from './async.ts';

// A call to a file system can block forever, as on a hard NFS mount whose server is gone. Nothing can cancel it.

/**
 * Each call takes one of Node's four worker threads. One has to stay free to report the failure: DNS lookups, imports and the
 * termination message need it.
 */
const MAX_CALLS = 3;

/** One more has to stay free for the other store: a second store that hangs must not cost the backup. */
const MAX_CALLS_PER_STORE = 2;

interface Call {
  readonly path: string | undefined;
  start(): void;
}

const running = new Set<Call>();
const waiting = new Set<Call>();

/** A store's paths are its root, the cluster's directory, and the files in that. */
const isSameStore = (a: string | undefined, b: string | undefined): boolean =>
  a !== undefined &&
  b !== undefined &&
  (dirname(a) === dirname(b) || a.startsWith(`${b}/`) || b.startsWith(`${a}/`));

function startWaiting(): void {
  for (const call of waiting) {
    if (running.size === MAX_CALLS) return;
    if ([...running].filter(({ path }) => isSameStore(path, call.path)).length >= MAX_CALLS_PER_STORE)
      continue;
    waiting.delete(call);
    running.add(call);
    call.start();
  }
}

/**
 * Runs calls to a store's file system when a thread is free. `work` makes one call at a time, and does not use this function.
 * @param path what the calls are about. Without it, only the limit on all calls applies
 */
export async function runBlocking<T>(work: () => Promise<T>, path?: string): Promise<T> {
  const { promise: started, resolve: start } = Promise.withResolvers<void>();
  const call = { path, start };
  waiting.add(call);
  startWaiting();
  await started;

  try {
    return await work();
  } finally {
    running.delete(call);
    startWaiting();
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
