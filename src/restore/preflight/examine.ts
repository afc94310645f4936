import { join } from 'node:path';
import type { CommandContext } from '../../cli/output.ts';
import type { RestoreArguments } from '../arguments.ts';
import { tryListBackups } from '../backups.ts';
import { parseHost } from '../cluster/peers.ts';
import { readMemberData } from '../data/member-data.ts';
import { DATA } from '../data/swap.ts';
import { findFatalLine } from '../host/logs.ts';
import { type Diagnosis, findOwnCluster, isBehindBackups } from '../plan/diagnosis.ts';
import { refusalError, unverifiableError } from '../plan/errors.ts';
import { formatMembers, parseInitialCluster } from '../plan/members.ts';
import type { Target } from '../target.ts';
import type { Ticket } from '../ticket.ts';
import {
  addUnlistedPeers,
  checkForNewerData,
  diagnose,
  examineOutage,
  findReasonToLeave,
  isClusterStalled,
} from './diagnose.ts';
import type { Remedy } from './remedy.ts';

// Examines the cluster before the plan, and again after the prompt.

/** Gathers the facts for a proposal and a plan. @param isBare whether the command will propose the source */
export async function examineCluster(
  target: Target,
  given: RestoreArguments,
  context: CommandContext,
  { ticket, isBare }: { ticket: Ticket | undefined; isBare: boolean },
): Promise<Diagnosis> {
  const named = given.host === undefined ? undefined : [parseHost(given.host, target.member)];
  // Read first: an etcd that starts while the diagnosis listens on the peer port logs that as its error.
  const fatalLine = await findFatalLine(target);
  let diagnosis = await diagnose(target, ticket ? parseInitialCluster(ticket.initialCluster) : named);
  if (isBare) diagnosis = await addUnlistedPeers(target, diagnosis);
  diagnosis = await examineOutage(target, diagnosis, given, fatalLine, context);
  const mayAdviseJoin = isBare || !(given.join || ticket || given.replaceHealthy);
  return mayAdviseJoin ? checkForNewerData(target, diagnosis, context) : diagnosis;
}

/**
 * etcd can come back while the operator reads the plan.
 * @param sourceRevision that of the data to restore; 0 for a join
 * @throws Failure `refused` if the outage has ended since the diagnosis `before`
 */
export async function refuseEndedOutage(
  target: Target,
  before: Diagnosis,
  given: RestoreArguments & Remedy,
  context: CommandContext,
  sourceRevision: number,
): Promise<void> {
  if (before.isHealthy || given.replaceHealthy || given.ticket || target.member.isUnprovisioned) return;
  // The data is read last, because etcd may create it during the probes.
  const now = {
    ...(await diagnose(target, before.peers)),
    own: await readMemberData(join(target.data, DATA)),
  };
  if (now.probe.failure === 'rejected') throw unverifiableError(now.probe.detail);

  const hasStartedEmpty = async (): Promise<boolean> => {
    const revision = now.own.data?.revision ?? Infinity;
    // In the same Raft term, etcd has not restarted on other data.
    if (given.lostData && now.own.data?.wal.term === before.own.data?.wal.term) return true;
    if (revision < (before.own.data?.revision || sourceRevision)) return true;
    if (now.own.members.length !== 1) return false;
    if (given.join) return true;
    // The source alone can mislead: the backup of an undone restore has a higher revision than intact data.
    const backups = await tryListBackups(context, now.own.data?.clusterId);
    return backups.length > 0 ? isBehindBackups(now, backups) : revision < sourceRevision;
  };
  const cluster = given.join ? undefined : findOwnCluster(now);
  let returned: string | undefined;
  // From an etcd that has started empty, --from-member would recover nothing.
  if (now.isHealthy && (given.fromMember || !(await hasStartedEmpty()))) returned = 'etcd on this node';
  // A peer that runs alone has started empty, or was restored. The phase `wait` reports it.
  else if (cluster && cluster.members.length > 1 && !cluster.problem)
    returned = `the cluster on ${formatMembers(cluster.running)}`;

  if (returned === undefined || (await isClusterStalled(target, now))) return;
  if (given.join && (await findReasonToLeave(target, now)) !== undefined) return;
  throw refusalError(
    'restore-cluster-healthy',
    `${returned} has become healthy, so the plan is outdated. Nothing was changed. ${adviseAfterOutage(given)}`,
  );
}

/** With --replace-healthy, a join would wait for a restore, and --from-member would recover the wrong data. */
function adviseAfterOutage(given: RestoreArguments): string {
  if (given.join)
    return 'This member is back, so nothing is needed. If its data is wrong, see "Replace a member": docs/troubleshooting.md#replace-a-member';
  return given.fromMember
    ? 'It may have started empty. To examine the cluster again, run etcd-upkeep restore without --from-member'
    : 'Check its data. Only if that is wrong or lost, add --replace-healthy';
}
