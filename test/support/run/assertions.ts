import assert from 'node:assert/strict';
import type { Code } from '../../../src/codes.ts';
import type { StepName } from '../../../src/run/plan/steps.ts';
import type { Report } from '../../../src/run/report.ts';
import type { JobResult } from '../process/run-job.ts';
import { getReport } from './report.ts';

/** Asserts the exit code, the outcome and, if given, the error code of a run. The failure message has all of its output. */
export function assertRunEnded(
  result: JobResult,
  code: number,
  outcome: Report['outcome'],
  errorCode?: Code,
): Report {
  const { stdout, stderr } = result;
  assert.equal(result.code, code, `${stdout}\n${stderr}`);
  assertOnlyLogLines(result);
  const report = getReport(result);
  assertReport(report, code, outcome);
  if (errorCode) assert.equal(report.errorCode, errorCode, stdout);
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

/** The expected status of the named steps, or their status and code. The others are not checked. */
type ExpectedSteps = { readonly [name in StepName]?: Status | readonly [Status, Code] };

/** Asserts the status of the steps. The failure message has the report of all steps. */
export function assertSteps({ steps }: Report, expected: ExpectedSteps): void {
  const output = JSON.stringify(steps, undefined, 2);
  const ended = new Map(Object.entries(steps));
  for (const [name, how] of Object.entries(expected)) {
    const [status, code] = typeof how === 'string' ? [how] : how;
    assert.equal(ended.get(name)?.status, status, `${name}: ${output}`);
    if (code) assert.equal(ended.get(name)?.code, code, `${name}: ${output}`);
  }
}
