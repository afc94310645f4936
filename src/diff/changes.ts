import { type Change, CHANGES, type Difference } from '../bolt/diff.ts';
import { createPrefixTree, isGroupPrefix } from '../bolt/usage/prefixes.ts';
import { OTHER_KEYS } from '../bolt/usage/usage.ts';
import { type Columns, formatParagraph, formatRows, formatTable } from '../cli/output.ts';
import { parseResource } from '../util/etcd-keys.ts';
import { formatCount } from '../util/format.ts';

// Groups and formats the keys that differ between two backups.

export type ChangedKeys = Record<Change, string[]>;

/** The changed keys of one resource in one namespace, or of one prefix. */
interface Group {
  resource: string;
  /** Empty for a cluster-scoped resource, and for a prefix. */
  namespace: string;
  keys: ChangedKeys;
}

type GroupNames = Pick<Group, 'resource' | 'namespace'>;

/** Groups keys by resource and namespace. `others` splits up the resource `(other keys)` by prefix. */
export function groupChanges(keys: ChangedKeys, objectPrefix: string) {
  const resources = groupKeys(keys, (key) => parseKeyNames(key, objectPrefix));
  const otherKeys = resources.find(({ resource }) => resource === OTHER_KEYS)?.keys ?? createChangedKeys();
  const tree = createPrefixTree({ reserve: () => true }); // the tree has limits of its own
  const counts = new Map<number, number>();
  const numbers = CHANGES.flatMap((change) => otherKeys[change]).map((key) => {
    // A lone surrogate stands for a byte that is not UTF-8, and a prefix ends before it.
    const bytes = Buffer.from(key.replace(/\p{Surrogate}.*/su, ''));
    const number = tree.add(bytes, 0, bytes.length);
    counts.set(number, (counts.get(number) ?? 0) + 1);
    return number;
  });
  const prefixes = tree.group((number) => counts.get(number) ?? 0);
  const totals = new Map<string, number>();
  for (const [number, prefix] of prefixes.entries())
    totals.set(prefix, (totals.get(prefix) ?? 0) + (counts.get(number) ?? 0));
  const others = groupKeys(otherKeys, (_, index) => {
    const prefix = prefixes[numbers[index] ?? 0] ?? '';
    return { resource: isGroupPrefix(prefix, totals.get(prefix) ?? 0) ? prefix : OTHER_KEYS, namespace: '' };
  });
  return { resources, others, kubernetesPrefixes: tree.listKubernetesRoots().map(({ prefix }) => prefix) };
}

const createChangedKeys = (): ChangedKeys => ({ created: [], changed: [], deleted: [] });

/** Groups keys, in the order of the groups' names. `index` counts the keys in the order of `CHANGES`. */
function groupKeys(keys: ChangedKeys, getNames: (key: string, index: number) => GroupNames): Group[] {
  const groups = new Map<string, Group>();
  let index = 0;
  for (const change of CHANGES) {
    for (const key of keys[change]) {
      const names = getNames(key, index++);
      const id = JSON.stringify([names.resource, names.namespace]);
      const group = groups.getOrInsertComputed(id, () => ({ ...names, keys: createChangedKeys() }));
      group.keys[change].push(key);
    }
  }
  return [...groups].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, group]) => group);
}

function parseKeyNames(key: string, objectPrefix: string): GroupNames {
  if (!key.startsWith(objectPrefix)) return { resource: OTHER_KEYS, namespace: '' };
  const rest = Buffer.from(key.slice(objectPrefix.length));
  const { name, length } = parseResource(rest);
  const slash = rest.indexOf('/', length);
  return { resource: name, namespace: slash < 0 ? '' : rest.toString('utf8', length, slash) };
}

const COUNT_COLUMNS: Columns<Group> = {
  CREATED: ({ keys }) => formatCount(keys.created.length),
  CHANGED: ({ keys }) => formatCount(keys.changed.length),
  DELETED: ({ keys }) => formatCount(keys.deleted.length),
};

const RESOURCE_COLUMNS: Columns<Group> = {
  RESOURCE: ({ resource }) => resource,
  NAMESPACE: ({ namespace }) => namespace,
  ...COUNT_COLUMNS,
};
const PREFIX_COLUMNS: Columns<Group> = { PREFIX: ({ resource }) => resource, ...COUNT_COLUMNS };

/** Formats the counts and the keys as tables. @param top the maximum number of keys that are named in each group */
export function formatDifference(
  { keys, leftOut }: Extract<Difference, { kind: 'one-history' }>,
  { resources, others }: ReturnType<typeof groupChanges>,
  top: number,
  width?: number,
): string {
  const objects = resources.filter(({ resource }) => resource !== OTHER_KEYS);
  const groups = [...objects, ...others];
  const counts = CHANGES.map((change) => `${formatCount(leftOut[change])} ${change}`);
  const hint = CHANGES.some((change) => leftOut[change] > 0)
    ? formatParagraph(`Leases and Events are omitted (${counts.join(', ')}): --all shows them`, width)
    : '';
  if (groups.length === 0) return `nothing was created, changed or deleted\n${hint}`;
  const rows = groups.map((group) => ({ ...group, namespace: group.namespace || '-' }));
  const all = { resource: 'all', namespace: '', keys };
  return [
    formatTable(objects.length > 0 ? RESOURCE_COLUMNS : PREFIX_COLUMNS, [...rows, all], width),
    '\n',
    formatRows([['CHANGE', 'KEY'], ...listKeyRows(groups, top)]),
    hint,
  ].join('');
}

/** The order in the list of keys: users mostly search for deleted keys, and controllers make most changes. */
const CHANGE_ORDER: readonly Change[] = ['deleted', 'created', 'changed'];

/** Lists the deleted keys of all groups, then the created and the changed ones, and then how many are not named. */
function listKeyRows(groups: readonly Group[], top: number): string[][] {
  const rows = Object.groupBy(
    groups.flatMap((group) => formatKeyRows(group, top)),
    ([change = '']) => change,
  );
  return [...CHANGE_ORDER, MORE].flatMap((change) => rows[change] ?? []);
}

const MORE = '...';

function formatKeyRows({ resource, namespace, keys }: Group, top: number): string[][] {
  const rows = CHANGE_ORDER.flatMap((change) => keys[change].map((key) => [change, key]));
  const more = rows.length - top;
  if (more <= 0) return rows;
  const scope = namespace === '' ? resource : `${resource} in ${namespace}`;
  return [...rows.slice(0, top), [MORE, `${formatCount(more)} more of ${scope}: --top shows more`]];
}
