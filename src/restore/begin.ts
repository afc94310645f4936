import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { CommandContext } from '../cli/output.ts';
import { canPrompt, confirm } from '../cli/prompt.ts';
import { Failure } from '../errors.ts';
import type { RestoreOrigin } from '../etcd/restore-keys.ts';
import { describeNodeStore } from '../repository/doubt.ts';
import type { RestoreArguments } from './arguments.ts';
import { listBackupsQuietly } from './backups.ts';
import { checkClusterAccess } from './cluster/client.ts';
import { checkVersion } from './cluster/join.ts';
import { listReplaced } from './cluster/records.ts';
import type { MemberSettings } from './data/etcdutl.ts';
import { findRecoverableData } from './data/recoverable.ts';
import { DATA, nameOldData } from './data/swap.ts';
import { measureRecovery, unrecoverableError } from './from-member.ts';
import { checkFree } from '../util/fs.ts';
import { type Journal, prepareWork, removeTempFiles, removeWork } from './journal.ts';
import { refuseLinkedData } from './k3s.ts';
import { chooseRevision, estimateNewDataBytes, type RestorePlan } from './plan/backup.ts';
import {
  countPendingEntries,
  describeSurvivor,
  type Diagnosis,
  type PeerRevision,
  refuseForceNewCluster,
  refuseHealthy,
  refuseNewerPeer,
} from './plan/diagnosis.ts';
import { decideJoin, expiredTicketError, findTicketDoubt } from './plan/join.ts';
import {
  chooseToken,
  findSelf,
  formatInitialCluster,
  hasQuorum,
  mergePeers,
  toPeer,
} from './plan/members.ts';
import { adviseToCompare } from './plan/source.ts';
import {
  describeBackupPlan,
  describeDataSetAside,
  describeJoinPlan,
  describeRecoveryPlan,
  listNextSteps,
} from './plan/text.ts';
import { accessNode, describeDifference } from './preflight/node-records.ts';
import { checkCertificates } from './preflight/certificates.ts';
import { checkRequirements, planRestore } from './preflight/checks.ts';
import { isOnAnotherDisk, refuseChangedDataDirectory } from './preflight/data-directory.ts';
import {
  checkForNewerData,
  diagnose,
  findReasonToLeave,
  readPeerRevisions,
  waitForRestoreToBegin,
} from './preflight/diagnose.ts';
import { examineCluster, refuseEndedOutage } from './preflight/examine.ts';
import { planFiles, unpackFiles } from './preflight/files.ts';
import { examineOwnData } from './preflight/own-data.ts';
import { proposeRemedy, type Remedy } from './preflight/remedy.ts';
import { findSnapshotOnNode } from './source.ts';
import type { Target } from './target.ts';
import { decodeTicket, type Ticket, toMinorVersion } from './ticket.ts';

/** Diagnoses, shows the plan, and writes the journal if the operator agrees. Until then nothing is changed. */
export async function beginRestore(
  target: Target,
  given: RestoreArguments,
  context: CommandContext,
): Promise<Journal> {
  const ticket = given.ticket === undefined ? undefined : decodeTicket(given.ticket);
  const isBare = !hasSource(given) && !given.yes && canPrompt(context);
  const diagnosis = await examineCluster(target, given, context, { ticket, isBare });
  const chosen = { ...given, ...(isBare && (await proposeRemedy(target, diagnosis, given, context))) };
  if (chosen.lostData) diagnosis.isHealthy = false;
  if (chosen.join || ticket) return target.record(await planJoin(target, diagnosis, chosen, context, ticket));
  if (!chosen.replaceHealthy) refuseHealthy(diagnosis);
  refuseLinkedData(target);
  if (chosen.fromMember) await checkRequirements([], context);
  await prepareWork(target.home);
  try {
    return await target.record(
      await (chosen.fromMember ? planRecovery : planBackup)(target, diagnosis, chosen, context),
    );
  } catch (error) {
    // The files on a disk that was mounted meanwhile are not this command's.
    if (!(await isOnAnotherDisk(target)))
      await (target.getJournal() === undefined ? removeWork : removeTempFiles)(target.home);
    throw error;
  }
}

/** Whether the arguments say where the data comes from. */
export const hasSource = ({ which, before, join: joins, fromMember, ticket }: RestoreArguments): boolean =>
  joins || fromMember || (which ?? before ?? ticket) !== undefined;

