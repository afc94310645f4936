import { type CatalogEntry, explainIncomplete, hasLossHold } from '../backup/catalog.ts';
import { explainRetention } from '../backup/keep.ts';
import { toLossHold } from '../backup/loss/advice.ts';
import { formatRules } from '../backup/retention.ts';
import {
  AHEAD,
  findRivals,
  getHoldReason,
  groupIntoSeries,
  isAhead,
  validateBackup,
  type ValidatedBackup,
} from '../backup/validate.ts';
import { defineCommand, OUTPUT, STORE, STORE_FLAGS } from '../cli/command.ts';
import { STORE_HELP } from '../cli/help.ts';
import { type Columns, type CommandContext, formatOrDash, formatTable } from '../cli/output.ts';
import { type KeepPolicy, readKeep } from '../config/config.ts';
import { createEnvironmentReader } from '../config/environment.ts';
import { isInKubernetes, loadStoreSettings } from '../config/settings.ts';
import { readForCopy } from '../config/stores/copy-environment.ts';
import { EXIT, formatDiagnostic, withCode } from '../errors.ts';
import { readRecordedLosses, warnOfLoss } from '../repository/losses.ts';
import { findRepository, noteCopyStore } from '../repository/open.ts';
import { explainSeveralClusters } from '../repository/pick.ts';
import { findEarlierBackups } from '../repository/previous-store.ts';
import { type Store, StoreError } from '../storage/store.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently } from '../util/async.ts';
import { formatAge, formatBytes, formatMinute, formatTime, pluralize } from '../util/format.ts';

export const command = defineCommand({
  summary: 'list the backups in the store, newest first',
  synopsis: '[-o wide|json]',
  help: `Only the newest 400 backups are checked. -o json shows more details.
-o wide adds the columns REVISION, RAW, CLUSTER ID, ENCRYPTED and KEPT BY: the
rules that keep the backup, based on this command's BACKUP_KEEP_* variables.
Other values are hold, rescue, restore, loss (it may be the last good backup),
future, ignored, and all (no rule). With none, the next run deletes the backup.
Its new backup can displace more: a dry run lists them all.
${STORE_HELP}`,
  options: { output: { ...OUTPUT, choices: ['table', 'wide', 'json'] }, store: STORE },
  flags: STORE_FLAGS,
  exitCodes: {
    [EXIT.ok]: 'listed, even if there is no backup',
    [EXIT.backupFailed]: 'the store cannot be read',
  },
  parse: ({ json, format }) => ({ json, wide: format === 'wide' }),
  run: listBackups,
});

/** The maximum number of manifests to read. Each costs a request. A held backup may be older than most others. */
const MAX_MANIFESTS = 400;

