import { findSegmentEnd, findResourceEnd, LOCK_KEY, parseResource } from '../../util/etcd-keys.ts';
import {
  createKeyBudget,
  createBudgetShare,
  isIgnoredKey,
  type KeyIds,
  hasKeyPrefix,
  formatKey,
  type MemoryBudget,
  createKeyIds,
} from '../keys.ts';
import type { Entry } from '../leaves.ts';
import { getCompactRevision, type Structure } from '../structure.ts';
import {
  addRevision,
  GROUP_BITS,
  getGroup,
  trackHighestScores,
  type KeyColumns,
  estimateNameBytes,
  getValueLength,
  createKeyColumns,
  getRevisionCount,
  TOMBSTONE,
  USAGE_KEY_BYTES,
} from './columns.ts';
import { createPrefixTree, isGroupPrefix, MAX_PREFIXES, REVISION_BYTES } from './prefixes.ts';
import { countTenants } from './tenants.ts';
import {
  limitUsage,
  MAX_USAGE_ITEMS,
  OTHER,
  OTHER_KEYS,
  getTotalBytes,
  sumFigures,
  type Usage,
  type UsageFigures,
} from './usage.ts';

/**
 * Returns the revision at which a backup is counted: its own, or that of a compaction which passed it during the backup.
 * Only a part of what existed before a compaction is left.
 */
export const getUsageRevision = (structure: Structure, revision: number): number =>
  Math.max(revision, getCompactRevision(structure));

export interface UsageCounterOptions {
  /** Later revisions are left out. */
  revision: number;
  /** Where Kubernetes keeps its objects, with a slash at the end. */
  objectPrefix?: string;
  /** The leases that the structure check found. */
  leases?: Structure['leases'];
  /** The source of each entry's `keyId`. */
  keyIds: KeyIds;
  /** The counter takes about 5 MiB of this budget, and 24 bytes per key in addition to its ID. */
  budget: MemoryBudget;
}

/** Flags that are stored above a key's group bits. */
const IS_LARGE = 2 ** 28;
const IS_REVISED = 2 ** 29;
const HAS_LEASE = 2 ** 30;
/** How many candidates are kept for the list of the largest values. It needs many, because a value can shrink later. */
const MAX_LARGE = 2 ** 14;
const MAX_REVISED = 2 ** 11;

/** A key's group is the number of its resource, and above these bits that of its namespace or, for other keys, its prefix. */
const RESOURCE_BITS = 12;
const MAX_RESOURCES = 2 ** RESOURCE_BITS;
const RESOURCE_MASK = MAX_RESOURCES - 1;
/** Kubernetes itself supports 10,000. */
const MAX_NAMESPACES = 2 ** (GROUP_BITS - RESOURCE_BITS - 2);
const GROUPS_BYTES = (MAX_RESOURCES + MAX_NAMESPACES) * 8;
/** The numbers of the resource `(other keys)`, and of the empty namespace. */
const OTHER_KEYS_NUMBER = 1;
const NO_NAMESPACE = 1;
const FIXED_BYTES = estimateNameBytes(MAX_LARGE) + estimateNameBytes(MAX_REVISED) + GROUPS_BYTES;

/** Counts what fills a database. Revisions arrive in any order, so a key's newest one is known only at the end. */
export function createUsageCounter(options: UsageCounterOptions) {
  const { revision, leases } = options;
  const budget = createBudgetShare(options.budget);
  let counting = budget.reserve(FIXED_BYTES) ? startCounting(options, budget) : undefined;
  let lock = { main: 0, isHeld: false };
  return {
    entry(entry: Entry): void {
      if (isIgnoredKey(entry)) {
        if (entry.keyLength === LOCK_KEY.length && entry.main > lock.main)
          lock = { main: entry.main, isHeld: !entry.isTombstone };
        return;
      }
      if (counting === undefined || entry.main > revision) return;
      if (counting.hasRoom(entry.keyId)) {
        countEntry(counting, entry);
        return;
      }
      // Leave the memory to the other visitors.
      counting = undefined;
      budget.releaseAll();
    },
    /** Counts the existing keys that have no lease; undefined if the memory budget was exceeded. */
    countKeysWithoutLease: (): number | undefined => counting && countKeysWithoutLease(counting),
    /** Returns the usage with at most `items` per list; undefined if the memory budget was exceeded. */
    getUsage(items = MAX_USAGE_ITEMS): Usage | undefined {
      const usage = counting && buildUsage(counting, items);
      if (usage === undefined || leases === undefined) return usage;
      // The lock has a lease of its own.
      const count = Math.max(0, leases.count - Number(lock.isHeld));
      return { ...usage, leases: { count, bytes: count > 0 ? leases.bytes : 0 } };
    },
  };
}

