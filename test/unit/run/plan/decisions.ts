import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Code } from '../../../../src/codes.ts';
import type { Environment } from '../../../../src/config/environment.ts';
import type { Alarm, ClusterStatus } from '../../../../src/etcd/types.ts';
import type { Decision } from '../../../../src/run/plan/decision.ts';
import { createPlan } from '../../../../src/run/plan/plan.ts';
import { loadPolicy, toMemberId } from '../../../support/etcd/cluster-status.ts';

type Verdict = 'do' | `${'skipped' | 'refused'} ${Code}`;

export const NO_BACKUP = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' };

export const plan = (cluster: ClusterStatus, env: Environment = {}) => createPlan(cluster, loadPolicy(env));

export const raiseAlarms = (type: Alarm['type'], ...names: string[]): { alarms: Alarm[] } => ({
  alarms: names.map((name) => ({ memberId: toMemberId(name), type })),
});

export const toVerdict = (decision: Decision): Verdict =>
  decision.do ? 'do' : `${decision.status} ${decision.code}`;

/** Asserts the verdict of each case, and compares the reasons with a snapshot. */
export function assertDecisions(t: TestContext, cases: Record<string, [Decision, Verdict]>): void {
  const entries = Object.entries(cases);
  for (const [name, [decision, verdict]] of entries) assert.equal(toVerdict(decision), verdict, name);
  t.assert.snapshot(Object.fromEntries(entries.map(([name, [{ reason }]]) => [name, reason])));
}
