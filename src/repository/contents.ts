import type { Sink } from '../backup/codec.ts';
import type { Manifest } from '../backup/manifest.ts';
import { readSnapshotFile, type SnapshotFile } from '../backup/snapshot-file.ts';
import { createLeafReader, type EntryVisitor } from '../bolt/leaves.ts';
import { MAX_STRUCTURE_BYTES, type Structure } from '../bolt/structure.ts';
import type { CommandContext } from '../cli/output.ts';
import { loadIdentities, loadRecoverySettings, type RecoverySettings } from '../config/settings.ts';
import { Failure } from '../errors.ts';
import { formatBytes } from '../util/format.ts';
import { createProgressReporter } from '../util/progress.ts';
import { viewBytes } from '../util/streams.ts';
import { STRUCTURE_NOT_CHECKED } from '../backup/verify.ts';
import { readBackup } from '../backup/read.ts';
import { chooseAndWarn, readChosenManifest } from './choose.ts';
import { type ListedRepository, openForReading } from './open.ts';
import { unusableBackupError } from './pick.ts';
import { resolveSource } from './source.ts';

/** A backup or a snapshot file, for commands that read its keys. */
export interface Contents {
  /** The name of the backup, or the path of the file. */
  name: string;
  /** Undefined for a file. */
  backup?: { manifest: Manifest; store: string; cluster: string; isBeforeLoss: boolean };
  /** Reads and verifies the database. @throws Failure `backup` if it is damaged or too large; `configuration` without its key */
  open(): Promise<OpenContents>;
}

export interface OpenContents {
  structure: Structure;
  /** The revision up to which the database has every write. */
  revision: number;
  /** Reads the database again, and passes every revision to the visitor. */
  visit(visitor: EntryVisitor): Promise<void>;
}

/** Finds a backup by its name or `latest`, or a file by its path. */
export async function findContents(which: string, commandContext: CommandContext): Promise<Contents> {
  const source = await resolveSource(which, commandContext);
  if (source.kind === 'file') return { name: source.path, open: () => openFile(source.path, commandContext) };
  const { context } = source;
  const settings = loadRecoverySettings(context.env);
  const chosen = await chooseAndWarn(source.which, () => openForReading(settings, context), context);
  const { repository, entry } = chosen;
  const manifest = await readChosenManifest(chosen, context.note);
  return {
    name: manifest.name,
    backup: {
      manifest,
      store: repository.store.location,
      cluster: repository.cluster,
      isBeforeLoss: entry.isBeforeLoss === true,
    },
    open: () => openBackup(manifest, { repository, settings, context }),
  };
}

/** Reads the backup once, because only its end shows which pages are in use. `visit` reads it again. */
async function openBackup(manifest: Manifest, source: BackupReadContext): Promise<OpenContents> {
  const { name, revision } = manifest;
  const refuse = (error: unknown): never => {
    throw unusableBackupError(name, error);
  };
  const options = { label: `${name}, its structure`, checkStructure: true };
  const structure =
    (await readWithProgress(manifest, source, options).catch(refuse)) ?? refuse(tooLargeError(manifest));
  return {
    structure,
    revision,
    async visit(visitor) {
      const { leaves, sink } = createLeafSink(structure, visitor);
      const again = { label: `${name}, its keys`, checkStructure: false, sink };
      const visited = await readWithProgress(manifest, source, again)
        .then(() => leaves.end())
        .catch(refuse);
      const changed = `${name} changed while it was read. Check which other program writes into the store`;
      if (visited === 'changed') refuse(new Failure('backup', 'store-file-unexpected', changed));
      if (visited !== 'all') refuse(tooLargeError(manifest));
    },
  };
}

function createLeafSink(structure: Structure, visitor: EntryVisitor) {
  const leaves = createLeafReader(structure, visitor);
  const sink: Sink = async (chunks) => {
    for await (const chunk of chunks) leaves.take(viewBytes(chunk));
  };
  return { leaves, sink };
}

export const toSnapshotFile = (path: string, { env }: CommandContext): SnapshotFile => ({
  path,
  loadIdentities: () => loadIdentities(env),
  refusal: 'cannot be used',
});

async function openFile(path: string, context: CommandContext): Promise<OpenContents> {
  const { signal, note } = context;
  const file = toSnapshotFile(path, context);
  const { structure, raw, hasChecksum } = await readSnapshotFile(file, { signal });
  if (structure === undefined) throw tooLargeError({ name: path, raw });
  if (!hasChecksum) note(`${path} has no checksum from etcd: verify shows what that means`);
  return {
    structure,
    revision: structure.revision,
    async visit(visitor) {
      const { leaves, sink } = createLeafSink(structure, visitor);
      const again = await readSnapshotFile(file, { signal, sink, checkStructure: false });
      if (again.raw.sha256 !== raw.sha256)
        throw new Failure(
          'backup',
          'file-unusable',
          `${path} changed while it was read. Use a file that no program writes to`,
        );
      if (leaves.end() !== 'all') throw tooLargeError({ name: path, raw });
    },
  };
}

const tooLargeError = ({ name, raw }: Pick<Manifest, 'name' | 'raw'>): Failure =>
  new Failure(
    'backup',
    'backup-too-large',
    `${name} has ${formatBytes(raw.size)}, which is too large to examine in ${MAX_STRUCTURE_BYTES / 2 ** 20} MiB of memory. ` +
      'Restore it into a scratch etcd, and inspect it there',
  );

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
  if (structure?.loss) source.context.note(`${name}: its member had lost data: ${structure.loss}`);
  return structure !== undefined;
}

/** Reads and verifies a backup, and prints the progress on a terminal. */
function readWithProgress(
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
