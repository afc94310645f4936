import type { CheckResult, ProbedResult, ProbeFacts } from '../../../src/guard/result.ts';

export type CheckChanges = Partial<CheckResult & ProbeFacts>;

/** The result of a guard's check that has found a file at this part of its quota, with the default threshold. */
export const fakeCheck = (usage: number, changes: CheckChanges = {}): ProbedResult => ({
  kind: 'quiet',
  exitCode: 0,
  ...changes,
  probe: {
    clusterId: 'a',
    at: 0,
    revision: 1,
    quotaBytes: 100 * 2 ** 20,
    usage,
    inUse: usage,
    isAtNoSpace: usage >= 1,
    isNearlyFull: usage >= 0.8,
    isBusy: false,
    blocksJobs: false,
    ...changes,
  },
});
