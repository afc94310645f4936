import { Failure } from '../errors.ts';
import type { RestoreArguments } from './arguments.ts';
import { type Diagnosis, refuseHealthy } from './plan/diagnosis.ts';
import { findReasonToLeave, findRecoverableData, readPeerRevisions } from './preflight/diagnose.ts';
import { checkRequirements } from './preflight/requirements.ts';
import type { Target } from './target.ts';
import { formatBytes, formatTime, formatWhen } from '../util/format.ts';
import { type CommandContext, formatTable } from '../cli/output.ts';
import { listRestorableBackups, type RestorableBackup } from './source/find.ts';
import { promptUser } from '../cli/prompt.ts';
import * as plan from './plan/remedy.ts';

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
  if (replaceHealthy && (diagnosis.isHealthy || plan.findOwnCluster(diagnosis)))
    return { which: await pickFromList(target, await listRestorableBackups(context), context) };
  const reason = (await findReasonToLeave(target, diagnosis)) ?? plan.findReasonToRejoin(diagnosis);
  if (reason) {
    print(`Proposed: --join, because ${reason}.\n\n`);
    return { join: true };
  }
  const missed = !plan.mayHaveLostData(diagnosis)
    ? []
    : await listRestorableBackups(context).catch((error: unknown) => {
        if (error instanceof Failure && !context.signal.aborted) return [];
        throw error;
      });
  if (plan.isBehindBackups(diagnosis, missed)) {
    print(
      'etcd on this node is healthy, but its revision is lower than that of its backups: it has lost its data.\n',
    );
    return { which: await pickFromList(target, missed, context), lostData: true };
  }
  if (!replaceHealthy) refuseHealthy(diagnosis);

  const own = await findRecoverableData(target, diagnosis);
  const [best] = await readPeerRevisions(target, diagnosis.clusters);
  print(plan.describeOwnData(diagnosis, own));
  const backups = await listRestorableBackups(context).catch((error: unknown) => {
    if (!(error instanceof Failure) || plan.findBestRevision(own, best) === 0) throw error;
    context.signal.throwIfAborted();
    context.note(`the backups could not be listed: ${error.message}`);
    return [];
  });
  const { method, text } = plan.proposeRemedy(own, best, backups, new Date());
  if (method === 'backup') return { which: await pickFromList(target, backups, context) };
  print(text);
  return method === 'join' ? { join: true } : { fromMember: true };
}

async function pickFromList(
  target: Target,
  backups: readonly RestorableBackup[],
  context: CommandContext,
): Promise<string> {
  if (backups.length === 0) return 'latest'; // The error for `latest` names the stores that were searched.
  await checkRequirements(
    backups.map(({ name }) => name),
    context,
  );
  const listed = backups.filter(({ isBeforeLoss }, index) => index < MAX_LISTED || isBeforeLoss);
  const proposed = listed.findIndex((backup) => backup === plan.findBackupBeforeLoss(backups)) + 1 || 1;
  const columns = {
    '#': (backup: RestorableBackup) => String(listed.indexOf(backup) + 1),
    BACKUP: ({ name }: RestorableBackup) => name,
    TAKEN: ({ takenAt }: RestorableBackup) => formatWhen(takenAt),
    SIZE: ({ bytes }: RestorableBackup) => formatBytes(bytes),
    STORE: ({ store }: RestorableBackup) => store,
    ...(listed.some(({ isBeforeLoss }) => isBeforeLoss) && {
      NOTE: ({ isBeforeLoss }: RestorableBackup) => (isBeforeLoss ? 'before the loss' : ''),
    }),
  };
  const more = backups.length - listed.length;
  context.print(
    `\n${formatTable(columns, listed)}${more > 0 ? `and ${more} older ones: use --before TIME\n` : ''}\n${plan.describeLosses(backups, new Date())}`,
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
