import type { CheckResult, ProbeFacts } from '../../../src/guard/result.ts';

export type Check = CheckResult & ProbeFacts;

/** The result of a guard's check that has found a file at this part of its quota, with the default threshold. */
export const fakeCheck = (usage: number, changes: Partial<Check> = {}): Check => ({
  kind: 'quiet',
  exitCode: 0,
  clusterId: 'a',
  usage,
  isNearlyFull: usage >= 0.8,
  blocksJobs: false,
  ...changes,
});