type Counting = ReturnType<typeof startCounting>;

function startCounting({ objectPrefix = '/registry/', keyIds }: UsageCounterOptions, budget: MemoryBudget) {
  const columns = createKeyColumns(keyIds.maxKeys);
  const largest = { columns, maxKeys: MAX_LARGE, flag: IS_LARGE, minScore: -1, getScore: getValueLength };
  const mostRevised = {
    columns,
    maxKeys: MAX_REVISED,
    flag: IS_REVISED,
    minScore: 0,
    getScore: getRevisionCount,
  };
  return {
    hasRoom: createKeyBudget(budget, USAGE_KEY_BYTES),
    objectPrefix,
    keyIds,
    columns,
    groups: createGroups(objectPrefix, budget),
    largest: trackHighestScores(largest),
    mostRevised: trackHighestScores(mostRevised),
  };
}

function countEntry({ columns, groups, largest, mostRevised }: Counting, entry: Entry): void {
  const { main, sub, isTombstone, bytes, keyAt, keyLength, keyId, valueLength } = entry;
  const end = keyAt + keyLength;
  if (getRevisionCount(columns, keyId) === 0) columns.groups[keyId] = groups.findGroup(entry);
  const isNewest = addRevision(columns, keyId, main, sub, isTombstone ? TOMBSTONE : valueLength);
  if (isNewest)
    columns.groups[keyId] = ((columns.groups[keyId] ?? 0) & ~HAS_LEASE) | (entry.hasLease ? HAS_LEASE : 0);
  if (!isTombstone) {
    groups.addBytes(getGroup(columns, keyId), valueLength);
    if (isNewest) largest.offer(keyId, valueLength, bytes, keyAt, end);
  }
  mostRevised.offer(keyId, getRevisionCount(columns, keyId), bytes, keyAt, end);
}

function countKeysWithoutLease({ keyIds, columns }: Counting): number {
  let count = 0;
  for (let keyId = 0; keyId < keyIds.getCount(); keyId += 1) {
    const exists = getRevisionCount(columns, keyId) > 0 && getValueLength(columns, keyId) >= 0;
    if (exists && ((columns.groups[keyId] ?? 0) & HAS_LEASE) === 0) count += 1;
  }
  return count;
}

function buildUsage(counting: Counting, items: number): Usage {
  const { objectPrefix, keyIds, columns, groups, largest, mostRevised } = counting;
  const byResource = computeFigures(columns, keyIds.getCount(), getResourceNumber, groups.resourceBytes);
  const byNamespace = computeFigures(columns, keyIds.getCount(), getNamespaceNumber, groups.namespaceBytes);
  const deletedBytes = estimateDeletedBytes(counting, byResource);
  const usage: Usage = {
    total: sumFigures(byResource),
    resources: sumByName(groups.resources, byResource).map(([resource, figures]) => ({
      resource,
      ...figures,
    })),
    namespaces: sumByName(groups.namespaces, byNamespace).map(([namespace, figures]) => ({
      namespace,
      ...figures,
    })),
    largest: largest.listTop(items).map(({ key, score }) => ({ key, bytes: score })),
    mostRevised: mostRevised.listTop(items).map(({ key, score }) => ({ key, revisions: score })),
    objectPrefix,
    ...countOtherKeys(counting),
    ...(deletedBytes > 0 && { deletedBytes }),
  };
  return limitUsage(usage, items);
}

