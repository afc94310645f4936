import type { Code } from '../../codes.ts';
import type { Config } from '../../config/config.ts';
import { type Diagnostic, listMessages } from '../../errors.ts';

/** Whether a step will be done, and why. A step that is not done is `skipped` if that is normal, otherwise `refused`. */
export type Decision = { do: true; code?: undefined; reason: string } | Declined;
export type Declined = { do: false; status: 'skipped' | 'refused'; code: Code; reason: string };

export const proceed = (reason: string): Decision => ({ do: true, reason });
export const skip = (code: Code, reason: string): Declined => ({
  do: false,
  status: 'skipped',
  code,
  reason,
});
export const refuse = (code: Code, reason: string): Declined => ({
  do: false,
  status: 'refused',
  code,
  reason,
});

export const isRefused = (decision: Decision): decision is Declined =>
  !decision.do && decision.status === 'refused';

/** The decision for every step that changes the cluster, if the cluster has problems. */
export const refuseUnhealthy = (problems: readonly Diagnostic[]): Declined =>
  refuse('cluster-unhealthy', `the cluster is unhealthy: ${listMessages(problems).join('; ')}`);

/** What the guard tells a rescue. A rescue never waits for the lock, because the run that holds it does the same work. */
export interface Orders {
  /** GUARD_QUOTA_USAGE, if it is below DEFRAG_QUOTA_USAGE. The rescue defragments from that usage. */
  defragUsage?: number;
  /** History is about to fill etcd, so the rescue keeps the windows of NOSPACE. */
  stopsLoop?: boolean;
  /** Why the rescue leaves the defragmentation out, unless it finds NOSPACE. */
  noDefrag?: string;
}

/** The settings, and beside them the orders if the run is a rescue. */
export type RunConfig = Config & { orders?: Orders | undefined };

export const getLockWait = ({ orders, lock }: Policy): number => (orders ? 0 : lock.waitMs);

/** The part that the plan depends on. */
export type Policy = Pick<
  RunConfig,
  | 'orders'
  | 'isBackupOnly'
  | 'consistencyCheck'
  | 'lock'
  | 'backup'
  | 'compaction'
  | 'defrag'
  | 'alarmDisarm'
  | 'quotaBytes'
  | 'deadlineSeconds'
>;

/** Follows "the last backup" in a message, if the store may have only those of this node. */
export const formatScope = ({ backup }: Pick<Policy, 'backup'>): string =>
  backup.node === undefined ? '' : ' that this node can see';
