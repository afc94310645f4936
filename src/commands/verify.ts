import { MissingKey } from '../backup/codec.ts';
import type { Manifest } from '../backup/manifest.ts';
import { readSnapshotFile } from '../backup/snapshot-file.ts';
import { validateBackup, type ValidatedBackup } from '../backup/validate.ts';
import { defineCommand, OUTPUT, STORE, STORE_FLAGS } from '../cli/command.ts';
import { ENCRYPTION_HELP, SECOND_STORE_HELP, STORE_HELP } from '../cli/help.ts';
import { type Columns, type CommandContext, formatOrDash, formatRows, formatTable } from '../cli/output.ts';
import type { Code } from '../codes.ts';
import { loadRecoverySettings } from '../config/settings.ts';
import { type Diagnostic, EXIT, Failure, isFailure, toDiagnostic, withCode } from '../errors.ts';
import { type BackupReadContext, toSnapshotFile, verifyBackup } from '../repository/contents.ts';
import { openForReading } from '../repository/open.ts';
import { chooseAndWarn } from '../repository/choose.ts';
import { FILE_HELP, resolveSource } from '../repository/source.ts';
import { isStoreError } from '../storage/store.ts';
import { formatBytes, formatSeconds, pluralize } from '../util/format.ts';

export const command = defineCommand({
  summary: 'read backups back, and check that they are intact',
  synopsis: '[NAME|latest|all|FILE] [-o json]',
  help: `Reads every byte, and compares it with the checksums in the manifest.
Also checks that etcd can read every page, unless BACKUP_CHECK_STRUCTURE=false
or the database is too large. Without a name it verifies the latest backup.
${FILE_HELP}
For a FILE it checks etcd's checksum and every page, and lists what it could
not check.
${STORE_HELP}
${SECOND_STORE_HELP}
${ENCRYPTION_HELP}`,
  positionals: [0, 1],
  options: { output: OUTPUT, store: STORE },
  flags: STORE_FLAGS,
  exitCodes: {
    [EXIT.ok]: 'all backups are intact',
    [EXIT.backupFailed]: 'a backup was not found, cannot be read, or is damaged',
  },
  parse: ({ positionals: [which = 'latest'], json }) => ({ which, json }),
  async run({ which, json }, context) {
    if (which === 'all') return verifyBackups(which, json, context);
    const source = await resolveSource(which, context);
    return source.kind === 'file'
      ? verifyFile(source.path, json, context)
      : verifyBackups(source.which, json, source.context);
  },
});

/** Verifies a file without a manifest, and shows what was and was not checked. */
async function verifyFile(name: string, json: boolean, context: CommandContext): Promise<number> {
  const { print, warn, signal, columns: width } = context;
  const began = performance.now();
  const { structure, raw, storedBytes, hasChecksum, notChecked } = await readSnapshotFile(
    toSnapshotFile(name, context),
    { signal },
  ).catch((error: unknown) => {
    if (json && error instanceof Failure && error.kind !== 'interrupted') {
      const unknown = error.kind === 'configuration' && { notVerified: true };
      const failed = {
        name,
        whole: false,
        ...unknown,
        problem: error.message,
        seconds: measureSeconds(began),
      };
      print({ file: name, backups: [failed] });
    }
    throw error;
  });
  const whole = hasChecksum || structure !== undefined;
  const verified: Verified = {
    name,
    whole,
    ...(!whole && { notVerified: true, problem: 'it has no checksum, and is too large' }),
    rawBytes: raw.size,
    storedBytes,
    structureChecked: structure !== undefined,
    checksumChecked: hasChecksum,
    ...(structure && { revision: structure.revision }),
    notChecked,
    seconds: measureSeconds(began),
  };
  const checked = [
    ...(hasChecksum ? ["every byte matches etcd's SHA-256 checksum"] : []),
    ...(structure ? [`etcd can read every page, up to revision ${structure.revision}`] : []),
  ];
  const rows = [
    ...checked.map((text) => ['checked:', text]),
    ...notChecked.map((text) => ['not checked:', text]),
  ];
  print(
    json
      ? { file: name, backups: [verified] }
      : `${formatTable(COLUMNS, [verified], width)}\n${formatRows(rows, width)}`,
  );
  if (structure?.leaves.length === 0 && structure.inlineLeaf === undefined)
    warn(withCode('etcd-empty', `${name} has no keys`));
  if (!whole)
    throw new Failure(
      'backup',
      'backup-damaged',
      `${name} could not be verified. Take a snapshot with etcdctl snapshot save`,
    );
  return EXIT.ok;
}