async function planBackup(
  target: Target,
  first: Diagnosis,
  given: RestoreArguments & Remedy,
  context: CommandContext,
): Promise<Journal> {
  const now = new Date();
  const snapshot = await findSnapshotOnNode(target.node, given, context, accessNode(target, first));
  const which = given.before ? snapshot.name : (given.which ?? 'latest');
  await checkRequirements([snapshot.name], context);

  const files = target.member.isUnprovisioned
    ? await planFiles(target.node, target.member, snapshot, given.initialCluster)
    : undefined;
  if (files !== undefined) target.member = files.member;
  const plan = await planRestore(target, snapshot, given, now);
  // The backup's own key will verify its tokens.
  if (files?.files.some(({ path }) => path.endsWith('/sa.pub'))) plan.foreignTokens = [];

  const diagnosis = await diagnoseWithBackupMembers(target, first, plan);
  if (!given.replaceHealthy) refuseHealthy(await checkForNewerData(target, diagnosis, context));
  refuseForceNewCluster(target.member, diagnosis.peers.length > 0);
  const [best] = await readPeerRevisions(target, diagnosis.clusters, true);
  const revision = chooseRevision(findHighestRevision(target, diagnosis, plan, best), now);

  context.print(
    describeBackupPlan(plan, target, diagnosis, now, given.yes || given.accept) +
      (files?.text ?? '') +
      describeSurvivor(diagnosis, best, plan.revision) +
      (which === 'latest' || given.before ? describeNodeStore(target.node.root, context) : ''),
  );
  await confirmPlan(target, diagnosis, given, context, plan.revision);

  await unpackFiles(target.node.root, files?.files ?? plan.files);
  const member = createMemberSettings(target, diagnosis, plan.knownIds, now);
  const ticket = createTicket(target, plan, member, revision);
  return {
    ...createJournal(diagnosis, snapshot.name, listNextSteps(target, diagnosis, plan)),
    method: 'backup',
    phase: 'build',
    asked: which,
    replacesQuorum: given.replaceHealthy || diagnosis.clusters.some(hasQuorum),
    snapshot: resolve(plan.file),
    // The other nodes join a new machine with kubeadm.
    ...(plan.members.length > 1 && !target.member.isUnprovisioned && { ticket }),
    member,
    revision,
    bumpRevision: revision - plan.revision,
    origin: await findOrigin(target, diagnosis, plan, given),
  };
}

/** The backup can name members that this node has forgotten. */
async function diagnoseWithBackupMembers(
  target: Target,
  first: Diagnosis,
  plan: RestorePlan,
): Promise<Diagnosis> {
  const all = mergePeers([toPeer(target.member)], plan.members, plan.backupMembers, first.peers);
  if (all.length <= first.peers.length + 1) return first;
  return {
    ...(await diagnose(target, all)),
    ...(first.outage && { outage: first.outage }),
    isHealthy: first.isHealthy,
  };
}

/** The highest revision that a client may have seen. */
function findHighestRevision(
  target: Target,
  { own }: Diagnosis,
  plan: RestorePlan,
  peer: PeerRevision | undefined,
): number {
  const known = [
    plan.revision,
    plan.compared.currentRevision,
    own.data?.revision,
    peer?.revision,
    target.getJournal()?.revision,
  ];
  return Math.max(...known.map((revision) => revision ?? 0));
}

const createTicket = (
  { member }: Target,
  plan: RestorePlan,
  { token }: MemberSettings,
  revision: number,
): Ticket => ({
  format: 2,
  backup: plan.snapshot.name,
  initialCluster: formatInitialCluster(plan.members),
  token,
  bumpRevision: revision,
  etcd: toMinorVersion(member.version),
});

/** The backup's cluster is a predecessor only if this node was its member. Otherwise the restore may create a clone. */
async function findOrigin(
  target: Target,
  { own }: Diagnosis,
  { snapshot: { name, backup, source }, backupMembers }: RestorePlan,
  { anotherCluster }: RestoreArguments,
): Promise<RestoreOrigin> {
  const restored = backup?.clusterId && findSelf(target.member, backupMembers) ? [backup.clusterId] : [];
  const predecessors = anotherCluster
    ? []
    : [...(await listReplaced(target, own.data?.clusterId)), ...restored];
  return { predecessors, ...(backup && { backup: name }), ...(source && { source }) };
}

