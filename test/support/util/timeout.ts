import { setTimeout as sleep } from 'node:timers/promises';

const TIMEOUT_MS = 60_000;

/** Rejects when the promise has not resolved after a minute, so that a test fails instead of hanging. */
export async function awaitOrTimeOut<T>(promise: Promise<T>, what: string): Promise<T> {
  const timer = new AbortController();
  const late = sleep(TIMEOUT_MS, undefined, { signal: timer.signal }).then(() => {
    throw new Error(`${what} was waited for in vain for ${TIMEOUT_MS} ms`);
  });
  late.catch(() => {}); // the timer rejects when it is cancelled
  try {
    return await Promise.race([promise, late]);
  } finally {
    timer.abort();
  }
}
