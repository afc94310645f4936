import type { OwnData } from '../data/member-data.ts';
import type { Diagnosis } from './diagnosis.ts';
import { formatMembers, hasQuorum } from './members.ts';

/** What is known about an etcd that is not running. */
export interface Outage {
  own: OwnData;
  dataDir: string;
  /** A directory, or a command. */
  log: string;
  fatalLine: string;
}

export const adviseOnDataDir = (dataDir: string): string =>
  `Its data directory is ${dataDir}. First check that this path is correct, and that its disk is mounted.`;

/** A restore does help a member with intact data if its cluster has removed it, or was replaced. */
export const isProbablyNeedless = ({ clusters }: Diagnosis, own: OwnData): boolean =>
  typeof own !== 'string' &&
  own.damage === undefined &&
  clusters
    .filter((one) => one.id !== undefined && hasQuorum(one))
    .every(({ members }) => members.some(({ id }) => id === own.memberId));

/** One message for every cause, to be read before a question. */
export function describeOutage(diagnosis: Diagnosis, { own, dataDir, log, fatalLine }: Outage): string {
  const { probe, peers, healthyCluster } = diagnosis;
  // An etcd that fails on an empty directory leaves a database without members.
  const isEmpty = diagnosis.own.members.length === 0;
  // A member that is behind its leader, as after the rollback of a VM, exits although its files are intact.
  const exception = healthyCluster
    ? ', unless the log shows that this member has lost writes'
    : ', unless a majority of the members is lost or damaged';
  const lines = [
    `etcd on this node is not running (${probe.detail}). Its log: ${log}`,
    fatalLine && `Its last fatal line: ${fatalLine}`,
    isEmpty && adviseOnDataDir(dataDir),
    isEmpty &&
      !diagnosis.isRestored &&
      healthyCluster?.members.length === 1 &&
      `${formatMembers(healthyCluster.running)} runs alone. If you have not restored it, it may have started empty: run etcd-upkeep restore there first.`,
    isProbablyNeedless(diagnosis, own) &&
      `Its data looks intact, so a restore probably does not help${peers.length > 0 ? exception : ''}. First check the machine, ` +
        "kubelet or etcd's unit, and etcd's settings: docs/troubleshooting.md#etcd-does-not-start",
  ];
  return `${lines.filter(Boolean).join('\n')}\n\n`;
}
