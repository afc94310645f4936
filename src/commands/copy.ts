import { type CatalogEntry, isComplete, readCatalog } from '../backup/catalog.ts';
import {
  copyBackup,
  copyEach,
  type CopyResult,
  prepareTarget,
  removeFinishedLeftovers,
  requireDistinctStores,
  UnreadableSource,
} from '../backup/copy.ts';
import { copyHolds } from '../backup/copy-holds.ts';
import { CLEANUP_FAILED, type CleanupContext } from '../backup/leftovers.ts';
import { toLossHold } from '../backup/loss/advice.ts';
import { defineCommand, MAX_BACKUP_NAMES, OUTPUT, STORE_FLAGS } from '../cli/command.ts';
import { STORE_HELP } from '../cli/help.ts';
import type { CommandContext } from '../cli/output.ts';
import { loadLossSettings, loadStoreSettings } from '../config/settings.ts';
import { EXIT, Failure, toWarningFields } from '../errors.ts';
import { readRecords, warnOfLoss } from '../repository/losses.ts';
import { type ListedRepository, openRepository, requireCopyStore } from '../repository/open.ts';
import { chooseInStore } from '../repository/choose.ts';
import { openStore } from '../storage/open.ts';
import type { Store } from '../storage/store.ts';
import { createProgressReporter } from '../util/progress.ts';

export const command = defineCommand({
  summary: 'copy backups to the second store',
  synopsis: '[NAME...] [-o json]',
  help: `Copies the backups that are missing from BACKUP_COPY_STORE, newest first, or
only the named ones, and reads each one back. To resume after an interruption,
repeat the command. Encrypted backups need no key. No backup is deleted.
Unlike a run with BACKUP_AGE_RECIPIENTS, it also copies unencrypted backups.
It copies all cluster IDs in the cluster's directory. With CLUSTER_ID, it copies
only that one, and exits with 4 if there are others. If nothing is missing, it
writes and removes a probe file to check that the two stores are distinct.
With the prefix BACKUP_COPY_, a variable applies only to the second store, for
example BACKUP_COPY_AWS_ACCESS_KEY_ID.
${STORE_HELP}`,
  positionals: [0, MAX_BACKUP_NAMES],
  options: { output: OUTPUT },
  flags: STORE_FLAGS,
  ignoresDryRun: true,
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
  const from = repository.store.location;
  const chosen = new Set<CatalogEntry>();
  for (const name of names) chosen.add((await chooseInStore(repository, name, context)).entry);
  const entries = names.length === 0 ? repository.entries : [...chosen];
  const to = await openStore(copy.config, repository.cluster, signal);
  const done: Record<'copied' | 'present', string[]> = { copied: [], present: [] };
  const failed: Extract<CopyResult, { status: 'failed' }>[] = [];
  const cleanup: CleanupContext = {
    signal,
    onFailure: (reason) => note(`${CLEANUP_FAILED}: ${copy.withCopyNames(reason)}`),
  };
  try {
    const canCleanUp = await prepareTarget(to, copy.config.kind === 'file', cleanup);
    for await (const result of copyAll(repository, to, entries, context)) {
      if (result.status === 'failed') {
        note(result.message);
        failed.push(result);
      } else done[result.status].push(result.name);
      if (result.status === 'copied' && !json) print(`${result.name} copied\n`);
    }
    if (canCleanUp) await removeFinishedLeftovers(to, cleanup);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    const count = done.copied.length + done.present.length;
    const reason = error instanceof UnreadableSource ? error.message : copy.withCopyNames(error.message);
    error.message = count === 0 ? reason : `stopped after ${count} of ${entries.length} backups: ${reason}`;
    throw error;
  }

  // A complete copy that this command could not replace does not count.
  const copies = new Set((await readCatalog(to)).filter(isComplete).map(({ name }) => name));
  for (const { name } of failed) copies.delete(name);
  if (json)
    print({
      from,
      to: to.location,
      ...done,
      failed: failed.map(({ name, problem }) => ({ name, problem })),
      backups: copies.size,
      ...(warnings.length > 0 && toWarningFields(warnings)),
    });
  const summary = `Backups in ${to.location}: ${copies.size}, of which ${done.copied.length} were copied now`;
  if (failed[0] !== undefined) {
    const more = failed.length === 1 ? '' : ` (and ${failed.length - 1} more, see above)`;
    // After a move, users delete the first store, so the error says that this is not safe yet.
    throw new Failure(
      'backup',
      'copy-failed',
      `could not copy ${failed.length} of ${entries.length} backups: ${failed[0].message}${more}. ` +
        `${summary}. Keep ${from} until this command exits with 0`,
    );
  }
  if (!json) note(`${summary}. ${describeMissing(copies, repository)}`);
  return EXIT.ok;
}

function describeMissing(copies: ReadonlySet<string>, { entries, store }: ListedRepository): string {
  const missing = entries.filter(({ name }) => !copies.has(name)).length;
  return missing === 0
    ? `All backups of ${store.location} are there`
    : `${missing} of ${entries.length} in ${store.location} are missing: to copy them, repeat the command without names`;
}

/** Copies the holds and releases of all backups, and then the given backups. */
async function* copyAll(
  from: ListedRepository,
  to: Store,
  entries: readonly CatalogEntry[],
  context: CommandContext,
): AsyncGenerator<CopyResult, void> {
  const stores = { from: from.store, to };
  const { env, note, stderrIsTTY } = context;
  const records = await readRecords(from.cluster, context);
  const { decision, copies } = await copyHolds(
    from,
    { ...from, store: to },
    { ...loadLossSettings(env), records },
  );
  for (const alarm of decision.alarms.filter(({ reason }) => reason !== undefined))
    warnOfLoss(toLossHold(alarm), context);

  const byName = new Map(copies.map((copy) => [copy.name, copy]));
  if (from.entries.every(({ name }) => byName.has(name))) await requireDistinctStores(stores);
  yield* copyEach({ from, to, copies }, entries, (original) => {
    const { name } = original.entry;
    const printProgress = createProgressReporter(
      original.manifest.stored.size,
      ({ percent, megabytesPerSecond }) => note(`${name}: ${percent} % copied, ${megabytesPerSecond} MB/s`),
    );
    return copyBackup(stores, original, byName.get(name), stderrIsTTY ? printProgress : undefined);
  });
}
