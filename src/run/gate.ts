import type { VerifiedBackup } from '../backup/verify.ts';
import type { Config } from '../config/config.ts';
import { listMessages } from '../errors.ts';
import { wasAtNoSpace } from '../etcd/alarms.ts';
import type { Permit } from '../etcd/client/connection.ts';
import { awaitApproval, BEFORE_A_CHANGE, type Wait } from '../etcd/cluster/recheck.ts';
import { type ClusterStatus, isCurrent, type Verdict } from '../etcd/types.ts';
import { compareBeforeChange } from './comparison.ts';
import type { Run } from './context.ts';
import { areVotersWell, recheckStep } from './plan/plan.ts';
import type { ChangingStep } from './plan/steps.ts';

/** What every change of the cluster requires: a verified backup, or the operator's confirmation that none is wanted. */
export type BackupGuarantee = VerifiedBackup | ConfirmedSkip;

/** Not exported, so that only `findConfirmedSkip` can create a `ConfirmedSkip`. */
const CONFIRMED = Symbol('confirmed');

interface ConfirmedSkip {
  readonly kind: 'skip-confirmed';
  readonly [CONFIRMED]: true;
}

/** Returns a guarantee if backups are off, and `BACKUP_SKIP_CONFIRMED` is true. */
export const findConfirmedSkip = ({ backup }: Pick<Config, 'backup'>): ConfirmedSkip | undefined =>
  !backup.enabled && backup.skipConfirmed ? { kind: 'skip-confirmed', [CONFIRMED]: true } : undefined;

/** Issues the permits of one step. */
export interface Gate {
  readonly guarantee: BackupGuarantee;
  /**
   * Reads the cluster again, applies the step's rules again, and checks that this run holds the lock and has compared the
   * members' current data. Call it before each change.
   * @throws Failure `refused`, `step`
   */
  requestPermit(): Promise<Permit>;
  /**
   * Waits until the step's rules allow a change, and returns the cluster's status without a permit.
   * @throws Failure `refused`
   */
  waitUntilSafe(wait?: Wait): Promise<ClusterStatus>;
  /**
   * Like `waitUntilSafe`, for the start of a step. If only a join or an upgrade forbids a change, and the step has none to
   * make, it only warns.
   * @returns undefined if the step is skipped
   */
  begin(hasWork: (cluster: ClusterStatus) => boolean, wait?: Wait): Promise<ClusterStatus | undefined>;
}

const RESTART_MS = 60_000;

/**
 * A healthy period would prolong the outage, and may never come: a k3s server that cannot write exits within seconds, again
 * and again. Instead, every member has to apply a new entry.
 */
const adaptToNospace = ({ steadyMs, timeoutMs }: Wait, { defrag }: Config): Wait => ({
  steadyMs: 0,
  needsNewEntry: steadyMs > 0,
  timeoutMs: Math.max(timeoutMs, Math.min(defrag.timeoutMs, RESTART_MS)),
});

/** The only source of permits, and so the only way for a run to change the cluster. */
export function openGate(step: ChangingStep, run: Run, guarantee: BackupGuarantee): Gate {
  const { client, config, lock, log, recorder, signal } = run;
  const recheck = (current: ClusterStatus): Verdict => recheckStep(step, run.cluster, current, config);
  const waitUntilSafe = (wait = BEFORE_A_CHANGE, decide = recheck): Promise<ClusterStatus> =>
    awaitApproval(
      { client, planned: run.cluster, decide, log, signal },
      wasAtNoSpace(run) ? adaptToNospace(wait, config) : { ...wait, atNoSpace: adaptToNospace(wait, config) },
    );
  return {
    guarantee,
    async requestPermit() {
      if (!isCurrent(run.cluster.hashes)) await compareBeforeChange(run, await waitUntilSafe());
      const cluster = await waitUntilSafe();
      await lock.ensure();
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the one place in a run that issues permits
      return { cluster } as Permit;
    },
    waitUntilSafe,
    async begin(hasWork, wait) {
      const cluster = await waitUntilSafe(wait, (now) =>
        hasWork(now) || !areVotersWell(run.cluster, now) ? recheck(now) : { kind: 'go' },
      );
      const verdict = recheck(cluster);
      if (verdict.kind === 'go') return cluster;
      if (!listMessages(recorder.state.warnings).includes(verdict.reason))
        recorder.warnAndLog(verdict.code, verdict.reason);
      return undefined;
    },
  };
}
