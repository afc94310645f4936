import type { Sink } from '../backup/codec.ts';
import type { Manifest } from '../backup/manifest.ts';
import { STRUCTURE_NOT_CHECKED } from '../backup/verify.ts';
import { readBackup } from '../backup/read.ts';
import type { Structure } from '../bolt/structure.ts';
import type { RecoverySettings } from '../config/settings.ts';
import { createProgressReporter } from '../util/format.ts';
import type { CommandContext } from '../cli/output.ts';
import type { ListedRepository } from './open.ts';

/** The store that a command reads backups from, and its settings. */
export interface BackupReadContext {
  repository: ListedRepository;
  settings: RecoverySettings;
  context: CommandContext;
}

/**
 * Reads a backup to its end and verifies it.
 * @param sink receives the snapshot, and must not trust it before this function has resolved
 * @returns whether the structure of the database was checked
 * @throws Failure `backup` if it cannot be read or is damaged; what the sink throws
 */
export async function verifyBackup(
  manifest: Manifest,
  source: BackupReadContext,
  sink?: Sink,
): Promise<boolean> {
  const { name } = manifest;
  const { checkStructure } = source.settings;
  const structure = await readWithProgress(manifest, source, {
    label: name,
    checkStructure,
    ...(sink && { sink }),
  });
  if (checkStructure && structure === undefined) source.context.note(`${name}: ${STRUCTURE_NOT_CHECKED}`);
  return structure !== undefined;
}

/** Reads and verifies a backup, and prints the progress on a terminal. */
export function readWithProgress(
  manifest: Manifest,
  { repository, settings, context }: BackupReadContext,
  { label, ...options }: { label: string; checkStructure: boolean; sink?: Sink },
): Promise<Structure | undefined> {
  const { stderrIsTTY, note, signal } = context;
  const printProgress = createProgressReporter(manifest.stored.size, ({ percent, megabytesPerSecond }) =>
    note(`${label}: ${percent} % read, ${megabytesPerSecond} MB/s`),
  );
  return readBackup({
    store: repository.store,
    manifest,
    identities: settings.identities,
    signal,
    onRead: stderrIsTTY ? printProgress : () => undefined,
    ...options,
  });
}
