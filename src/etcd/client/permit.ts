import type { ClusterStatus } from '../types.ts';

/** Not exported, so that no other file can write a `Permit` without a type assertion, which the linter refuses. */
declare const PERMIT: unique symbol;

/** Proof that one change of the cluster is safe now. In a run, only `src/run/gate.ts` issues it. Do not keep it for a later change. */
export interface Permit {
  readonly [PERMIT]: true;
  /** The cluster as it was read for this permit. */
  readonly cluster: ClusterStatus;
}
