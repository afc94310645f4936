import { describeLoss } from '../backup/loss.ts';
import { Failure } from '../errors.ts';
import type { RestoreArguments } from './arguments.ts';
import { hasQuorum, type RunningCluster } from './cluster/peers.ts';
import { formatMembers } from './data/members.ts';
import {
  type Diagnosis,
  estimateRevision,
  findRecoverableData,
  readPeerRevisions,
  refuseHealthy,
} from './preflight/diagnose.ts';
import { findReasonToLeave } from './preflight/join.ts';
import type { Target } from './target.ts';
import { formatBytes, formatTime, formatWhen } from '../util/format.ts';
import { type CommandContext, formatTable } from '../cli/output.ts';
import { listRestorableBackups } from './source/find.ts';
import { promptUser } from '../cli/prompt.ts';

type Backup = Awaited<ReturnType<typeof listRestorableBackups>>[number];

/** The arguments that carry out a remedy. */
interface Remedy extends Partial<Pick<RestoreArguments, 'join' | 'fromMember' | 'which'>> {
  /** etcd on this node is healthy only because it has started a new, empty cluster. */
  lostData?: true;
}

const MAX_LISTED = 20;

/** Explains the state of the cluster, and chooses the remedy that loses least. The remedy then shows its plan. */
export async function chooseRemedy(
  target: Target,
  diagnosis: Diagnosis,
  { replaceHealthy }: RestoreArguments,
  context: CommandContext,
): Promise<Remedy> {
  const { print } = context;
  const { isHealthy, clusters, peers } = diagnosis;
  if (replaceHealthy && (isHealthy || findOwnCluster(diagnosis)))
    return { which: await pickFromList(target, await listRestorableBackups(context), context) };
  const reason = (await findReasonToLeave(target, diagnosis)) ?? findReasonToRejoin(diagnosis);
  if (reason) {
    print(`Proposed: --join, because ${reason}.\n\n`);
    return { join: true };
  }
  const missed = await listBackupsIfDataIsLost(diagnosis, context);
  if (missed !== undefined) {
    print(
      'etcd on this node is healthy, but its revision is lower than that of its backups: it has lost its data.\n',
    );
    return { which: await pickFromList(target, missed, context), lostData: true };
  }
  if (!replaceHealthy) refuseHealthy(diagnosis);

  const own = await findRecoverableData(target, diagnosis);
  const [best] = await readPeerRevisions(target, clusters);
  const state = typeof own === 'string' ? `cannot be used: ${own}` : `has revision ${own.revision}`;
  print(
    `${peers.length > 0 ? 'This member has no healthy quorum' : 'etcd is not healthy'}. The data of this member ${state}.\n`,
  );
  const revision = Math.max(best?.revision ?? 0, typeof own === 'string' ? 0 : estimateRevision(own));
  const backups = await listRestorableBackups(context).catch((error: unknown) => {
    if (!(error instanceof Failure) || revision === 0) throw error;
    context.signal.throwIfAborted();
    context.note(`the backups could not be listed: ${error.message}`);
    return [];
  });
  const [newest] = backups;
  // After an undone restore, the newest backup can have a higher revision, and still be older than the member's data.
  const ownNewest =
    typeof own === 'string' ? undefined : backups.find(({ clusterId }) => clusterId === own.clusterId);
  const isNewer =
    newest === undefined || ownNewest === undefined || ownNewest === newest || typeof own === 'string'
      ? revision > (newest?.revision ?? 1)
      : revision > ownNewest.revision && own.modifiedAt > new Date(newest.takenAt);
  if (!isNewer) return { which: await pickFromList(target, backups, context) };
  const comparison =
    newest === undefined ? 'no backup was found' : `the newest backup has revision ${newest.revision}`;
  const instead = `${describeLosses(backups)}To restore a backup instead, answer no, and run etcd-upkeep restore NAME.\n\n`;
  if (best === undefined || (typeof own !== 'string' && estimateRevision(own) >= best.revision)) {
    print(
      `Proposed: --from-member, because no member that responds has newer data, and ${comparison}.\n${instead}`,
    );
    return { fromMember: true };
  }
  print(
    `The most up-to-date member that responds is ${formatMembers([best.peer])}, with revision ${best.revision}; ${comparison}.\n` +
      `Proposed: run etcd-upkeep restore --from-member there, and --join here.\n${instead}`,
  );
  return { join: true };
}

/** The healthy cluster on the peers, unless this member has newer data. */
const findOwnCluster = ({ healthyCluster, olderRevision }: Diagnosis): RunningCluster | undefined =>
  healthyCluster?.id !== undefined && olderRevision === undefined ? healthyCluster : undefined;

