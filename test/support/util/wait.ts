import { setTimeout as sleep } from 'node:timers/promises';

/** Long enough for a complete run on a busy machine. */
const TIMEOUT_MS = 180_000;
const POLL_MS = 20;
const SLOW_POLL_MS = 100;

/** Polls until the condition is true. `what` describes it in the failure. */
export async function waitUntil(
  what: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = TIMEOUT_MS,
): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const began = performance.now();
    if (await condition()) return;
    const now = performance.now();
    if (now > deadline) throw new Error(`timed out after ${timeoutMs} ms waiting for: ${what}`);
    // A slow condition probably starts a program, which takes the CPU from what it waits for.
    await sleep(now - began > SLOW_POLL_MS ? SLOW_POLL_MS : POLL_MS);
  }
}

/** Rejects if the promise has not settled after a minute, so that a test fails instead of hanging. */
export async function awaitOrTimeOut<T>(promise: Promise<T>, what: string): Promise<T> {
  const timeout = Promise.withResolvers<never>();
  const timer = setTimeout(() => timeout.reject(new Error(`timed out waiting for: ${what}`)), 60_000);
  try {
    return await Promise.race([promise, timeout.promise]);
  } finally {
    clearTimeout(timer);
  }
}

/** Backups of the same second are ordered by their revision, so call this before one whose revision has gone back. */
export async function waitForNextSecond(): Promise<void> {
  const next = (Math.floor(Date.now() / 1000) + 1) * 1000;
  await waitUntil('the next second', async () => Date.now() >= next);
}
