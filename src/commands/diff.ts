import { explainRestart, toClusterState } from '../backup/forecast.ts';
import { isRestored } from '../backup/loss/compare.ts';
import type { Manifest } from '../backup/manifest.ts';
import { type Change, createComparison, type Difference, TooManyKeys } from '../bolt/diff.ts';
import { hasKeyPrefix, isIgnoredKey } from '../bolt/keys.ts';
import { type Entry, estimateLeafReaderBytes } from '../bolt/leaves.ts';
import { getCompactRevision } from '../bolt/structure.ts';
import { adviseOnObjectPrefix } from '../bolt/usage/prefixes.ts';
import { OTHER_KEYS } from '../bolt/usage/usage.ts';
import {
  ArgumentError,
  DEFAULT_TOP,
  defineCommand,
  OUTPUT,
  STORE,
  STORE_FLAGS,
  TOP,
} from '../cli/command.ts';
import { ENCRYPTION_HELP, SECOND_STORE_HELP, STORE_HELP, UNREADABLE_DATABASE_HELP } from '../cli/help.ts';
import type { CommandContext } from '../cli/output.ts';
import { loadObjectPrefix } from '../config/settings.ts';
import { EXIT, Failure } from '../errors.ts';
import { type ChangedKeys, formatDifference, groupChanges } from '../diff/changes.ts';
import { type Contents, findContents, type OpenContents } from '../repository/contents.ts';
import { FILE_HELP } from '../repository/source.ts';
import { formatWhen } from '../util/format.ts';

const MAX_TOP = 1_000_000;
/** A restore raises the revision to the clock's milliseconds. Writes alone never get this far. */
const MIN_RESTORED_REVISION = 10 ** 12;

export const command = defineCommand({
  summary: 'show which keys changed between two backups',
  synopsis: 'OLDER|FILE NEWER|latest|FILE [--all] [--top N] [-o json]',
  help: `Shows the keys that were created, changed and deleted, but no values. A key that
was deleted and created again counts as changed. Leases and Events are only
counted, because they change all the time. -o json lists every key.
OBJECT_PREFIX (default /registry/) is where Kubernetes keeps its objects.
All other keys are grouped by their prefixes, such as /apisix/routes/.
${FILE_HELP}
${STORE_HELP}
${SECOND_STORE_HELP}
${ENCRYPTION_HELP}`,
  positionals: [2, 2],
  options: {
    output: OUTPUT,
    all: { type: 'boolean', help: 'also show Leases and Events' },
    top: TOP,
    store: STORE,
  },
  flags: STORE_FLAGS,
  exitCodes: {
    [EXIT.ok]: 'shown',
    [EXIT.configuration]: 'an argument is invalid, or the backups do not share a history',
    [EXIT.backupFailed]: UNREADABLE_DATABASE_HELP,
  },
  parse: ({ positionals: [older = '', newer = ''], values: { all = false }, readCount, json }) => {
    if (older === 'latest')
      throw new ArgumentError('diff: latest can only be the second argument, the newer backup');
    return { older, newer, all, top: readCount('top', MAX_TOP) ?? DEFAULT_TOP, json };
  },
  run: diffBackups,
});

