import type { Alarm, ClusterStatus } from './types.ts';

/**
 * The status from the start of a run. NOSPACE can begin or end after it, so `isAtNoSpace` does not accept this type.
 * The field exists only for the compiler.
 */
export type InspectedStatus = ClusterStatus & { readonly isInspection?: true };

interface Alarms {
  readonly alarms: readonly Alarm[];
  readonly isInspection?: never;
}

/** The IDs of the members that have raised NOSPACE. */
export const listFullMembers = ({ alarms }: Alarms): string[] =>
  alarms.filter(({ type }) => type === 'NOSPACE').map(({ memberId }) => memberId);

/** Whether etcd refuses writes. In a step, get the current status from the gate. */
export const isAtNoSpace = (cluster: Alarms): boolean => listFullMembers(cluster).length > 0;

/** Whether etcd refused writes when the run inspected it, before its backup. */
export const wasAtNoSpace = ({ cluster }: { readonly cluster: ClusterStatus }): boolean =>
  isAtNoSpace(cluster);