/** An etcd that finds no data starts a new cluster, which is healthy if it has one member. */
async function listBackupsIfDataIsLost(
  { isHealthy, healthyCluster, own }: Diagnosis,
  context: CommandContext,
): Promise<Backup[] | undefined> {
  if (!isHealthy || healthyCluster !== undefined || own.data === undefined || own.members.length !== 1)
    return undefined;
  const backups = await listRestorableBackups(context).catch((error: unknown) => {
    if (error instanceof Failure && !context.signal.aborted) return [];
    throw error;
  });
  const revision = estimateRevision(own.data);
  // Runs go on backing up the empty cluster.
  const kept = findBackupBeforeLoss(backups);
  const isLost = (kept ? [kept] : backups).every((backup) => backup.revision > revision);
  return backups.length > 0 && isLost ? backups : undefined;
}

/** A held backup is proposed if the newest one still has less than half of its keys, whatever threshold the run had. */
const LOST_FRACTION = 0.5;

/** Finds the backup from before a suspected loss from which the cluster has not recovered, for example by a restore. */
function findBackupBeforeLoss(backups: readonly Backup[]): Backup | undefined {
  const [newest] = backups;
  return backups.find(
    ({ isBeforeLoss, facts }) => isBeforeLoss && newest && describeLoss(facts, newest.facts, LOST_FRACTION),
  );
}

const describeLosses = (backups: readonly Backup[]): string =>
  backups
    .filter(({ isBeforeLoss }) => isBeforeLoss)
    .map(
      ({ name, takenAt }) =>
        `Data loss is suspected after ${name}, taken ${formatWhen(takenAt)}. Newer backups may lack that data.\n`,
    )
    .join('');

/** @throws Failure `refused` if the cluster has a quorum, and another member is the broken one */
function findReasonToRejoin(diagnosis: Diagnosis): string | undefined {
  const { isHealthy, clusters, own } = diagnosis;
  const cluster = findOwnCluster(diagnosis);
  if (!isHealthy && cluster !== undefined)
    return `the cluster on ${formatMembers(cluster.running)} has a quorum, and only this member is broken`;
  // A CORRUPT alarm makes every member unhealthy.
  const corrupt = own.members.filter(({ id }) =>
    own.data?.alarms.some(({ type, memberId }) => type === 'CORRUPT' && memberId === id),
  );
  if (corrupt.length === 0 || !clusters.some(hasQuorum)) return undefined;
  if (corrupt.some(({ id }) => id === own.data?.memberId))
    return 'the CORRUPT alarm is raised for this member';
  throw new Failure(
    'refused',
    'restore-join-instead',
    `the cluster has a quorum, and its CORRUPT alarm is raised for ${formatMembers(corrupt)}. Nothing was changed. Run ` +
      'etcd-upkeep restore --join there. To restore a backup instead, specify its name',
  );
}

async function pickFromList(
  target: Target,
  backups: readonly Backup[],
  context: CommandContext,
): Promise<string> {
  if (backups.length === 0) return 'latest'; // The error for `latest` names the stores that were searched.
  const listed = backups.filter(({ isBeforeLoss }, index) => index < MAX_LISTED || isBeforeLoss);
  const proposed = listed.findIndex((backup) => backup === findBackupBeforeLoss(backups)) + 1 || 1;
  const columns = {
    '#': (backup: Backup) => String(listed.indexOf(backup) + 1),
    BACKUP: ({ name }: Backup) => name,
    TAKEN: ({ takenAt }: Backup) => formatWhen(takenAt),
    SIZE: ({ bytes }: Backup) => formatBytes(bytes),
    STORE: ({ store }: Backup) => store,
    ...(listed.some(({ isBeforeLoss }) => isBeforeLoss) && {
      NOTE: ({ isBeforeLoss }: Backup) => (isBeforeLoss ? 'before the loss' : ''),
    }),
  };
  const more = backups.length - listed.length;
  context.print(
    `\n${formatTable(columns, listed)}${more > 0 ? `and ${more} older ones: use --before TIME\n` : ''}\n${describeLosses(backups)}`,
  );
  for (;;) {
    const answer = await promptUser(
      `Choose the newest backup from before the failure. Type its number or name [${proposed}]:`,
      context,
      target,
    );
    if (answer === undefined || /^(no?|q)$/i.test(answer))
      throw new Failure('backup', 'not-confirmed', 'nothing was changed: no backup was chosen');
    const chosen = backups.find(({ name }) => name === answer) ?? listed[Number(answer || proposed) - 1];
    if (chosen !== undefined) return chosen.name;
    context.note(`there is no backup ${JSON.stringify(answer)} in the list. Type no to stop`);
  }
}

/** The backup that the arguments select: a name, a file, the newest one before a time, or `latest`. */
export async function selectBackup(
  { which, before }: RestoreArguments,
  context: CommandContext,
): Promise<string> {
  if (before === undefined) return which ?? 'latest';
  const backups = await listRestorableBackups(context);
  const found = backups.find(({ takenAt }) => new Date(takenAt) < before);
  if (found !== undefined) return found.name;
  const oldest = backups.at(-1);
  throw new Failure(
    'backup',
    'backup-not-found',
    `there is no backup from before ${formatTime(before)} UTC${oldest ? `: the oldest was taken ${formatWhen(oldest.takenAt)}` : ''}. Nothing was changed`,
  );
}
