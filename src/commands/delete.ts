import { isComplete } from '../backup/catalog.ts';
import { removeBackups } from '../backup/prune.ts';
import { findSolePeriod } from '../backup/retention.ts';
import { findLatest } from '../backup/validate.ts';
import { defineCommand, MAX_BACKUP_NAMES, STORE, STORE_FLAGS, YES } from '../cli/command.ts';
import { STORE_HELP } from '../cli/help.ts';
import { type Columns, type CommandContext, formatOrDash, formatTable } from '../cli/output.ts';
import { confirm } from '../cli/prompt.ts';
import { loadStoreSettings } from '../config/settings.ts';
import { EXIT, Failure } from '../errors.ts';
import { readRecordedLosses } from '../repository/losses.ts';
import { type ListedRepository, openRepository } from '../repository/open.ts';
import { findNamed, type NamedBackup } from '../repository/choose.ts';
import { DAY_MS } from '../util/async.ts';
import { formatAge, formatBytes } from '../util/format.ts';

export const command = defineCommand({
  summary: 'delete backups',
  synopsis: 'NAME... [--yes]',
  help: `Lists the backups and prompts for confirmation. These cannot be deleted:
- the newest verified backup,
- a held backup: release it first,
- a backup whose manifest cannot be read,
- data without a manifest that is less than a day old.
If you name one of these, nothing is deleted.
${STORE_HELP}`,
  positionals: [1, MAX_BACKUP_NAMES],
  options: { yes: YES, store: STORE },
  flags: STORE_FLAGS,
  ignoresDryRun: true,
  exitCodes: {
    [EXIT.ok]: 'deleted',
    [EXIT.backupFailed]: 'a backup was not deleted, or the answer was not yes',
  },
  parse: ({ positionals, values }) => ({ names: positionals, yes: values.yes ?? false }),
  run: deleteBackups,
});

/** Deletes backups, after confirmation. Deletes nothing if one of them is refused. */
export async function deleteBackups(
  { names, yes }: { names: readonly string[]; yes: boolean },
  context: CommandContext,
): Promise<number> {
  const { env, print, note } = context;
  const repository = await openRepository(loadStoreSettings(env), context);
  const { first, losses } = await readRecordedLosses(repository, context);
  const backups = await findNamed(repository, names, context, first.held);
  await checkDeletable(backups, repository, note);
  if (!yes) await confirmDeletion(backups, repository, context);

  // The next run passes a release on to the second store, and to the other nodes.
  const isShared = Boolean(env.BACKUP_COPY_STORE) || losses.some(({ node }) => node !== undefined);
  const { removed, failures } = await removeBackups(
    repository.store,
    backups.map(({ entry }) => entry),
    { keepReleases: !repository.isCopy && isShared },
  );
  for (const name of removed) print(`${name} deleted\n`);
  for (const { name, error } of failures) note(`${name} was not deleted: ${error.message}`);
  const [failed] = failures;
  if (failed)
    throw new Failure(
      'backup',
      failed.error.errorCode,
      `${failures.length} of ${backups.length} backups were not deleted`,
    );
  return EXIT.ok;
}

/** Checks that all backups may be deleted. @throws Failure `backup` if one of them must stay */
async function checkDeletable(
  backups: readonly NamedBackup[],
  repository: ListedRepository,
  note: CommandContext['note'],
): Promise<void> {
  const now = new Date().getTime();
  const newest = await findNewestVerified(repository, now);
  const refused = backups.flatMap((backup) => {
    const why = explainRefusal(backup, newest, now, repository.isCopy);
    return why === undefined ? [] : [{ name: backup.entry.name, why }];
  });
  if (refused.length === 0) return;
  for (const { name, why } of refused) note(`${name} cannot be deleted: ${why}`);
  throw new Failure(
    'backup',
    'backup-protected',
    `nothing was deleted, because ${refused.length} of ${backups.length} backups cannot be deleted`,
  );
}

/** Finds the backup that `latest` means. If two clusters share a name, finds the newest of each that no restore has replaced. */
async function findNewestVerified(repository: ListedRepository, now: number): Promise<string[]> {
  const latest = await findLatest(repository, repository.entries, now);
  if (latest.kind === 'found') return [latest.entry.name];
  return latest.kind === 'none'
    ? []
    : latest.newest.flatMap(({ newest, isStray }) => (isStray ? [] : newest));
}

/** Explains why a backup must stay. Undefined if it may be deleted. */
function explainRefusal(
  { entry, hold, problem, isUnknown }: NamedBackup,
  newest: readonly string[],
  now: number,
  isCopy = false,
): string | undefined {
  const { name, at, hasManifest } = entry;
  if (isUnknown) return `${problem}. If you do not need it, delete its files manually`;
  if (hold !== undefined)
    return `it is held (${hold}). Release it first: etcd-upkeep release ${name}${isCopy ? ' --store copy' : ''}`;
  if (newest.includes(name)) return 'it is the newest verified backup. Take a new backup first';
  // No run takes longer than a day.
  if (!hasManifest && now - at.getTime() < DAY_MS)
    return 'it has no manifest yet, and a run may still be writing it. Try again when it is a day old';
  return undefined;
}

/** Shows the backups, and asks for confirmation. @throws Failure without it */
async function confirmDeletion(
  backups: readonly NamedBackup[],
  { store, entries }: ListedRepository,
  context: CommandContext,
): Promise<void> {
  const leaving = new Set(backups.map(({ entry }) => entry));
  const staying = entries.filter((entry) => isComplete(entry) && !leaving.has(entry));
  const rows = backups.map((backup) => ({ ...backup, solePeriod: findSolePeriod(backup.entry, staying) }));
  for (const row of formatTable(COLUMNS, rows).trimEnd().split('\n')) context.note(row);
  const subject = backups.length === 1 ? 'this backup' : `these ${backups.length} backups`;
  await confirm(context, undefined, {
    question: `Delete ${subject} from ${store.location}?`,
    consequence: 'nothing was deleted',
    action: 'delete them',
  });
}

const COLUMNS: Columns<NamedBackup & { solePeriod: string | undefined }> = {
  NAME: ({ entry }) => entry.name,
  AGE: ({ entry }) => formatAge((new Date().getTime() - entry.at.getTime()) / 1000),
  STORED: ({ entry }) => formatOrDash(entry.storedSize, formatBytes),
  NOTE: ({ problem, solePeriod }) =>
    problem ?? (solePeriod === undefined ? '' : `the only backup of its ${solePeriod}`),
};