/** Shows the backups in the store. An empty store is no failure. */
async function listBackups(
  { json, wide }: { json: boolean; wide: boolean },
  context: CommandContext,
): Promise<number> {
  const { env, print, note, signal, columns: width } = context;
  const settings = loadStoreSettings(env);
  const earlier = await findEarlierBackups(settings.store, signal);
  if (earlier !== undefined) note(formatDiagnostic(earlier));
  const found = await findRepository(settings, context);
  if (found.kind === 'nothing') {
    note(found.why);
    noteCopyStore(context);
    if (json) print({ backups: [] });
    return EXIT.ok;
  }
  const { repository } = found;
  const { store, cluster, entries } = repository;
  const now = Date.now();
  const validated = await mapConcurrently(entries.slice(0, MAX_MANIFESTS), DEFAULT_CONCURRENCY, (entry) =>
    validateBackup(repository, entry),
  );
  const archived = await findArchived(store, entries, validated);
  const keep = wide || json ? readRules(context, repository.isCopy) : undefined;
  const { alarms, first: losses } = await readRecordedLosses(repository, context, validated);
  const keptBy = keep && explainRetention(entries, validated, { keep, now: new Date(now), losses });
  const backups = entries.map((entry, index) =>
    describeBackup(
      entry,
      validated[index],
      { now, lossHolds: losses.held },
      archived.has(entry),
      keptBy?.[index],
    ),
  );
  const [advice] = archived.values();
  if (advice !== undefined) note(`${archived.size} of ${backups.length} backups are archived. ${advice}`);
  const series = groupIntoSeries(validated.flatMap((one) => (one.ok ? one : [])));
  const clusters = findRivals(series);
  if (clusters.length > 0) note(explainSeveralClusters(clusters, store.location));
  for (const alarm of alarms) {
    const owner = clusters.find(({ clusterId }) => clusterId === alarm.raisedBy);
    warnOfLoss({ ...toLossHold(alarm), isCopy: repository.isCopy && alarm.place === 'first' }, context, {
      newest: (owner ?? clusters[0])?.newest,
      needsBackup: alarm.backup === series[0]?.newest,
    });
    if (owner) note(`  This is an alarm of the cluster ID ${owner.clusterId}.`);
  }
  if (json) {
    print({ store: store.location, cluster, backups });
    return EXIT.ok;
  }
  note(`${pluralize(backups.length, 'backup')} of ${cluster} in ${store.location}`);
  if (backups.length > MAX_MANIFESTS) note(`checked only the newest ${MAX_MANIFESTS}`);
  const encrypted = backups.filter((backup) => backup.encrypted).length;
  const withKey = isInKubernetes(env)
    ? 'them, add --identity FILE'
    : 'or fetch them, set BACKUP_AGE_IDENTITY_FILE';
  if (encrypted > 0 && !env.BACKUP_AGE_IDENTITY_FILE)
    note(`${encrypted} ${encrypted === 1 ? 'is' : 'are'} encrypted: to verify ${withKey}`);
  const rescues = backups.filter(({ rescue }) => rescue).map(({ name }) => name);
  if (rescues.length > 0) note(`rescue backups, which retention rules do not count: ${rescues.join(', ')}`);
  if (keep) note(`retention rules: ${formatRules(keep) || 'none, all backups are kept'}`);
  const hasOneId = new Set(backups.flatMap(({ clusterId }) => clusterId ?? [])).size <= 1;
  print(wide ? formatTable(WIDE_COLUMNS, backups) : formatTable(chooseColumns(hasOneId), backups, width));
  const wrong = backups.filter((backup) => backup.problem !== undefined);
  if (wrong.length > 0) print(`\n${formatTable(PROBLEM_COLUMNS, wrong, width)}`);
  const held = backups.filter((backup) => backup.held !== undefined);
  if (held.length > 0) print(`\n${formatTable(HELD_COLUMNS, held, width)}`);
  return EXIT.ok;
}

/** Reads the retention rules of the listed store. An invalid rule must not prevent the listing, so it is only noted. */
function readRules({ env, warn }: CommandContext, isCopy = false): KeepPolicy | undefined {
  const reader = createEnvironmentReader(env);
  const keep = isCopy ? readForCopy(reader, readKeep) : readKeep(reader);
  for (const { variable, message } of reader.problems)
    warn(withCode('config-invalid', `${variable} ${message}`));
  return reader.problems.length === 0 ? keep : undefined;
}

/** Finds the backups whose data file or manifest is archived. Returns how to rehydrate each. */
async function findArchived(
  store: Store,
  entries: readonly CatalogEntry[],
  validated: readonly ValidatedBackup[],
): Promise<Map<CatalogEntry, string>> {
  const found = new Map<CatalogEntry, string>();
  for (const { entry, archived } of validated)
    if (archived instanceof StoreError) found.set(entry, archived.advice);
  const unknown = entries.filter((entry) => entry.mayBeArchived && !found.has(entry));
  await mapConcurrently(unknown.slice(0, MAX_MANIFESTS), DEFAULT_CONCURRENCY, async (entry) => {
    const state = await store.readArchiveState?.(entry.name).catch((error: unknown) => {
      // The listing is still correct without it.
      if (!(error instanceof StoreError)) throw error;
    });
    if (state?.advice !== undefined) found.set(entry, state.advice);
  });
  return found;
}

