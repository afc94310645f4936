import { OTHER, OTHER_KEYS, type Usage } from '../bolt/usage/usage.ts';
import type { ObjectCounts } from '../etcd/client/objects.ts';
import type { Redactor } from '../util/redact.ts';
import { collectFacts, type RunFacts } from './facts.ts';
import type { RunState } from './state.ts';
import { summarizeRun } from './summary.ts';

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
  return { summary: summarizeRun(facts, state), ...facts };
}

/** Counts the objects in a backup. A resource that has only history left has none. */
export function countBackupObjects({ resources }: Pick<Usage, 'resources'>): ObjectCounts {
  const objects = resources.filter(({ resource, keys }) => resource !== OTHER_KEYS && keys > 0);
  const named = objects.filter(({ resource }) => resource !== OTHER);
  return {
    byResource: new Map(named.map(({ resource, keys }) => [resource, keys])),
    total: objects.reduce((sum, { keys }) => sum + keys, 0),
  };
}

/** What to do about Events that fill a database. */
export const EVENTS_ADVICE =
  'lower --event-ttl of kube-apiserver (default 1h), or keep them in another etcd with --etcd-servers-overrides';