/** Shows which keys differ between two backups or files. */
async function diffBackups(
  args: { older: string; newer: string; all: boolean; top: number; json: boolean },
  context: CommandContext,
): Promise<number> {
  const { print, note, columns: width } = context;
  const prefix = loadObjectPrefix(context.env);
  const older = await findContents(args.older, context);
  const newer = await findContents(args.newer, context);
  if (older.name === newer.name && older.backup?.cluster === newer.backup?.cluster)
    throw new Failure(
      'configuration',
      'argument-invalid',
      `both are ${older.name}: specify two different backups`,
    );
  const [from, to] = [older.backup?.manifest, newer.backup?.manifest];
  const isKnownRestore = from !== undefined && to !== undefined && hasRestoreBetween(from, to);
  const refusal = from && to && !isKnownRestore ? findIncomparableError(from, to) : undefined;
  // A run suggests this command for the backup that it holds, also if the cluster was wiped.
  const mayBeWiped =
    (older.backup?.isBeforeLoss || to?.comparison?.losses.some(({ backup }) => backup === older.name)) &&
    older.name < newer.name;
  if (refusal !== undefined && !mayBeWiped) throw refusal;
  const recorded = (newer.backup ?? older.backup)?.manifest.usage?.objectPrefix;
  const objectPrefix = prefix.isSet ? prefix.objectPrefix : (recorded ?? prefix.objectPrefix);
  const isLeftOut = args.all ? () => false : createShortLivedFilter(objectPrefix);
  // Both structures first: the memory for checking them is free again when the keys of the newer one are kept.
  const after = { ...(await newer.open()), name: newer.name };
  const before = { ...(await older.open()), name: older.name };
  const revisions = { older: before.revision, newer: after.revision };
  const hasFile = !from || !to;
  // A file has no date, so only its revision can show that a restore is the reason for another history.
  const mayBeRestored = hasFile && after.revision > Math.max(before.revision, MIN_RESTORED_REVISION);
  if (hasFile && !mayBeRestored) requireComparable(before, after);
  let isByValue = isKnownRestore || refusal !== undefined || (hasFile && !hasCommonMember(before, after));
  let difference = await compare(before, after, isLeftOut, isByValue);
  if (difference.kind === 'other-history' && (mayBeWiped || mayBeRestored)) {
    isByValue = true;
    difference = await compare(before, after, isLeftOut, true);
  }
  if (difference.kind === 'other-history') throw restoredBetweenError(older, newer, difference.revision);
  const restored = isKnownRestore || (isByValue && mayBeRestored);
  if (isByValue)
    note(
      `${restored ? 'a restore lies between the two' : 'the two do not have the same history'}, so their values are compared too`,
    );
  const { keys, leftOut } = difference;
  const grouped = groupChanges(keys, objectPrefix);
  const { kubernetesPrefixes } = grouped;
  if (kubernetesPrefixes.length > 0) note(adviseOnObjectPrefix(kubernetesPrefixes, objectPrefix));
  if (!args.json) {
    if (context.stderrIsTTY) {
      note(`from ${describeContents(older, revisions.older)}`);
      note(`to   ${describeContents(newer, revisions.newer)}`);
    }
    print(formatDifference(difference, grouped, args.top, width));
    return EXIT.ok;
  }
  print({
    older: older.name,
    newer: newer.name,
    revisions,
    ...(restored && { restored }),
    ...keys,
    leftOut,
    groups: grouped.resources.map(({ resource, namespace, keys: its }) => ({
      resource,
      namespace,
      ...countChanges(its),
    })),
    prefixes: grouped.others
      .filter(({ resource }) => resource !== OTHER_KEYS)
      .map(({ resource, keys: its }) => ({ prefix: resource, ...countChanges(its) })),
  });
  return EXIT.ok;
}

const describeContents = ({ name, backup }: Contents, revision: number): string =>
  `${name}, ${backup ? formatWhen(backup.manifest.startedAt) : `revision ${revision}`}`;

const countChanges = ({ created, changed, deleted }: ChangedKeys): Record<Change, number> => ({
  created: created.length,
  changed: changed.length,
  deleted: deleted.length,
});

async function compare(
  before: Database,
  after: Database,
  isLeftOut: (entry: Entry) => boolean,
  isByValue: boolean,
): Promise<Difference> {
  const revisions = { older: before.revision, newer: after.revision };
  const comparison = createComparison({ revisions, isLeftOut, isByValue, isIgnored: isIgnoredKey });
  const compacted = { older: requireCompactRevision(before), newer: requireCompactRevision(after) };
  try {
    const reservedBytes =
      estimateLeafReaderBytes(after.structure) + estimateLeafReaderBytes(before.structure);
    await after.visit(comparison.visitNewer(reservedBytes));
    await before.visit(comparison.visitOlder(reservedBytes));
    return comparison.getDifference(compacted);
  } catch (error) {
    throw error instanceof TooManyKeys ? tooManyKeysError() : error;
  }
}

type Named = Pick<Contents, 'name'>;
type Database = OpenContents & Named;

