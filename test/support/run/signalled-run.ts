import assert from 'node:assert/strict';
import { STEP_NAMES, type StepName } from '../../../src/run/plan/steps.ts';
import type { Report } from '../../../src/run/report.ts';
import { hasMessage } from './log-lines.ts';
import { assertRunEnded, assertSteps } from './assertions.ts';
import type { Job } from '../process/run-job.ts';

/** About three seconds: time for the lock's release and for a busy machine. */
const PROMPT_MS = 3_500;
const CODES = { SIGTERM: 143, SIGINT: 130 } as const;

/** Sends the signal and asserts what holds in every step: a prompt end, the exit code, the outcome. */
export async function assertEndsPromptly(job: Job, signal: keyof typeof CODES): Promise<Report> {
  const sent = performance.now();
  job.kill(signal);
  const result = await job.finished;
  const took = performance.now() - sent;
  const report = assertRunEnded(result, CODES[signal], 'aborted');
  assert.ok(took < PROMPT_MS, `it took ${Math.round(took)} ms\n${result.stdout}`);
  assert.equal(report.error, `ended by ${signal}`);
  assert.deepEqual(JSON.parse(result.terminationMessage ?? '{}').outcome, 'aborted');
  assert.ok(result.lines.some(hasMessage('ending the run')));
  return report;
}

/** Fails unless every step after `last` says that it was not reached, and where the run ended. */
export function assertNotReached(report: Report, last: StepName): void {
  for (const name of STEP_NAMES.slice(STEP_NAMES.indexOf(last) + 1)) {
    assertSteps(report, { [name]: ['skipped', new RegExp(`not reached: the run ended at ${last}`)] });
  }
}