/** No column has the bytes of a key's history, so each earlier value counts with the mean size of those of its resource. */
function estimateDeletedBytes({ keyIds, columns }: Counting, byResource: readonly UsageFigures[]): number {
  const deleted = byResource.map(() => ({ keys: 0, values: 0 }));
  for (let keyId = 0; keyId < keyIds.getCount(); keyId += 1) {
    const revisions = getRevisionCount(columns, keyId);
    const sum = deleted[getResourceNumber(getGroup(columns, keyId))];
    if (sum === undefined || revisions === 0 || getValueLength(columns, keyId) >= 0) continue;
    sum.keys += 1;
    sum.values += revisions - 1;
  }
  return byResource.reduce((total, { keys, revisions, historyBytes }, number) => {
    const { keys: tombstones = 0, values = 0 } = deleted[number] ?? {};
    return total + Math.round((historyBytes * values) / Math.max(1, revisions - keys - tombstones));
  }, 0);
}

function countOtherKeys({
  keyIds,
  columns,
  groups,
}: Counting): Pick<Usage, 'prefixes' | 'kubernetesPrefixes' | 'tenants'> {
  const bytes = groups.prefixBytes.subarray(0, groups.prefixes.getCount());
  const figures = computeFigures(columns, keyIds.getCount(), getPrefixNumber, bytes);
  const names = groups.prefixes.group(
    (number) => (bytes[number] ?? 0) + (figures[number]?.revisions ?? 0) * REVISION_BYTES,
  );
  const prefixes = sumByName(names, figures)
    .filter(([prefix, { keys, revisions }]) => isGroupPrefix(prefix, keys > 0 ? keys : revisions))
    .map(([prefix, sum]) => ({ prefix, ...sum }));
  const roots = groups.prefixes.listKubernetesRoots();
  if (roots.length === 0) return { prefixes };
  const counts = groups.prefixes
    .listAll()
    .map((prefix, number) => ({ prefix, keys: figures[number]?.keys ?? 0 }));
  return {
    prefixes,
    kubernetesPrefixes: roots.map(({ prefix }) => prefix),
    tenants: countTenants(roots, counts),
  };
}

/** Computes the figures of each resource, namespace or prefix, by its number. `bytes` has the size of all values of each. */
function computeFigures(
  columns: KeyColumns,
  count: number,
  getNumber: (group: number) => number,
  bytes: Float64Array,
): UsageFigures[] {
  const keys = new Float64Array(bytes.length);
  const revisions = new Float64Array(bytes.length);
  const live = new Float64Array(bytes.length);
  for (let keyId = 0; keyId < count; keyId += 1) {
    const keyRevisions = getRevisionCount(columns, keyId);
    if (keyRevisions === 0) continue;
    const number = getNumber(getGroup(columns, keyId));
    const length = getValueLength(columns, keyId);
    revisions[number] = (revisions[number] ?? 0) + keyRevisions;
    if (length < 0) continue;
    keys[number] = (keys[number] ?? 0) + 1;
    live[number] = (live[number] ?? 0) + length;
  }
  return Array.from(bytes, (all, number) => ({
    keys: keys[number] ?? 0,
    revisions: revisions[number] ?? 0,
    liveBytes: live[number] ?? 0,
    historyBytes: all - (live[number] ?? 0),
  }));
}

/** Adds up the figures with the same name. The largest come first. */
function sumByName(names: readonly string[], figures: readonly UsageFigures[]): [string, UsageFigures][] {
  const found = new Map<string, UsageFigures>();
  for (const [number, name] of names.entries()) {
    const its = figures[number];
    if (its === undefined || its.revisions === 0) continue;
    const same = found.get(name);
    found.set(name, same ? sumFigures([same, its]) : its);
  }
  return [...found].toSorted(
    ([a, one], [b, other]) => getTotalBytes(other) - getTotalBytes(one) || (a < b ? -1 : 1),
  );
}

