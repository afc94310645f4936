import type { Redactor } from '../util/redact.ts';
import { collectFacts, type RunFacts } from './facts.ts';
import type { RunState } from './state.ts';
import { addProgress, summarizeRun } from './summary.ts';

/** The last log line of a run. JSON leaves out what is undefined. `RunState` explains the fields that come from it. */
export interface Report extends RunFacts {
  /** One sentence for people: the outcome, its reason, and the number of warnings. */
  summary: string;
}

export function buildReport(
  state: RunState,
  finishedAt: Date,
  redact: Redactor['data'] = (it) => it,
): Report {
  const facts = redact(collectFacts(state, finishedAt));
  return { summary: summarizeRun(facts, state), ...facts, steps: addProgress(facts, state) };
}
