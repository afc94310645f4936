import { type CatalogEntry, isComplete, readCatalog } from '../backup/catalog.ts';
import {
  copyArchive,
  copyBackup,
  copyHolds,
  prepareTarget,
  removeFinishedLeftovers,
  requireDistinctStores,
  type Stores,
  UnreadableSource,
} from '../backup/copy.ts';
import { validateBackup } from '../backup/validate.ts';
import { defineCommand } from '../cli/command.ts';
import { STORE_HELP } from '../cli/help.ts';
import { MAX_BACKUP_NAMES, OUTPUT } from '../cli/options.ts';
import type { CommandContext } from '../cli/output.ts';
import { type CopyStore, loadStoreSettings } from '../config/settings.ts';
import { EXIT, Failure, toWarningFields } from '../errors.ts';
import { type ListedRepository, openRepository, requireCopyStore } from '../repository/open.ts';
import { pickBackup } from '../repository/pick.ts';
import { openStore } from '../storage/open.ts';
import { createProgressReporter, formatBytes } from '../util/format.ts';

export const command = defineCommand({
  summary: 'copy backups to the second store',
  synopsis: '[NAME...] [-o json]',
  help: `Copies the backups that are missing from BACKUP_COPY_STORE, newest first, or
only the named ones, and reads each one back. To resume after an interruption,
repeat the command. Encrypted backups need no key. No backup is deleted.
It copies all cluster IDs in the cluster's directory. With CLUSTER_ID, it copies
only that one, and exits with 4 if there are others. If nothing is missing, it
writes and removes a probe file to check that the two stores are distinct.
With the prefix BACKUP_COPY_, a variable applies only to the second store, for
example BACKUP_COPY_AWS_ACCESS_KEY_ID.
${STORE_HELP}`,
  positionals: [0, MAX_BACKUP_NAMES],
  options: { output: OUTPUT },
  exitCodes: {
    [EXIT.ok]: 'the backups are in the second store',
    [EXIT.backupFailed]: 'a backup was not copied',
  },
  parse: ({ positionals, json }) => ({ names: positionals, json }),
  run: copyBackups,
});

/** Copies backups to the second store. It can be repeated: existing copies are skipped. */
export async function copyBackups(
  { names, json }: { names: readonly string[]; json: boolean },
  context: CommandContext,
): Promise<number> {
  const { env, note, print, signal } = context;
  const settings = loadStoreSettings(env);
  const copy = requireCopyStore(settings);
  const { warnings } = copy;
  for (const warning of warnings) context.warn(warning);
  const repository = await openRepository(settings, context);
  const chosen = new Set<CatalogEntry>();
  for (const name of names) chosen.add(await pickBackup(repository, name, note));
  const entries = names.length === 0 ? repository.entries : [...chosen];
  const to = await openStore(copy.config, repository.cluster, signal);
  const result: Result = { copied: [], present: [], failed: [] };
  const task: Task = { repository, to, copy, entries, context, result };
  await copyAll(task, json).catch((error: unknown) => {
    throw toCopyError(error, task);
  });
  const copies = await listCompleteCopies(task);
  if (json)
    print({
      from: repository.store.location,
      to: to.location,
      ...result,
      failed: result.failed.map(({ name, problem }) => ({ name, problem })),
      backups: copies.length,
      ...(warnings.length > 0 && toWarningFields(warnings)),
    });
  const [failure] = result.failed;
  if (failure !== undefined) throw notCopiedError(task, failure, copies.length);
  if (!json) note(`${formatCopyCount(task, copies.length)}. ${describeMissing(copies, repository)}`);
  return EXIT.ok;
}

interface Task {
  repository: ListedRepository;
  to: Stores['to'];
  copy: CopyStore;
  entries: readonly CatalogEntry[];
  context: CommandContext;
  result: Result;
}

/** The names of the backups, by outcome. */
interface Result {
  copied: string[];
  /** Backups that were in the second store already. */
  present: string[];
  failed: CopyFailure[];
}

interface CopyFailure {
  name: string;
  problem: string;
  /** The problem as a sentence that names the backup. */
  sentence: string;
}

/** Lists the complete backups in the second store, without those that this command could not replace. */
async function listCompleteCopies({ to, result }: Task): Promise<CatalogEntry[]> {
  const failed = new Set(result.failed.map(({ name }) => name));
  return (await readCatalog(to)).filter((entry) => isComplete(entry) && !failed.has(entry.name));
}

/** Rewrites a failure to name the variables of the second store and the progress so far. */
function toCopyError(error: unknown, { copy, entries, result }: Task): unknown {
  if (!(error instanceof Failure)) return error;
  const done = result.copied.length + result.present.length;
  const reason = error instanceof UnreadableSource ? error.message : copy.withCopyNames(error.message);
  error.message = done === 0 ? reason : `stopped after ${done} of ${entries.length} backups: ${reason}`;
  return error;
}