/** Finds the resource and the namespace of a key, and adds up the bytes of all values in each of them. */
function createGroups(objectPrefix: string, budget: MemoryBudget) {
  const prefix = Buffer.from(objectPrefix);
  const resources = createNameTable(budget, MAX_RESOURCES, [OTHER, OTHER_KEYS], formatResource);
  const namespaces = createNameTable(budget, MAX_NAMESPACES, [OTHER], formatNamespace);
  namespaces.getNumber(prefix, 0, 0); // NO_NAMESPACE
  const prefixes = createPrefixTree(budget);
  const prefixBytes = new Float64Array(MAX_PREFIXES);
  const resourceBytes = new Float64Array(MAX_RESOURCES);
  const namespaceBytes = new Float64Array(MAX_NAMESPACES);
  return {
    /** The resource names, by number. */
    resources: resources.names,
    namespaces: namespaces.names,
    resourceBytes,
    namespaceBytes,
    prefixes,
    prefixBytes,
    /** Call this once for each key. */
    findGroup(entry: Entry): number {
      const { bytes, keyAt, keyLength } = entry;
      const to = keyAt + keyLength;
      if (!hasKeyPrefix(entry, prefix))
        return toGroup(OTHER_KEYS_NUMBER, prefixes.add(bytes, keyAt, to, entry.valueLength));
      const start = keyAt + prefix.length;
      const end = findResourceEnd(bytes, start, to);
      const slash = findSegmentEnd(bytes, end, to);
      // The last segment is the object's name, not a namespace.
      const namespaceEnd = slash < to ? slash - 1 : end;
      return toGroup(resources.getNumber(bytes, start, end), namespaces.getNumber(bytes, end, namespaceEnd));
    },
    addBytes(group: number, bytes: number): void {
      resourceBytes[getResourceNumber(group)] = (resourceBytes[getResourceNumber(group)] ?? 0) + bytes;
      namespaceBytes[getNamespaceNumber(group)] = (namespaceBytes[getNamespaceNumber(group)] ?? 0) + bytes;
      const number = getPrefixNumber(group);
      if (number > 0) prefixBytes[number] = (prefixBytes[number] ?? 0) + bytes;
    },
  };
}

const toGroup = (resource: number, namespace: number): number => resource | (namespace << RESOURCE_BITS);
const getResourceNumber = (group: number): number => group & RESOURCE_MASK;
const getNamespaceNumber = (group: number): number =>
  getResourceNumber(group) === OTHER_KEYS_NUMBER ? NO_NAMESPACE : group >>> RESOURCE_BITS;
const getPrefixNumber = (group: number): number =>
  getResourceNumber(group) === OTHER_KEYS_NUMBER ? group >>> RESOURCE_BITS : 0;

/** The memory for the longest name, as a string and in a map. */
const NAME_BYTES = 500;
/** This many bytes of a key are enough to name its resource and its namespace. */
const MAX_NAMED_BYTES = 512;
/** Kubernetes allows 63 characters. */
const MAX_NAMESPACE = 120;

const formatResource = (bytes: Buffer): string => parseResource(bytes).name;
const formatNamespace = (bytes: Buffer): string => formatKey(bytes).slice(0, MAX_NAMESPACE);

/** Assigns a number to each name, by its bytes. Number 0 stands for all names that do not fit into the budget. */
function createNameTable(
  budget: MemoryBudget,
  maxNames: number,
  first: readonly string[],
  formatName: (bytes: Buffer) => string,
) {
  const names = [...first];
  const ids = createKeyIds(budget, maxNames - first.length);
  return {
    names,
    getNumber(bytes: Buffer, from: number, to: number): number {
      const id = ids.getId(bytes, from, to - from);
      const number = first.length + id;
      if (id < 0) return 0;
      if (number < names.length) return number;
      // If there was no room for a name, it stays without a number, and so do all later ones.
      if (number > names.length || !budget.reserve(NAME_BYTES)) return 0;
      names.push(formatName(bytes.subarray(from, Math.min(to, from + MAX_NAMED_BYTES))));
      return number;
    },
  };
}