async function planRecovery(
  target: Target,
  diagnosis: Diagnosis,
  given: RestoreArguments & Remedy,
  context: CommandContext,
): Promise<Journal> {
  const { data, work } = target;
  const now = new Date();
  const own =
    given.proposedData ??
    diagnosis.outage?.own ??
    (await examineOwnData(target, context, diagnosis.isHealthy));
  if (typeof own === 'string') throw unrecoverableError(target, own, 'Use another member, or a backup');
  // The flag promises the writes in the WAL. Only a proposal, which has compared the backups, leaves them out.
  const found = diagnosis.own.data;
  const lacksWrites = !found || countPendingEntries(found) > 0 || own.appliedIndex < found.appliedIndex;
  if (!own.wal && !given.proposedData && lacksWrites)
    throw unrecoverableError(
      target,
      String(own.damage),
      `To compare its database with the other sources, run etcd-upkeep restore in a terminal. Or restore the file ${target.node.toHostPath(own.database)}`,
    );
  const [best] = await readPeerRevisions(target, diagnosis.clusters);
  context.print(await describeDifference(target, diagnosis, await listBackupsQuietly(context), context));
  refuseNewerPeer(own, best, given.replaceHealthy);
  refuseForceNewCluster(target.member, diagnosis.peers.length > 0);
  await checkCertificates(target, now);
  await checkFree(data, await measureRecovery(join(data, DATA), own));
  context.print(describeRecoveryPlan(target, diagnosis, own, new Date(), given.yes || given.accept));
  await confirmPlan(target, diagnosis, given, context, own.revision);
  return {
    ...createJournal(diagnosis, `the data of ${target.member.name}`, listNextSteps(target, diagnosis)),
    method: 'from-member',
    phase: 'stop',
    asked: '--from-member',
    replacesQuorum: given.replaceHealthy || diagnosis.clusters.some(hasQuorum),
    snapshot: join(work, 'snapshot.db'),
    member: createMemberSettings(target, diagnosis, [...own.members, ...own.removedMembers], now),
    revision: chooseRevision(best?.revision ?? 0, now),
    bumpRevision: 0, // set when the WAL has been applied
    origin: { predecessors: own.clusterId ? [own.clusterId] : [] },
    ...(!own.wal && { isDatabaseAlone: true }),
  };
}

async function planJoin(
  target: Target,
  diagnosis: Diagnosis,
  given: RestoreArguments,
  context: CommandContext,
  ticket: Ticket | undefined,
): Promise<Journal> {
  const { member, k3s, data } = target;
  if (k3s && member.peerTls === undefined)
    throw new Failure(
      'configuration',
      'restore-no-etcd',
      `this machine has no certificates of the cluster: add it as a new server, with ${k3s.program}'s settings server and token`,
    );
  const { waitsForRestore, fields } = decideJoin(member, diagnosis, given, ticket);
  const doubt = ticket && findTicketDoubt(diagnosis, ticket);
  if (doubt === 'used' || (doubt && (await findReasonToLeave(target, diagnosis)) === undefined))
    throw expiredTicketError(doubt);
  if (diagnosis.healthyCluster !== undefined) await checkVersion(target, diagnosis.healthyCluster);
  await checkCertificates(target, new Date());
  if (diagnosis.healthyCluster !== undefined) await checkClusterAccess(target, diagnosis.healthyCluster);
  await checkFree(data, estimateNewDataBytes(0));
  context.print(describeJoinPlan(target, diagnosis));
  await confirmPlan(
    target,
    diagnosis,
    { ...given, caveat: await describeOldData(target, diagnosis) },
    context,
  );
  if (waitsForRestore) await waitForRestoreToBegin(target, diagnosis);
  const backup = ticket?.backup ?? `${member.name} from its peers`;
  return { ...createJournal(diagnosis, backup, []), method: 'join', phase: 'stop', ...fields };
}

async function describeOldData(target: Target, diagnosis: Diagnosis): Promise<string> {
  if (!diagnosis.hasData) return '';
  const own = diagnosis.outage?.own ?? (await findRecoverableData(target, true));
  // Without a WAL, the database shows when etcd last wrote.
  const dated = typeof own === 'string' ? own : { modifiedAt: (await stat(own.database)).mtime, ...own };
  return describeDataSetAside(diagnosis, dated, new Date());
}

/** Prints the reasons to say no last, so that they are next to the question. */
async function confirmPlan(
  target: Target,
  diagnosis: Diagnosis,
  given: RestoreArguments & Remedy,
  context: CommandContext,
  sourceRevision = 0,
): Promise<void> {
  context.print((given.caveat ?? '') + (diagnosis.outage?.text ?? ''));
  if (given.yes) return;
  if (!given.join && !given.ticket) context.print(adviseToCompare(diagnosis));
  await confirm(context, target);
  await refuseChangedDataDirectory(target);
  await refuseEndedOutage(target, diagnosis, given, context, sourceRevision);
}

function createJournal({ hasData, peers }: Diagnosis, backup: string, afterwards: string[]) {
  const startedAt = new Date().toISOString();
  const oldData = nameOldData(startedAt);
  return { format: 2, backup, startedAt, oldData, hadNoData: !hasData, afterwards, peers } as const;
}

/** The first node starts as the only member. */
const createMemberSettings = (
  { member }: Target,
  { peers }: Diagnosis,
  known: { id: string }[],
  now: Date,
): MemberSettings => ({
  name: member.name,
  peerUrls: member.peerUrls,
  initialCluster: formatInitialCluster([toPeer(member)]),
  token: chooseToken(member, peers.length > 0 ? [] : known, now),
});
