import { listFullMembers } from '../../etcd/alarms.ts';
import { getVoters } from '../../etcd/types.ts';
import { allowsShortening } from '../../run/plan/compact.ts';
import { formatMemberById } from '../../run/plan/health.ts';
import { formatQuotaUsage, type FullestMember, MAX_USAGE } from '../../run/plan/quota.ts';
import { formatDuration, formatPercent } from '../../util/format.ts';
import type { Action, Observation } from './action.ts';
import { computeLead, isAboutToFill, isAssessmentDue, type Situation } from './next.ts';
import { postpone } from './postponements.ts';
import { decideRescue } from './rescue.ts';

/** Decides what a check does next. It is called again after each observation that it asks for. */
export function decide(situation: Situation): Action {
  const { isLate, assessment, sample, cause } = situation.seen;
  if (isLate) return { name: 'leave' };
  const wanted = chooseAction(situation);
  const action = postpone(situation, wanted) ?? wanted;
  if (action.name !== 'warn' || assessment === undefined) return action;

  // The keys may show history that a run can remove. If they do not, the warning names its cause.
  if (sample === undefined) return observe('sample');
  if (cause === undefined) return observe('cause');
  const usual = cause.nextStep ?? action.fallbackStep;
  const nextStep = action.nextStep
    ? [action.nextStep, ...(cause.isWriteLoop ? [usual] : [])].join(' ')
    : usual && [usual, ...assessment.settingAdvice.map((advice) => `${advice}.`)].join(' ');
  return { ...action, nextStep, lacksGain: action.lacksGain === true && !sample.mayBeMore };
}

const observe = (what: Observation): Action => ({ name: 'observe', what });

function leave(reason: string, message = 'no run is needed'): Action {
  return { name: 'leave', finding: { message, reason } };
}

/** What the check would do without postponements. */
function chooseAction(situation: Situation): Action {
  const { seen, policy } = situation;
  const { probe, facts, fullest, assessment } = seen;
  if (probe.lock !== undefined)
    return leave(`another run holds the lock: ${probe.lock}`, 'another run is at work');
  const full = listFullMembers(probe).map((id) => formatMemberById(probe, id));
  if (full.length > 0) {
    const reason = `etcd refuses writes: NOSPACE on ${full.join(', ')}`;
    return { name: 'run', reason, orders: policy.orders };
  }
  if (fullest === undefined) {
    if (facts.usage === 0) return leave('the members have no quota');
    const reason = 'no member reports its quota: set QUOTA_BYTES to the value of --quota-backend-bytes';
    return { name: 'warn', reason };
  }

  const { quotaUsage } = policy.guard;
  if (fullest.usage < quotaUsage)
    return leave(`${formatQuotaUsage(fullest)}, below GUARD_QUOTA_USAGE (${formatPercent(quotaUsage)})`);
  if (isAboutToFill(situation) && allowsShortening(policy)) {
    if (seen.isLoopConfirmed === undefined) return observe('isLoopConfirmed');
    if (seen.isLoopConfirmed) return stopLoop(situation, fullest);
  }
  if (assessment) return decideRescue(assessment, seen.sample ?? assessment.estimate, policy);
  return isAssessmentDue(situation) ? observe('assessment') : { name: 'leave' };
}

/**
 * Removes now what a rescue would remove at NOSPACE. The loop reuses the freed pages, so only a file that the next large write
 * would push over its quota is worth the pauses.
 */
function stopLoop({ state, seen, policy: { orders } }: Situation, fullest: FullestMember): Action {
  const lead = formatDuration(computeLead(state, seen.facts, seen.everyMs) / 1000);
  const reason = `${formatQuotaUsage(fullest)}, and history would fill it within ${lead}`;
  const run = { name: 'run', loop: 'recent', reason, orders: { ...orders, stopsLoop: true } } as const;
  if (getVoters(seen.probe).length > 1 && fullest.usage >= MAX_USAGE) return run;
  const noDefrag = 'no defragmentation, because a write loop reuses the freed pages';
  return { ...run, name: 'compact', orders: { ...run.orders, noDefrag } };
}
