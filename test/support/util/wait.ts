import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

/** Long enough for a complete run on a busy machine. */
const TIMEOUT_MS = 180_000;

/** Waits until the condition is true. `what` is for the failure. */
export async function waitUntil(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `it did not come to this: ${what}`);
    await sleep(20);
  }
}