/** A database also lists its removed members, so this holds after all members were replaced. */
function hasCommonMember(older: Database, newer: Database): boolean {
  const [before, after] = [older.structure.memberIds, newer.structure.memberIds];
  return before.length === 0 || after.length === 0 || before.some((id) => after.includes(id));
}

/** Does for files what `findIncomparableError` does for manifests. @throws Failure `configuration` */
function requireComparable(older: Database, newer: Database): void {
  if (!hasCommonMember(older, newer))
    throw new Failure(
      'configuration',
      'backups-incomparable',
      `${older.name} and ${newer.name} do not have the same history: they have no member in common, so they are from different ` +
        'clusters, or the cluster was restored between them. Compare two snapshots of the same cluster',
    );
  if (newer.revision < older.revision) throw wrongOrderError(older, newer);
}

const wrongOrderError = (older: Named, newer: Named): Failure =>
  new Failure(
    'configuration',
    'argument-invalid',
    `${newer.name} is older than ${older.name}. Specify the older one first: diff ${newer.name} ${older.name}`,
  );

/** Returns a database's compact revision. @throws Failure `backup` if that is after the backup's own revision */
function requireCompactRevision(database: Database): number {
  const compacted = getCompactRevision(database.structure);
  if (compacted > database.revision) throw compactedTooFarError(database, compacted);
  return compacted;
}

/** Resources whose objects change within seconds, or are deleted within an hour. The last two are leases of API servers. */
const SHORT_LIVED = ['events/', 'leases/', 'masterleases/', 'peerserverleases/'];

function createShortLivedFilter(objectPrefix: string): (entry: Entry) => boolean {
  const prefixes = SHORT_LIVED.map((resource) => Buffer.from(`${objectPrefix}${resource}`));
  return (entry) => prefixes.some((prefix) => hasKeyPrefix(entry, prefix));
}

/** Without CLUSTER_NAME, a restore also changes the cluster's name. */
const hasRestoreBetween = (older: Manifest, newer: Manifest): boolean =>
  isRestored(older, newer) &&
  (older.cluster.name === newer.cluster.name ||
    newer.lineage?.predecessors.includes(older.cluster.id) === true);

/** Explains why two backups cannot be compared, as far as their manifests show that; undefined if they can. */
export function findIncomparableError(older: Manifest, newer: Manifest): Failure | undefined {
  if (hasRestoreBetween(newer, older)) return wrongOrderError(older, newer);
  const before = toClusterState(older);
  const after = toClusterState(newer);
  const isEarlier = after.at < before.at;
  if (isEarlier && after.clusterId === before.clusterId && after.revision < before.revision)
    return wrongOrderError(older, newer);
  // Dates in the wrong order mean a wrong clock: then they do not show how fast the revision rose.
  const restart = explainRestart(before, isEarlier ? { ...after, at: Infinity } : after);
  return restart === undefined ? undefined : otherHistoryError(older, newer, restart);
}

/** Explains that the keys in two backups show a restore between them. */
export const restoredBetweenError = (older: Named, newer: Named, revision: number): Failure =>
  otherHistoryError(
    older,
    newer,
    `at revision ${revision} one of them has a write that the other never had, so the cluster was restored between them, or they are from different clusters`,
  );

const otherHistoryError = (older: Named, newer: Named, why: string): Failure =>
  new Failure(
    'configuration',
    'backups-incomparable',
    `${older.name} and ${newer.name} do not have the same history: ${why}. Compare two backups from after the restore, or ` +
      'two from before it',
  );

export const compactedTooFarError = (
  { name, revision }: Pick<Database, 'name' | 'revision'>,
  compacted: number,
): Failure =>
  new Failure(
    'backup',
    'backups-incomparable',
    `the backup ${name} cannot be compared: its revision ${revision} was compacted (to ${compacted}) during the backup. ` +
      'Compare the backup before or after it',
  );

export const tooManyKeysError = (): Failure =>
  new Failure(
    'backup',
    'backup-too-large',
    'the two backups have too many keys, or too many changes, to be compared in 128 MiB of memory. Compare two that are ' +
      'closer together, without --all. Or restore both, and compare the output of etcdctl get --prefix --keys-only',
  );
