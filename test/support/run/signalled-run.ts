import assert from 'node:assert/strict';
import { STEP_NAMES, type StepName } from '../../../src/run/plan/steps.ts';
import type { Report } from '../../../src/run/report.ts';
import { hasMessage } from './log-lines.ts';
import { assertRunEnded, assertSteps } from './assertions.ts';
import type { Job } from '../process/run-job.ts';
import { assertMentions } from '../util/mentions.ts';

const CODES = { SIGTERM: 143, SIGINT: 130 } as const;

/** Sends the signal to a run that would otherwise keep waiting, and asserts that the signal ends it. */
export async function assertEndsPromptly(job: Job, signal: keyof typeof CODES): Promise<Report> {
  job.kill(signal);
  const result = await job.finished;
  const report = assertRunEnded(result, CODES[signal], 'aborted', 'interrupted');
  assertMentions(report.error, signal);
  assert.deepEqual(JSON.parse(result.terminationMessage ?? '{}').outcome, 'aborted');
  assert.ok(result.lines.some(hasMessage('ending the run')));
  return report;
}

/** Fails unless every step after `last` says that it was not reached, and where the run ended. */
export function assertNotReached(report: Report, last: StepName): void {
  for (const name of STEP_NAMES.slice(STEP_NAMES.indexOf(last) + 1)) {
    assertSteps(report, { [name]: ['skipped', 'step-not-reached'] });
    assertMentions(report.steps[name].reason, last);
  }
}