type ListedBackup = ReturnType<typeof describeBackup>;

const WIDE_COLUMNS = {
  NAME: ({ name }) => name,
  'TIME (UTC)': ({ time }) => formatTime(new Date(time)),
  AGE: ({ ageSeconds }) => formatAge(ageSeconds),
  REVISION: ({ revision }) => String(revision),
  STORED: ({ storedBytes }) => formatOrDash(storedBytes, formatBytes),
  RAW: ({ rawBytes }) => formatOrDash(rawBytes, formatBytes),
  'CLUSTER ID': ({ clusterId }) => clusterId ?? '-',
  ENCRYPTED: ({ encrypted }) => (encrypted ? 'yes' : 'no'),
  COMPLETE: ({ complete, archived }) => (complete ? (archived ? 'archived' : 'yes') : 'no'),
  'KEPT BY': ({ keptBy }) => formatOrDash(keptBy, (rules) => rules.join(',') || 'none'),
} satisfies Columns<ListedBackup>;

/** The default columns fit into 80 characters. The name also shows the revision, and whether the backup is encrypted. */
function chooseColumns(hasOneId: boolean): Columns<ListedBackup> {
  const { NAME, AGE, STORED, 'CLUSTER ID': id, COMPLETE } = WIDE_COLUMNS;
  const minute = ({ time }: ListedBackup): string => formatMinute(new Date(time));
  return { NAME, AGE, 'TIME (UTC)': minute, STORED, ...(!hasOneId && { 'CLUSTER ID': id }), COMPLETE };
}

// Problems and holds have tables of their own, because the main table is as wide as a terminal.

const PROBLEM_COLUMNS: Columns<ListedBackup> = {
  NAME: ({ name }) => name,
  PROBLEM: ({ problem }) => problem ?? '',
};

const HELD_COLUMNS: Columns<ListedBackup> = {
  HELD: ({ name }) => name,
  REASON: ({ held }) => held ?? '',
};

/** Describes a backup as `-o json` prints it. @param validated undefined if the manifest was not read */
function describeBackup(
  entry: CatalogEntry,
  validated: ValidatedBackup | undefined,
  { now, lossHolds }: { now: number; lossHolds: readonly string[] },
  isArchived: boolean,
  keptBy: readonly string[] | undefined,
) {
  const { name, at, revision, storedSize, compression, encrypted } = entry;
  const incomplete = validated?.ok === false ? validated.problem : explainIncomplete(entry);
  const held = validated?.manifest && getHoldReason(validated.manifest, entry, lossHolds);
  const problem = incomplete ?? (isAhead(entry, now) ? AHEAD : undefined);
  return {
    name,
    time: at.toISOString(),
    ageSeconds: Math.floor((now - at.getTime()) / 1000),
    revision,
    ...(storedSize !== undefined && { storedBytes: storedSize }),
    compression,
    encrypted,
    /** True if both files exist and, if the manifest was read, agree with each other, the name and the cluster. */
    complete: incomplete === undefined || (validated?.ok === false && validated.fault === 'archived'),
    /** Set if the backup must be rehydrated before it can be read. */
    ...(isArchived && { archived: true }),
    /** Why the backup is incomplete, why `latest` skips it, or why retention cannot decide on it. */
    ...(problem !== undefined && { problem }),
    /** Why retention keeps the backup until it is released. */
    ...(held !== undefined && { held }),
    /** Set if the backup is held because data may have been lost after it. */
    ...((hasLossHold(entry) || lossHolds.includes(name)) && { beforeSuspectedLoss: true }),
    /** What keeps the backup. Empty if a run deletes it; missing if that is unknown. */
    ...(keptBy && { keptBy }),
    /** Set if `guard` started the backup's run. */
    ...(validated?.manifest?.rescue && { rescue: true }),
    ...(validated?.ok && {
      rawBytes: validated.manifest.raw.size,
      clusterId: validated.manifest.cluster.id,
    }),
  };
}
