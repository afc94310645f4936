import { formatScope } from '../../run/plan/decision.ts';
import { MAX_USAGE } from '../../run/plan/quota.ts';
import { formatDuration } from '../../util/format.ts';
import type { Action, Observed } from './action.ts';
import {
  canStopLoopLater,
  hasGrown,
  isBackingOff,
  isNewDanger,
  mayRunUrgently,
  type Situation,
} from './next.ts';
import { type GuardPolicy, URGENT_USAGE } from './rescue.ts';
import { hasRoom } from './state.ts';
import { decideOnSteadyFile } from './steady.ts';

interface Postponement {
  name: string;
  /** `if-looping`: it applies while updates would fill etcd within five minutes, which takes three seconds to observe. */
  applies(situation: Situation, wanted: Action): boolean | 'if-looping';
  /** The action that replaces the wanted one, with the sentence that explains it. */
  instead(situation: Situation, wanted: Action): Action;
}

const TOO_SOON = 'no second run so soon';

/** Everything that puts off a rescue or its pause. The first one that applies wins. */
export const POSTPONEMENTS: readonly Postponement[] = [
  {
    name: 'backoff',
    applies(situation, wanted) {
      const { state, seen } = situation;
      if (seen.facts.isAtNoSpace) return wanted.name === 'run' && !mayRunUrgently(state, seen.now);
      const assesses = wanted.name === 'observe' && wanted.what === 'assessment' && !isNewDanger(situation);
      return assesses && isBackingOff(state, seen.now, !isBelow(URGENT_USAGE, seen));
    },
    instead: () => ({ name: 'wait', reason: 'the last run failed, or did not help' }),
  },
  {
    // The loop may go on, and then needs the free pages again. The pause ends early if other writes have taken them.
    name: 'after-loop',
    applies: ({ seen, policy }) =>
      isInPause(seen.assessment?.lastLoop, seen, policy) &&
      isBelow(MAX_USAGE, seen) &&
      (hasRoom(seen.facts, policy.guard) || 'if-looping'),
    instead: ({ seen }) => ({
      name: 'wait',
      message: TOO_SOON,
      loop: 'recent',
      reason: `the last rescue, ${formatAgo(seen, seen.assessment?.lastLoop)}, was for a write loop, which reuses the free pages (GUARD_MIN_PAUSE)`,
    }),
  },
  {
    // Each run takes a backup, so one with an unknown gain waits at any usage.
    name: 'min-pause',
    applies: ({ seen, policy }, wanted) =>
      isInPause(seen.assessment?.lastRescue, seen, policy) &&
      (isBelow(URGENT_USAGE, seen) || (wanted.name === 'run' && !wanted.gain)),
    instead: ({ state, seen, policy }) => ({
      name: 'wait',
      message: TOO_SOON,
      reason: `the last rescue${formatScope(policy)} was ${formatAgo(seen, seen.assessment?.lastRescue)} (GUARD_MIN_PAUSE)`,
      // Without growth, the message of the last rescue has said it all.
      isPosted: state.mode !== 'once' && hasGrown(state, seen.facts, seen.facts.usage),
    }),
  },
  {
    name: 'steady-file',
    applies: (situation, wanted) => decideOnSteadyFile(situation, wanted) !== undefined,
    instead: (situation, wanted) => decideOnSteadyFile(situation, wanted) ?? wanted,
  },
  {
    // A run that only returns free pages would not delay NOSPACE, and the guard could not stop the loop meanwhile. A file at its
    // quota cannot wait, because it could not show a loop by growing.
    name: 'wait-for-loop',
    applies: ({ seen, policy }, wanted) =>
      wanted.name === 'run' &&
      wanted.gain !== undefined &&
      seen.sample?.includesHistory !== false &&
      wanted.gain.compactable < policy.defrag.minReclaimBytes &&
      isBelow(MAX_USAGE, seen) &&
      'if-looping',
    instead({ state, seen: { fullest, facts, sample }, policy }) {
      const reason =
        'fast updates are reusing the free pages, so a defragmentation waits until they slow down';
      // An ordinary burst looks like a write loop, so that is worth a warning only once it takes more room.
      const isBurst = hasRoom(facts, policy.guard) && !hasGrown(state, facts, fullest?.usage);
      return sample && isBurst ? { name: 'wait', loop: 'awaited', reason } : { name: 'warn', reason };
    },
  },
];

/** @returns undefined if the wanted action can go ahead */
export function postpone(situation: Situation, wanted: Action): Action | undefined {
  const { isLooping } = situation.seen;
  for (const one of POSTPONEMENTS) {
    const applies = one.applies(situation, wanted);
    if (applies === 'if-looping' && isLooping === undefined && canStopLoopLater(situation))
      return { name: 'observe', what: 'isLooping' };
    if (applies === true || (applies && isLooping))
      return { ...one.instead(situation, wanted), postponement: one.name };
  }
  return undefined;
}

const isInPause = (last: Date | undefined, { date }: Observed, { guard }: GuardPolicy): boolean =>
  last !== undefined && date.getTime() - last.getTime() < guard.minPauseMs;

const isBelow = (usage: number, { fullest }: Observed): boolean => !!fullest && fullest.usage < usage;

const formatAgo = ({ date }: Observed, last = date): string =>
  `${formatDuration((date.getTime() - last.getTime()) / 1000)} ago`;
