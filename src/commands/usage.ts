import { createKeyIds, createMemoryBudget, withKeyIds } from '../bolt/keys.ts';
import { estimateLeafReaderBytes } from '../bolt/leaves.ts';
import { MAX_STRUCTURE_BYTES } from '../bolt/structure.ts';
import { USAGE_KEY_BYTES } from '../bolt/usage/columns.ts';
import { createUsageCounter, getUsageRevision } from '../bolt/usage/counter.ts';
import { adviseOnObjectPrefix } from '../bolt/usage/prefixes.ts';
import {
  EVENTS_ADVICE,
  getTotalBytes,
  isMostlyLeases,
  LEASES_ADVICE,
  limitUsage,
  listGroups,
  MAX_USAGE_ITEMS,
  OTHER_KEYS,
  type Usage,
  type UsageFigures,
} from '../bolt/usage/usage.ts';
import { DEFAULT_TOP, defineCommand, OUTPUT, STORE, STORE_FLAGS, TOP } from '../cli/command.ts';
import { ENCRYPTION_HELP, SECOND_STORE_HELP, STORE_HELP, UNREADABLE_DATABASE_HELP } from '../cli/help.ts';
import { type Columns, type CommandContext, formatParagraph, formatTable } from '../cli/output.ts';
import { loadObjectPrefix } from '../config/settings.ts';
import { EXIT, Failure, isFailure, withCode } from '../errors.ts';
import { type Contents, findContents } from '../repository/contents.ts';
import { FILE_HELP } from '../repository/source.ts';
import { formatBytes, formatCount, formatPercent, formatWhen } from '../util/format.ts';

const MAX_TOP = 1000;

export const command = defineCommand({
  summary: 'show what uses space in the database',
  synopsis: '[NAME|latest|FILE] [--top N] [-o json]',
  help: `LIVE is the size of the current values. HISTORY is the size of older values,
until a compaction removes them. The database file is larger: it also contains
keys and free space. Values are never shown.
OBJECT_PREFIX (default /registry/) is where Kubernetes keeps its objects.
All other keys are grouped by their prefixes, such as /apisix/routes/. If a
prefix has more than 32 children, only those with 2 % of the data get a row.
With hundreds of children, a row's figures can be slightly too low.
The figures usually come from the manifest, which needs no key. With --top above
50 (at most ${MAX_TOP}) or another OBJECT_PREFIX, the entire backup is read.
${FILE_HELP}
${STORE_HELP}
${SECOND_STORE_HELP}
${ENCRYPTION_HELP}`,
  positionals: [0, 1],
  options: {
    output: OUTPUT,
    top: { ...TOP, help: `rows in each list (default ${DEFAULT_TOP}, or ${MAX_USAGE_ITEMS} with -o json)` },
    store: STORE,
  },
  flags: STORE_FLAGS,
  exitCodes: { [EXIT.ok]: 'shown', [EXIT.backupFailed]: UNREADABLE_DATABASE_HELP },
  parse: ({ positionals: [which = 'latest'], readCount, json }) => ({
    which,
    top: readCount('top', MAX_TOP),
    json,
  }),
  async run({ which, top, json }, context) {
    const { print, note, columns: width } = context;
    const prefix = loadObjectPrefix(context.env);
    const contents = await findContents(which, context);
    const { name, backup } = contents;
    const length = top ?? (json ? MAX_USAGE_ITEMS : DEFAULT_TOP);
    const { usage, revision, source } = await readUsage(contents, prefix, length, context);
    if (json) {
      const origin = backup ? { store: backup.store, cluster: backup.cluster, backup: name } : { file: name };
      print({ ...origin, revision, source, ...usage });
      return EXIT.ok;
    }
    if (backup === undefined) note(`${name} at revision ${revision}`);
    else {
      note(`${backup.cluster} at revision ${revision}, ${formatWhen(backup.manifest.startedAt)}`);
      note(`${backup.store}/${name}`);
    }
    print(formatUsage(usage, width));
    return EXIT.ok;
  },
});

interface Counted {
  usage: Usage;
  revision: number;
  source: 'manifest' | 'backup' | 'file';
}

/** Takes the usage from the manifest if that has what was requested, and otherwise counts it. */
async function readUsage(
  contents: Contents,
  { objectPrefix, isSet }: ReturnType<typeof loadObjectPrefix>,
  length: number,
  { warn }: CommandContext,
): Promise<Counted> {
  const { usage, revision = 0 } = contents.backup?.manifest ?? {};
  const wanted = isSet ? objectPrefix : (usage?.objectPrefix ?? objectPrefix);
  // The lists in a manifest have at most MAX_USAGE_ITEMS entries.
  if (usage === undefined || length > MAX_USAGE_ITEMS || (usage.objectPrefix ?? wanted) !== wanted)
    return countUsage(contents, wanted, length);
  const stored: Counted = { usage: limitUsage(usage, length), revision, source: 'manifest' };
  if (usage.objectPrefix !== undefined || !isOutdated(usage, wanted, isSet)) return stored;
  return countUsage(contents, wanted, length).catch((error: unknown) => {
    if (!isFailure(error, 'backup') && !isFailure(error, 'configuration')) throw error;
    const fallback = 'showing the manifest, which has no prefixes and ignores OBJECT_PREFIX';
    warn(withCode(error.errorCode, `${fallback}: ${error.message}`));
    return stored;
  });
}

