import { type CommandContext, formatTable } from '../../cli/output.ts';
import { promptUser } from '../../cli/prompt.ts';
import { Failure } from '../../errors.ts';
import { chooseBackup } from '../../repository/choose.ts';
import { describeNodeStore } from '../../repository/doubt.ts';
import { formatBytes, formatWhen } from '../../util/format.ts';
import { describeLosses, type Diagnosis } from '../plan/diagnosis.ts';
import type { RestorableBackup } from '../backups.ts';
import type { Target } from '../target.ts';
import { checkRequirements } from './checks.ts';
import { accessNode } from './node-records.ts';

const MAX_LISTED = 20;

const formatLossNote = ({ isBeforeLoss, isAfterLoss }: RestorableBackup): string =>
  isBeforeLoss ? 'before the loss' : isAfterLoss ? 'after the loss' : '';

/**
 * Lists the backups, and lets the operator choose. `caveat` says why the choice may be wrong.
 * @param hasNewerMember whether a member that is not proposed is newer than the backups
 */
export async function pickFromList(
  target: Target,
  diagnosis: Diagnosis,
  backups: readonly RestorableBackup[],
  context: CommandContext,
  hasNewerMember = false,
): Promise<{ which: string; caveat?: string | undefined }> {
  if (backups.length === 0) return { which: 'latest' }; // The error for `latest` names the stores that were searched.
  await checkRequirements(
    backups.map(({ name }) => name),
    context,
  );
  const listed = backups.filter(({ isBeforeLoss }, index) => index < MAX_LISTED || isBeforeLoss);
  const usual = listed.find(({ isProposed }) => isProposed);
  // The last backup before a loss is better than any newer one.
  const access = usual?.isBeforeLoss ? undefined : accessNode(target, diagnosis);
  const choice =
    usual && (await chooseBackup(usual.located, async () => usual.located.repository, context, access));
  const doubt = usual && (choice?.doubt ?? (hasNewerMember && 'a member has newer data'));
  const proposed = usual && !doubt ? listed.indexOf(usual) + 1 : 0;
  const where = doubt
    ? `No backup is the default: ${doubt}. To use the usual one anyway, type ${usual.name}\n\n`
    : describeNodeStore(target.node.root, context);
  const columns = {
    '#': (backup: RestorableBackup) => String(listed.indexOf(backup) + 1),
    BACKUP: ({ name }: RestorableBackup) => name,
    TAKEN: ({ takenAt }: RestorableBackup) => formatWhen(takenAt),
    UNPACKED: ({ bytes }: RestorableBackup) => formatBytes(bytes),
    STORE: ({ store }: RestorableBackup) => store,
    ...(new Set(listed.map(({ clusterId }) => clusterId)).size > 1 && {
      'CLUSTER ID': ({ clusterId }: RestorableBackup) => clusterId,
    }),
    ...(listed.some(formatLossNote) && { NOTE: formatLossNote }),
  };
  const more = backups.length - listed.length;
  context.print(
    `\n${formatTable(columns, listed)}${more > 0 ? `and ${more} older ones: use --before TIME\n` : ''}\n${describeLosses(backups, new Date())}${where}`,
  );
  const question = backups.every(({ caveat }) => caveat)
    ? 'The last good backup is not in this list. Type no to stop, or a number or name to restore another one anyway:'
    : `Choose the newest backup from before the failure. Type its number or name, or no to stop${proposed > 0 ? ` [${proposed}]` : ''}:`;
  for (;;) {
    const answer = await promptUser(question, context, target);
    if (answer === undefined || /^(no?|q)$/i.test(answer))
      throw new Failure('backup', 'not-confirmed', 'nothing was changed: no backup was chosen');
    const chosen = backups.find(({ name }) => name === answer) ?? listed[Number(answer || proposed) - 1];
    if (chosen !== undefined) return { which: chosen.name, caveat: chosen.caveat };
    context.note(`there is no backup ${JSON.stringify(answer)} in the list. Type no to stop`);
  }
}
