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
  describeOwnData,
  describeProposal,
  type Sources,
} from '../plan/source.ts';
import { adviseOnDataDir } from '../plan/outage.ts';
import { findReasonToLeave, isClusterStalled, readPeerRevisions } from './diagnose.ts';
import { describeDifference } from './node-records.ts';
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
  const difference = await describeDifference(target, diagnosis, sources.backups, context);
  if (difference)
    print(
      `${difference}So no member is proposed. If you know which one is right, run etcd-upkeep restore --from-member on its node.\n`,
    );
  if (source === 'backup' || difference) {
    const { outage, hasData } = diagnosis;
    print(outage?.text ?? '');
    // The plan repeats it only as a reason to say no, and damage is none.
    if (outage && hasData && typeof own === 'string') outage.text = '';
    return pickFromList(target, diagnosis, sources.backups, context, source !== 'backup');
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
): Promise<Sources> {
  const data = typeof own === 'string' ? undefined : own;
  const emptied = diagnosis.newerData && diagnosis.healthyCluster;
  const [best] = await readPeerRevisions(
    target,
    diagnosis.clusters.filter((one) => one !== emptied),
  );
  const backups = await listRestorableBackups(context, (data ?? diagnosis.own.data)?.clusterId).catch(
    (error: unknown) => {
      if (!(error instanceof Failure) || chooseSource({ own, best, backups: [] }) === 'backup') throw error;
      context.signal.throwIfAborted();
      context.note(`the backups could not be listed: ${error.message}`);
      return [];
    },
  );
  if (data === undefined) return { own, best, backups };
  // If the cluster ID was lost with the WAL, a backup that one of the members has sent still has it.
  const related = backups.find(({ facts }) => data.members.some(({ id }) => id === facts.memberId));
  return { own: { ...data, clusterId: data.clusterId ?? related?.clusterId }, best, backups };
}