/** The share of other keys above which they are worth reading a backup. */
const OTHER_KEYS_SHARE = 0.1;

/** Whether an earlier version's manifest lacks prefixes that matter, or may have been counted with another prefix. */
function isOutdated({ total, resources, largest }: Usage, objectPrefix: string, isSet: boolean): boolean {
  const others = resources.find(({ resource }) => resource === OTHER_KEYS);
  if (others && getTotalBytes(others) >= getTotalBytes(total) * OTHER_KEYS_SHARE) return true;
  return isSet && (objectPrefix !== '/registry/' || !largest.some(({ key }) => key.startsWith(objectPrefix)));
}

/** Reads the database and counts what is in it. */
async function countUsage(contents: Contents, objectPrefix: string, length: number): Promise<Counted> {
  const database = await contents.open();
  const { structure } = database;
  const revision = getUsageRevision(structure, database.revision);
  const budget = createMemoryBudget(MAX_STRUCTURE_BYTES - estimateLeafReaderBytes(structure));
  const keyIds = createKeyIds(budget, structure.keys, USAGE_KEY_BYTES);
  const counter = createUsageCounter({ revision, leases: structure.leases, objectPrefix, keyIds, budget });
  await database.visit(withKeyIds(keyIds, [counter]));
  const usage = counter.getUsage(length);
  if (usage === undefined)
    throw new Failure(
      'backup',
      'backup-too-large',
      `${contents.name} has too many keys for ${MAX_STRUCTURE_BYTES / 2 ** 20} MiB of memory. Restore it into a scratch etcd, and ` +
        'count there: etcdctl get --prefix --count-only',
    );
  return { usage, revision: database.revision, source: contents.backup ? 'backup' : 'file' };
}

function formatUsage(usage: Usage, width?: number): string {
  const { total, resources, namespaces, largest, mostRevised } = usage;
  const figures: Columns<UsageFigures> = {
    SHARE: (part) => formatPercent(computeShare(getTotalBytes(part), getTotalBytes(total))),
    LIVE: ({ liveBytes }) => formatBytes(liveBytes),
    HISTORY: ({ historyBytes }) => formatBytes(historyBytes),
    KEYS: ({ keys }) => formatCount(keys),
    REVISIONS: ({ revisions }) => formatCount(revisions),
  };
  const all = { resource: 'all', ...total };
  const hints = listHints(usage).map((hint) => formatParagraph(hint, width));
  const hasObjects = resources.some(({ resource }) => resource !== OTHER_KEYS);
  const groups = [...listGroups(usage), all];
  return [
    formatTable(
      { [hasObjects ? 'RESOURCE' : 'PREFIX']: ({ resource }: typeof all) => resource, ...figures },
      groups,
      width,
    ),
    ...(hasObjects
      ? [formatTable({ NAMESPACE: ({ namespace }) => namespace || '(none)', ...figures }, namespaces, width)]
      : []),
    formatTable({ SIZE: ({ bytes }) => formatBytes(bytes), LARGEST: ({ key }) => key }, largest),
    formatTable(
      { REVISIONS: ({ revisions }) => formatCount(revisions), 'MOST REVISED': ({ key }) => key },
      mostRevised,
    ),
    ...(hints.length > 0 ? [hints.join('')] : []),
  ].join('\n');
}

const computeShare = (part: number, total: number): number => (total > 0 ? part / total : 0);

/** The share of all values above which a hint is shown. */
const HINT_SHARE = 0.5;

function listHints(usage: Usage): string[] {
  const { total, resources, leases, kubernetesPrefixes, objectPrefix = '' } = usage;
  const history = computeShare(total.historyBytes, getTotalBytes(total));
  const events = resources.find(({ resource }) => resource === 'events');
  const eventShare = events ? computeShare(getTotalBytes(events), getTotalBytes(total)) : 0;
  const leaseAdvice = isMostlyLeases(usage) ? `, more than all values: ${LEASES_ADVICE}` : '';
  return [
    ...(leases?.count
      ? [`etcd leases: ${formatCount(leases.count)}, which take ${formatBytes(leases.bytes)}${leaseAdvice}`]
      : []),
    ...(kubernetesPrefixes ? [adviseOnObjectPrefix(kubernetesPrefixes, objectPrefix)] : []),
    ...(history > HINT_SHARE
      ? [
          `${formatPercent(history)} is history: values that were replaced or deleted. A run frees it, except for the newest ` +
            'revisions (COMPACTION_RETENTION). MOST REVISED shows the keys that are written most often',
        ]
      : []),
    ...(eventShare > HINT_SHARE ? [`${formatPercent(eventShare)} are Events: ${EVENTS_ADVICE}`] : []),
  ];
}
