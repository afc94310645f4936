import type { CommandContext } from '../../cli/output.ts';
import { Failure } from '../../errors.ts';
import type { RestoreArguments } from '../arguments.ts';
import {
  type Diagnosis,
  findOwnCluster,
  findReasonToRejoin,
  isBehindBackups,
  mayHaveLostData,
  refuseHealthy,
} from '../plan/diagnosis.ts';
import { listRestorableBackups, tryListBackups } from '../backups.ts';
import type { Target } from '../target.ts';
import type { OwnData } from '../data/member-data.ts';
import {
  chooseSource,
  describeAlternative,
  describeOddMembers,
  describeOwnData,
  describeProposal,
  type Sources,
  UNDECIDED_MEMBERS,
} from '../plan/source.ts';
import { adviseOnDataDir } from '../plan/outage.ts';
import { findOddMembers, isUndecided } from './better-data.ts';
import { findReasonToLeave, isClusterStalled, readPeerRevisions } from './diagnose.ts';
import { examineOwnData } from './own-data.ts';
import { pickFromList } from './pick-backup.ts';

/** The arguments that carry out a remedy. */
export interface Remedy
  extends Partial<Pick<RestoreArguments, 'join' | 'fromMember' | 'which' | 'replaceHealthy'>> {
  /** etcd on this node is healthy only because it has started a new, empty cluster. */
  lostData?: true;
  /** The member's data, if it was compared with the other sources and is the newest. */
  proposedData?: OwnData;
  /** Why the chosen source may be the wrong one. The plan repeats it before its prompt. */
  caveat?: string | undefined;
  /** Whether the operator has only accepted the default of the list. */
  isDefault?: boolean;
}

/** Explains the state of the cluster, and proposes the remedy that loses least. The remedy then shows its plan. */
export async function proposeRemedy(
  target: Target,
  diagnosis: Diagnosis,
  { replaceHealthy }: RestoreArguments,
  context: CommandContext,
): Promise<Remedy> {
  const { print } = context;
  if (replaceHealthy && (diagnosis.isHealthy || findOwnCluster(diagnosis)))
    return pickFromList(
      target,
      diagnosis,
      await listRestorableBackups(context, diagnosis.own.data?.clusterId),
      context,
    );

  if (await isClusterStalled(target, diagnosis)) {
    print('etcd has a quorum, but does not apply requests.\n');
    const remedy = await proposeSource(target, diagnosis, { replaceHealthy: true, isStalled: true }, context);
    return { ...remedy, replaceHealthy: true };
  }

  const reason = (await findReasonToLeave(target, diagnosis)) ?? findReasonToRejoin(diagnosis);
  if (reason && !diagnosis.newerData) {
    print(`Proposed: --join, because ${reason}.\n\n`);
    return { join: true };
  }

  const missed = mayHaveLostData(diagnosis)
    ? await tryListBackups(context, diagnosis.own.data?.clusterId)
    : [];
  if (isBehindBackups(diagnosis, missed)) {
    print(
      `etcd on this node is healthy, but its revision is lower than that of its backups: it has lost its data.\n${adviseOnDataDir(target.member.dataDir)}\n`,
    );
    return { ...(await pickFromList(target, diagnosis, missed, context)), lostData: true };
  }
  if (!replaceHealthy) refuseHealthy(diagnosis);
  return proposeSource(target, diagnosis, { replaceHealthy }, context);
}

async function proposeSource(
  target: Target,
  diagnosis: Diagnosis,
  { replaceHealthy, isStalled = false }: { replaceHealthy: boolean; isStalled?: boolean },
  context: CommandContext,
): Promise<Remedy> {
  const { print } = context;
  const own = diagnosis.outage?.own ?? (await examineOwnData(target, context));
  print(describeOwnData(diagnosis, own));
  const sources = await gatherSources(target, diagnosis, own, context);
  const source = chooseSource(sources, isStalled);
  if (source === 'backup') {
    const { outage, hasData } = diagnosis;
    print(outage?.text ?? '');
    // The plan repeats it only as a reason to say no, and damage is none.
    if (outage && hasData && typeof own === 'string') outage.text = '';
    return pickFromList(target, diagnosis, sources.backups, context, sources.doubt);
  }
  print(describeProposal(source, sources, new Date(), replaceHealthy));
  if (source === 'peer') return { join: true };
  const caveat = source === 'database' ? describeAlternative(sources.backups, new Date()) : undefined;
  return { fromMember: true, proposedData: sources.own, caveat };
}

/** @throws Failure if the backups cannot be listed, and there is no other source */
async function gatherSources(
  target: Target,
  diagnosis: Diagnosis,
  own: OwnData,
  context: CommandContext,
): Promise<Sources & { doubt?: string | undefined }> {
  const data = typeof own === 'string' ? undefined : own;
  const emptied = diagnosis.newerData && diagnosis.healthyCluster;
  const peers = await readPeerRevisions(
    target,
    diagnosis.clusters.filter((one) => one !== emptied),
  );
  const backups = await listRestorableBackups(context, (data ?? diagnosis.own.data)?.clusterId).catch(
    (error: unknown) => {
      if (!(error instanceof Failure) || chooseSource({ own, best: peers[0], backups: [] }) === 'backup')
        throw error;
      context.signal.throwIfAborted();
      context.note(`the backups could not be listed: ${error.message}`);
      return [];
    },
  );
  // The newest backup can be of the wrong member, so being newer than it proves nothing.
  if (await isUndecided(target, diagnosis, backups[0])) {
    context.print(UNDECIDED_MEMBERS);
    return { own: 'it is no source', best: undefined, backups };
  }
  const hasLoss = backups.some(({ isBeforeLoss, isAfterLoss }) => isBeforeLoss || isAfterLoss);
  const odd = hasLoss ? [] : await findOddMembers(target, diagnosis, backups);
  const best = peers.find(({ peer }) => !odd.includes(peer.id));
  context.print(describeOddMembers(odd, data, peers));
  if (data === undefined || odd.includes(data.memberId)) {
    const isNewer = data !== undefined && data.revision > (backups[0]?.revision ?? Infinity);
    const doubt = isNewer ? 'this member has newer data, although it differs' : undefined;
    return { own: 'it is no source', best, backups, doubt };
  }
  // If the cluster ID was lost with the WAL, a backup that one of the members has sent still has it.
  const related = backups.find(({ memberId }) => data.members.some(({ id }) => id === memberId));
  return { own: { ...data, clusterId: data.clusterId ?? related?.clusterId }, best, backups };
}
