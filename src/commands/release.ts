import { toDismissalName, toReleaseName } from '../backup/catalog.ts';
import type { Loss } from '../backup/loss/formats.ts';
import { writeMarker } from '../backup/loss/holds.ts';
import { LOSS_HOLD_REASON } from '../backup/validate.ts';
import { defineCommand, MAX_BACKUP_NAMES, STORE, STORE_FLAGS } from '../cli/command.ts';
import { STORE_HELP } from '../cli/help.ts';
import { type CommandContext, formatJson } from '../cli/output.ts';
import { loadStoreSettings } from '../config/settings.ts';
import { EXIT, Failure } from '../errors.ts';
import { announceReleases, readRecordedLosses } from '../repository/losses.ts';
import { type ListedRepository, openRepository, withStoreTimeout } from '../repository/open.ts';
import { findNamed, type NamedBackup } from '../repository/choose.ts';
import type { Store } from '../storage/store.ts';

export const command = defineCommand({
  summary: 'release a held backup, so that retention can delete it',
  synopsis: 'NAME... [--loss-only]',
  help: `Writes a small file next to the backup, such as NAME.released.json. The backup
does not change. If a named backup is missing or its manifest cannot be read,
nothing is released. But a backup that a data loss alarm names can be missing.
${STORE_HELP}`,
  positionals: [1, MAX_BACKUP_NAMES],
  options: {
    'loss-only': {
      type: 'boolean',
      help: 'end only the alarm of a suspected data loss, and keep a BACKUP_HOLD',
    },
    store: STORE,
  },
  flags: STORE_FLAGS,
  ignoresDryRun: true,
  exitCodes: {
    [EXIT.ok]: 'released, or already released',
    [EXIT.backupFailed]: 'not found, or the store cannot be written',
  },
  parse: ({ positionals, values }) => ({ names: positionals, isLossOnly: values['loss-only'] ?? false }),
  run: releaseBackups,
});

/** Lets retention delete held backups. Writes nothing if one of them cannot be released. */
export async function releaseBackups(
  { names, isLossOnly }: { names: readonly string[]; isLossOnly: boolean },
  context: CommandContext,
): Promise<number> {
  const { env, print, version } = context;
  const repository = await openRepository(loadStoreSettings(env), context);
  const { store, cluster } = repository;
  const { alarms, first, losses: recorded } = await readRecordedLosses(repository, context);

  // An alarm must also be able to end if the node with its backup is gone.
  const remote = alarms.filter(({ backup, place }) => place !== 'first' && names.includes(backup));
  const local = names.filter((name) => !remote.some(({ backup }) => backup === name));
  const backups = await findNamed(repository, local, context, first.held);
  const unknown = backups.find(({ isUnknown }) => isUnknown);
  if (unknown !== undefined)
    throw new Failure(
      'backup',
      'backup-damaged',
      `nothing was released: ${unknown.entry.name}: ${unknown.problem}`,
    );

  const losses = alarms.filter(
    (loss) => remote.includes(loss) || backups.some(({ entry }) => entry.name === loss.backup),
  );
  for (const backup of backups) {
    const loss = losses.find((one) => one.backup === backup.entry.name);
    print(`${backup.entry.name} ${await release(store, backup, loss, { isLossOnly, version })}\n`);
  }
  for (const loss of remote) {
    await dismiss(store, loss, version);
    const next = loss.node ? `. If ${loss.node} still reports it, repeat this command there` : '';
    print(
      `${loss.backup} is not in this store. Its alarm has ended, except where the backup is still held${next}\n`,
    );
  }

  if (isLossOnly) await dismissCopies(repository, losses, context);
  // Also those that had ended here before: another node may have missed that release.
  const named = [...backups.map(({ entry }) => entry.name), ...remote.map(({ backup }) => backup)];
  await announceReleases(
    cluster,
    recorded.filter(({ backup, state }) => state !== 'possible' && named.includes(backup)),
    context,
  );
  return EXIT.ok;
}

/** @returns what has happened, to follow the backup's name */
async function release(
  store: Store,
  { entry, hold, ownHold }: NamedBackup,
  loss: Loss | undefined,
  { isLossOnly, version }: { isLossOnly: boolean; version: string },
): Promise<string> {
  if (hold === undefined)
    return entry.isReleased || entry.isDismissed ? 'was already released' : 'is not held';

  // An existing release is from before the loss.
  if (!isLossOnly && !entry.isReleased) {
    await writeMarker(store, toReleaseName(entry.name), formatRelease(entry.name, loss, version));
    return `released, was held: ${hold}`;
  }

  if (loss === undefined) return `has no alarm, and stays held: ${hold}`;
  await dismiss(store, loss, version);
  return ownHold === undefined
    ? `released, was held: ${LOSS_HOLD_REASON}`
    : `no longer raises an alarm, and stays held: ${ownHold}`;
}

/** Ends a loss. It replaces the file that ended an earlier loss after the same backup. */
async function dismiss(store: Store, loss: Loss, version: string): Promise<void> {
  const file = toDismissalName(loss.backup);
  if ((await store.list((name) => name === file)).length > 0) await store.remove(file);
  await writeMarker(store, file, formatRelease(loss.backup, loss, version));
}

/** With node disks, the next run that could copy the release from this store may be months away. */
async function dismissCopies(
  { findCopy }: ListedRepository,
  losses: readonly Loss[],
  { note, version }: CommandContext,
): Promise<void> {
  if (findCopy === undefined || losses.length === 0) return;
  try {
    await withStoreTimeout(async () => {
      const found = await findCopy();
      if (found.kind === 'nothing') return;
      const { store, entries } = found.repository;
      for (const loss of losses)
        if (entries.some(({ name }) => name === loss.backup)) await dismiss(store, loss, version);
    });
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    note(`the second store keeps its hold until a run can copy the release: ${error.message}`);
  }
}

const formatRelease = (name: string, loss: Loss | undefined, version: string): string =>
  formatJson({
    format: 1,
    name,
    releasedAt: new Date().toISOString(),
    noticedAt: loss?.noticedAt,
    createdBy: { name: 'etcd-upkeep', version },
  });
