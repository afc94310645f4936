import assert from 'node:assert/strict';
import type { MemberReport } from '../../../src/run/facts.ts';
import type { Report } from '../../../src/run/report.ts';
import type { JobResult } from '../process/run-job.ts';

/** Most tests keep only a few revisions so that they need few writes. The warning about that is not their subject. */
const TINY_RETENTION = /^COMPACTION_RETENTION=\d\d?\b/;

/** The job's report with its type. Throws with all of its output if it wrote none. */
export function getReport({ code, report, stdout, stderr }: JobResult): Report {
  if (report === undefined || !isReport(report))
    throw new Error(`the job ended with ${code} and no report\n${stdout}\n${stderr}`);
  const isKept = (_: unknown, index: number) => !TINY_RETENTION.test(report.warnings[index] ?? '');
  return {
    ...report,
    warnings: report.warnings.filter(isKept),
    warningCodes: report.warningCodes?.filter(isKept),
  };
}

/** Other fields are not checked here: a missing one fails the test that reads it. */
const isReport = (line: object): line is Report => 'outcome' in line && 'exitCode' in line && 'steps' in line;

/** The messages of the warnings about a store that can lose its backups, or has lost them. */
export const listStoreWarnings = ({ warnings, warningCodes }: Report): string[] =>
  warnings.filter((_, index) => ['store-misplaced', 'backups-lost'].includes(String(warningCodes[index])));

export function getMember(report: Report, name: string): MemberReport {
  const found = report.members.find((member) => member.name === name);
  assert.ok(found, `${name} is not in the report`);
  return found;
}
