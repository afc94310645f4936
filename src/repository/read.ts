import type { Sink } from '../backup/codec.ts';
import type { Manifest } from '../backup/manifest.ts';
import { STRUCTURE_NOT_CHECKED } from '../backup/verify.ts';
import { readBackup } from '../backup/read.ts';
import { type EntryVisitor, createLeafReader } from '../bolt/leaves.ts';
import { MAX_STRUCTURE_BYTES, type Structure } from '../bolt/structure.ts';
import type { RecoverySettings } from '../config/settings.ts';
import { Failure } from '../errors.ts';
import { viewBytes } from '../util/streams.ts';
import { formatBytes, createProgressReporter } from '../util/format.ts';
import type { CommandContext } from '../cli/output.ts';
import { unusableBackupError } from './pick.ts';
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
  const structure = await read(manifest, source, { label: name, checkStructure, ...(sink && { sink }) });
  if (checkStructure && structure === undefined) source.context.note(`${name}: ${STRUCTURE_NOT_CHECKED}`);
  return structure !== undefined;
}

/**
 * Opens the database in a backup. This reads the backup once, because only its end shows which pages are in use;
 * `visit` reads it again.
 * @throws Failure `backup` if it cannot be read, is damaged, or is too large to examine
 */
export async function openBackupDatabase(manifest: Manifest, source: BackupReadContext) {
  const { name } = manifest;
  const refuse = (error: unknown): never => {
    throw unusableBackupError(name, error);
  };
  const options = { label: `${name}, its structure`, checkStructure: true };
  const structure = (await read(manifest, source, options).catch(refuse)) ?? refuse(tooLargeError(manifest));

  async function visitEntries(visitor: EntryVisitor): Promise<void> {
    const leaves = createLeafReader(structure, visitor);
    const sink: Sink = async (chunks) => {
      for await (const chunk of chunks) leaves.take(viewBytes(chunk));
    };
    await read(manifest, source, { label: `${name}, its keys`, checkStructure: false, sink });
    const visited = leaves.end();
    if (visited === 'changed')
      throw new Failure(
        'backup',
        'store-file-unexpected',
        `${name} changed while it was read. Check which other program writes into the store`,
      );
    if (visited !== 'all') throw tooLargeError(manifest);
  }

  return {
    structure,
    /** Passes every revision to the visitor. @throws Failure `backup`, like `openBackupDatabase`; what the visitor throws */
    visit: (visitor: EntryVisitor): Promise<void> => visitEntries(visitor).catch(refuse),
  };
}

/** Reads and verifies a backup, and prints the progress on a terminal. */
function read(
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

export const tooLargeError = ({ name, raw }: Pick<Manifest, 'name' | 'raw'>): Failure =>
  new Failure(
    'backup',
    'backup-too-large',
    `${name} has ${formatBytes(raw.size)}, which is too large to examine in ${MAX_STRUCTURE_BYTES / 2 ** 20} MiB of memory. ` +
      'Restore it into a scratch etcd, and inspect it there',
  );