/** Reads backups and shows which of them are intact. */
async function verifyBackups(which: string, json: boolean, context: CommandContext): Promise<number> {
  const { env, print, note } = context;
  const settings = loadRecoverySettings(env);
  const open = () => openForReading(settings, context, which === 'latest');
  const isAll = which === 'all';
  const located = isAll ? undefined : await chooseAndWarn(which, open, context);
  const repository = located?.repository ?? (await open());
  const chosen = located ? [located.entry] : repository.entries;
  const backups: Verified[] = [];
  let otherClusterCount = 0;
  for (const entry of chosen) {
    const began = performance.now();
    const validated = await validateBackup(repository, entry);
    const result = await verify(validated, { repository, settings, context });
    if (isAll && !validated.ok && validated.fault === 'other-id' && !result.archived) otherClusterCount += 1;
    else backups.push({ name: entry.name, ...result, seconds: measureSeconds(began) });
  }
  if (otherClusterCount > 0)
    note(`ignored ${pluralize(otherClusterCount, 'backup')} of other clusters (CLUSTER_ID)`);
  const { store, cluster } = repository;
  print(json ? { store: store.location, cluster, backups } : formatTable(COLUMNS, backups, context.columns));
  const notVerified = backups.filter((backup) => backup.notVerified).length;
  const failed = backups.filter(({ whole }) => !whole).length - notVerified;
  if (failed > 0)
    throw new Failure(
      'backup',
      'backup-damaged',
      `${failed} of ${backups.length} backups cannot be used: the INTACT column shows why. Take a new backup`,
    );
  const archived = backups.filter((backup) => backup.archived).length;
  if (archived > 0)
    throw new Failure(
      'backup',
      'backup-archived',
      `${archived} of ${backups.length} backups are archived and were not verified: the INTACT column shows how to rehydrate them`,
    );
  if (notVerified > 0)
    throw new Failure(
      'configuration',
      'backup-key-missing',
      `${notVerified} of ${backups.length} backups are encrypted and were not verified: set BACKUP_AGE_IDENTITY_FILE to a ` +
        'file with their identity',
    );
  return EXIT.ok;
}

/** The result for one backup, as `-o json` prints it. */
interface Verified {
  name: string;
  /** True if the backup was verified and is intact. */
  whole: boolean;
  /** Set if the backup is archived, or is encrypted and no given key decrypts it. */
  notVerified?: true;
  archived?: true;
  /** Why the backup is damaged, or was not verified. */
  code?: Code;
  problem?: string;
  rawBytes?: number;
  storedBytes?: number;
  structureChecked?: boolean;
  /** These three are set only for a file without a manifest. */
  checksumChecked?: boolean;
  revision?: number;
  notChecked?: string[];
  seconds: number;
}

const COLUMNS: Columns<Verified> = {
  NAME: ({ name }) => name,
  STORED: ({ storedBytes }) => formatOrDash(storedBytes, formatBytes),
  SIZE: ({ rawBytes }) => formatOrDash(rawBytes, formatBytes),
  DURATION: ({ seconds }) => formatSeconds(seconds),
  INTACT: ({ whole, notVerified, problem, checksumChecked }) => {
    if (!whole) return `${notVerified ? 'not verified' : 'no'}: ${problem}`;
    return checksumChecked === false ? 'structure only' : 'yes';
  },
};

const measureSeconds = (began: number): number => Math.round(performance.now() - began) / 1000;

type Result = Omit<Verified, 'name' | 'seconds'>;

const toDamaged = ({ code, message }: Diagnostic): Result => ({ whole: false, code, problem: message });
const toNotVerified = (error: Failure): Result => ({ ...toDamaged(toDiagnostic(error)), notVerified: true });

async function verify(validated: ValidatedBackup, source: BackupReadContext): Promise<Result> {
  if (validated.archived !== undefined) return { ...toNotVerified(validated.archived), archived: true };
  if (!validated.ok)
    return toDamaged(withCode(toDiagnostic(validated.storeError, 'backup-damaged').code, validated.problem));
  const { manifest } = validated;
  try {
    const structureChecked = await verifyBackup(manifest, source);
    await verifyFiles(manifest, source);
    return { whole: true, rawBytes: manifest.raw.size, storedBytes: manifest.stored.size, structureChecked };
  } catch (error) {
    if (error instanceof MissingKey) return toNotVerified(error);
    if (!isFailure(error, 'backup')) throw error;
    if (isStoreError(error, 'archived')) return { ...toNotVerified(error), archived: true };
    return toDamaged(toDiagnostic(error));
  }
}

async function verifyFiles(
  manifest: Manifest,
  { repository, settings, context }: BackupReadContext,
): Promise<void> {
  if (manifest.files === undefined) return;
  const { readArchive } = await import('../backup/files.ts');
  await readArchive(repository.store, manifest, settings.identities).catch((error: unknown) => {
    if (!isFailure(error, 'backup') || isStoreError(error, 'archived')) throw error;
    throw new Failure(
      'backup',
      error.errorCode,
      `its snapshot is intact, but its files are not: ${error.message}`,
      { cause: error },
    );
  });
  const { skipped } = manifest.files;
  if (skipped.length > 0)
    context.note(`${manifest.name} is missing these BACKUP_FILES: ${skipped.join(', ')}`);
}
