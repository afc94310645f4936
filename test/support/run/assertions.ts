import assert from 'node:assert/strict';
import type { StepName } from '../../../src/run/plan/steps.ts';
import type { Report } from '../../../src/run/report.ts';
import type { JobResult } from '../process/run-job.ts';
import { getReport } from './report.ts';

/** Asserts the exit code and the outcome of a run. The failure message has all of its output. */
export function assertRunEnded(result: JobResult, code: number, outcome: Report['outcome']): Report {
  const { stdout, stderr } = result;
  assert.equal(result.code, code, `${stdout}\n${stderr}`);
  assertOnlyLogLines(result);
  const report = getReport(result);
  assertReport(report, code, outcome);
  return report;
}

/** Asserts the exit code and the outcome in a report, such as one from a pod log. `output` is the other output. */
export function assertReport(
  report: Report,
  code: number,
  outcome: Report['outcome'],
  output?: string,
): void {
  const ended = { code: report.exitCode, outcome: report.outcome };
  assert.deepEqual(ended, { code, outcome }, output ?? JSON.stringify(report, undefined, 2));
}

/** Fails if the job printed anything other than JSON log lines. */
export function assertOnlyLogLines({ stdout, stderr, lines }: JobResult): void {
  assert.equal(stderr, '');
  const text = stdout.split('\n').filter((line) => line !== '');
  assert.equal(lines.length, text.length, `not all of it are JSON lines:\n${stdout}`);
}

type Status = Report['steps'][StepName]['status'];

/** The expected status of the named steps; the others are not checked. A pattern must match the reason. */
type ExpectedSteps = { readonly [name in StepName]?: Status | readonly [Status, RegExp] };

/** Asserts the status of the steps. The failure message has the report of all steps. */
export function assertSteps({ steps }: Report, expected: ExpectedSteps): void {
  const output = JSON.stringify(steps, undefined, 2);
  const ended = new Map(Object.entries(steps));
  for (const [name, how] of Object.entries(expected)) {
    const [status, reason] = typeof how === 'string' ? [how] : how;
    assert.equal(ended.get(name)?.status, status, `${name}: ${output}`);
    if (reason) assert.match(ended.get(name)?.reason ?? '', reason);
  }
}
