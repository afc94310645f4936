import { toReleaseName } from '../backup/catalog.ts';
import { defineCommand, MAX_BACKUP_NAMES, STORE } from '../cli/command.ts';
import { STORE_HELP } from '../cli/help.ts';
import { type CommandContext, formatJson } from '../cli/output.ts';
import { loadStoreSettings } from '../config/settings.ts';
import { EXIT, Failure } from '../errors.ts';
import { openRepository } from '../repository/open.ts';
import { findNamed } from '../repository/pick.ts';
import { isStoreError } from '../storage/store.ts';

export const command = defineCommand({
  summary: 'release a held backup, so that retention can delete it',
  synopsis: 'NAME...',
  help: `Writes a small file next to the backup (NAME.released.json). The backup does not
change. If one of several backups cannot be released, none is.
${STORE_HELP}`,
  positionals: [1, MAX_BACKUP_NAMES],
  options: { store: STORE },
  exitCodes: {
    [EXIT.ok]: 'released, or already released',
    [EXIT.backupFailed]: 'not found, or the store cannot be written',
  },
  parse: ({ positionals }) => ({ names: positionals }),
  run: releaseBackups,
});

/** Lets retention delete held backups. Writes nothing if one of them cannot be released. */
export async function releaseBackups(
  { names }: { names: readonly string[] },
  context: CommandContext,
): Promise<number> {
  const { env, print, note, version } = context;
  const repository = await openRepository(loadStoreSettings(env), context);
  const backups = await findNamed(repository, names, note);
  const unknown = backups.find(({ isUnknown }) => isUnknown);
  if (unknown !== undefined)
    throw new Failure(
      'backup',
      'backup-damaged',
      `nothing was released: ${unknown.entry.name}: ${unknown.problem}`,
    );
  for (const { entry, hold } of backups) {
    const { name } = entry;
    if (hold === undefined) {
      print(`${name} ${entry.isReleased ? 'was already released' : 'is not held'}\n`);
      continue;
    }
    const release = {
      format: 1,
      name,
      releasedAt: new Date().toISOString(),
      createdBy: { name: 'etcd-upkeep', version },
    };
    try {
      await repository.store.writeText(toReleaseName(name), formatJson(release));
    } catch (error) {
      if (!isStoreError(error, 'taken')) throw error; // Another process has just released it.
    }
    print(`${name} released, was held: ${hold}\n`);
  }
  return EXIT.ok;
}