/** Builds the final error. After a move, users delete the first store, so the error says that this is not safe yet. */
function notCopiedError(task: Task, failure: CopyFailure, total: number): Failure {
  const { entries, repository, result } = task;
  const more = result.failed.length === 1 ? '' : ` (and ${result.failed.length - 1} more, see above)`;
  return new Failure(
    'backup',
    'copy-failed',
    `could not copy ${result.failed.length} of ${entries.length} backups: ${failure.sentence}${more}. ` +
      `${formatCopyCount(task, total)}. Keep ${repository.store.location} until this command exits with 0`,
  );
}

const formatCopyCount = ({ to, result }: Task, total: number): string =>
  `Backups in ${to.location}: ${total}, of which ${result.copied.length} were copied now`;

function describeMissing(copies: readonly CatalogEntry[], { entries, store }: ListedRepository): string {
  const names = new Set(copies.map(({ name }) => name));
  const missing = entries.filter(({ name }) => !names.has(name)).length;
  return missing === 0
    ? `All backups of ${store.location} are there`
    : `${missing} of ${entries.length} in ${store.location} are missing: to copy them, repeat the command without names`;
}

async function copyAll(
  { repository, to, copy, entries, context, result }: Task,
  json: boolean,
): Promise<void> {
  const stores = { from: repository.store, to };
  await prepareTarget(to, copy.config.kind === 'file');
  const copies = new Map((await readCatalog(to)).map((entry) => [entry.name, entry]));
  if (repository.entries.every(({ name }) => copies.has(name))) await requireDistinctStores(stores);
  for (const entry of entries) {
    const { name } = entry;
    const existing = copies.get(name);
    const failure = await copyOne(stores, entry, existing, { repository, context });
    if (failure !== undefined) {
      context.note(failure.sentence);
      result.failed.push(failure);
    } else if (existing !== undefined && isComplete(existing)) result.present.push(name);
    else {
      result.copied.push(name);
      if (!json) context.print(`${name} copied\n`);
    }
  }
  await copyHolds(stores, await readCatalog(to));
  await removeFinishedLeftovers(to);
}

/** Copies one backup, or checks its existing copy. @returns why the backup was not copied */
async function copyOne(
  stores: Stores,
  entry: CatalogEntry,
  existing: CatalogEntry | undefined,
  { repository, context: { note, stderrIsTTY } }: Pick<Task, 'repository' | 'context'>,
): Promise<CopyFailure | undefined> {
  const { name, storedSize } = entry;
  const fail = (problem: string): CopyFailure => ({
    name,
    problem,
    sentence: `${name} was not copied: ${problem}`,
  });
  const failWithSentence = (sentence: string | undefined): CopyFailure | undefined =>
    sentence === undefined ? undefined : { name, problem: sentence, sentence };
  const validated = await validateBackup(repository, entry);
  if (!validated.ok) {
    // The copy may be older than the damage.
    const copied = existing && (await validateBackup({ ...repository, store: stores.to }, existing));
    return copied?.ok ? undefined : fail(validated.problem);
  }
  if (existing !== undefined && isComplete(existing)) {
    if (existing.storedSize !== storedSize) return fail(describeSizeMismatch(entry, existing));
    const copied = await validateBackup({ ...repository, store: stores.to }, existing);
    if (!copied.ok && copied.archived) return fail(`its copy cannot be compared: ${copied.archived.message}`);
    if (!copied.ok) return fail(describeBadCopy(stores, copied.problem));
    if (copied.manifest.stored.sha256 !== validated.manifest.stored.sha256)
      return fail(describeBadCopy(stores, 'its manifest has a different SHA-256'));
    // An earlier version copies a backup without its archive.
    return existing.hasArchive
      ? undefined
      : failWithSentence(await copyArchive(stores, validated.manifest, existing));
  }
  const printProgress = createProgressReporter(
    validated.manifest.stored.size,
    ({ percent, megabytesPerSecond }) => note(`${name}: ${percent} % copied, ${megabytesPerSecond} MB/s`),
  );
  try {
    return failWithSentence(
      await copyBackup(stores, validated, existing, stderrIsTTY ? printProgress : undefined),
    );
  } catch (error) {
    if (!(error instanceof UnreadableSource)) throw error;
    return error.namesBackup ? failWithSentence(error.message) : fail(error.message);
  }
}

const describeBadCopy = ({ to }: Stores, problem: string): string =>
  `its copy in ${to.location} is not valid: ${problem}. If this happens again, move the copy's files elsewhere, and copy it again`;

const describeSizeMismatch = (original: CatalogEntry, existing: CatalogEntry): string =>
  `its copy has ${formatBytes(existing.storedSize ?? 0)} instead of ${formatBytes(original.storedSize ?? 0)}. Delete the copy ` +
  `(etcd-upkeep delete --store copy ${original.name}), and copy it again`;
