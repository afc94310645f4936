import assert from 'node:assert/strict';
import type { Config } from '../../../src/config/config.ts';
import type { ClusterStatus } from '../../../src/etcd/types.ts';
import type {
  Action,
  Assessment,
  Observed,
  Observers,
  ProbeFacts,
} from '../../../src/guard/decide/action.ts';
import { decide } from '../../../src/guard/decide/decide.ts';
import type { Situation } from '../../../src/guard/decide/next.ts';
import { toGuardPolicy, toSizes } from '../../../src/guard/decide/rescue.ts';
import { createState, type GuardState } from '../../../src/guard/decide/state.ts';
import { examineMember } from '../../../src/guard/observe/examine.ts';
import type { CheckResult, ProbedResult } from '../../../src/guard/result.ts';
import { findFullestMember } from '../../../src/run/plan/quota.ts';
import { fakeThreeMembers, loadPolicy } from './cluster-status.ts';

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

interface Circumstances extends Partial<Observed> {
  config?: Config;
  state?: GuardState;
}

/** What a check knows after its probe of this cluster. */
export function probeFake(cluster: ClusterStatus, circumstances: Circumstances = {}): Situation {
  const { config = loadPolicy(), state = createState('once'), now = 0, ...seen } = circumstances;
  const fullest = findFullestMember(cluster, config);
  const changes = { ...toSizes(cluster, config, now), isAtNoSpace: cluster.alarms.length > 0 };
  const facts = fakeCheck(0, changes).probe;
  const probe = { ...cluster, lock: undefined };
  const first = { probe, facts, fullest, now, date: new Date(), everyMs: 15_000 };
  return { state, policy: toGuardPolicy(config), seen: { ...first, ...seen } };
}

/** Like `probeFake`, for the probe of a `fakeCheck`. */
export function toSituation(
  state: GuardState,
  { probe: facts }: ProbedResult,
  more: Circumstances = {},
): Situation {
  const situation = probeFake(fakeThreeMembers(), { state, facts, now: facts.at, ...more });
  const fullest = { ...(situation.seen.fullest ?? assert.fail()), usage: facts.usage ?? 0 };
  return { ...situation, seen: { ...situation.seen, fullest } };
}

/** Decides with everything observed. The sample confirms the assessment's estimate. */
export function decideAssessed(
  { seen, ...situation }: Situation,
  found: Pick<Assessment, 'cluster' | 'estimate'> & Partial<Assessment>,
): Action {
  const fullest = seen.fullest ?? assert.fail('no quota');
  const assessment = { fullest, problems: [], settingAdvice: [], isUnchanged: false, ...found };
  const all = { isLoopConfirmed: false, isLooping: false, sample: found.estimate, cause: { filledBy: 'x' } };
  return decide({ ...situation, seen: { ...all, ...seen, assessment } });
}

/** Examines a member as a single check does. The cause has the warning's next step. */
export async function examineAndDecide(examination: Parameters<typeof examineMember>[0]) {
  const { cluster, config, now } = examination;
  const { assessment, sample } = await examineMember(examination);
  const situation = probeFake(cluster, { config, assessment, date: now });
  for (let observers: Observers = { sample }; ;) {
    const action = decide(situation);
    if (action.name === 'leave') assert.fail(action.finding?.reason);
    const { cause } = situation.seen;
    if (action.name !== 'observe')
      return {
        ...action,
        cause: cause && action.name === 'warn' ? { ...cause, nextStep: action.nextStep } : undefined,
      };
    const { next = {}, ...found } = await (observers[action.what] ?? assert.fail(action.what))();
    Object.assign(situation.seen, found);
    observers = next;
  }
}
