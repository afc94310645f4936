import type { OwnRepository } from '../backup/validate.ts';
import type { InspectedStatus } from '../etcd/alarms.ts';
import type { Comparison } from '../etcd/cluster/consistency.ts';
import type { ClusterClient } from '../etcd/cluster/discover.ts';
import type { Lock } from '../etcd/lock/lock.ts';
import type { RoleLock } from '../etcd/lock/role-lock.ts';
import type { Log } from '../log.ts';
import type { Store } from '../storage/store.ts';
import type { RunConfig } from './plan/decision.ts';
import type { Plan } from './plan/plan.ts';
import type { RunRecorder } from './recorder.ts';

/** What a run gets in addition to its configuration. */
export interface RunContext {
  /** The version of etcd-upkeep. */
  version: string;
  log: Log;
  recorder: RunRecorder;
  /** Aborted with an `Interrupted` when the process has to end. */
  signal: AbortSignal;
  /** Identifies this run to a person who finds its lock. */
  holder: string;
  /** Removes secrets from a string before it is stored: a manifest quotes what members report. */
  redact: (text: string) => string;
  /** True if `guard` started this run, and not a schedule or a person. */
  isRescue: boolean;
  /** True if that was `guard --every` without `--stay`, as in the static pod. */
  isGuardLoop?: boolean;
  /** The lock that `guard` has taken for this run at NOSPACE. */
  roleLock?: RoleLock | undefined;
}

/** A view of the run's `Planner`. The status and the plan change while the members are compared: during the backup, and in a gate. */
interface CurrentPlan {
  /** The inspected status, with what the comparison has found so far. The gate reads the members again before each change. */
  readonly cluster: InspectedStatus;
  readonly comparison: Comparison;
  readonly plan: Plan;
}

/** What the steps after the lock share. */
export interface Run extends RunContext, CurrentPlan {
  config: RunConfig;
  client: ClusterClient;
  clusterName: string;
  lock: Lock;
  store: Store;
}

/** Returns the fields together with a status and a plan that are always those of `source`. */
export const followPlan = <T extends object>(source: CurrentPlan, fields: T): T & CurrentPlan => ({
  ...fields,
  comparison: source.comparison,
  get cluster() {
    return source.cluster;
  },
  get plan() {
    return source.plan;
  },
});

/** Adds or replaces fields of a run. Unlike `{ ...run }`, the result still has the current plan. */
export const extendRun = <R extends Run, T extends object>(run: R, fields: T): R & T =>
  followPlan(run, { ...run, ...fields });

/** The backups of the run's cluster in a store. */
export const toRepository = ({
  store,
  config,
  cluster,
}: Pick<Run, 'store' | 'config' | 'cluster'>): OwnRepository => ({
  store,
  cluster: config.clusterName ?? cluster.id,
  clusterId: cluster.id,
  lineage: cluster.lineage,
});
