import { APPLICATION_RESOURCES } from '../../util/etcd-keys.ts';
import type { Tenant } from './tenants.ts';

/** The space that a group of keys takes. Only the bytes of values are counted. */
export interface UsageFigures {
  /** The number of existing keys. */
  keys: number;
  /** The number of revisions in the database, including deletions. */
  revisions: number;
  /** The size of the current values. */
  liveBytes: number;
  /** The size of the earlier values. */
  historyBytes: number;
}

/** What fills a database as of one revision. Each list begins with the largest. The run's own lock is left out. */
export interface Usage {
  total: UsageFigures;
  /** The usage per resource. The smallest are combined as `other`. */
  resources: ({ resource: string } & UsageFigures)[];
  /** The keys of each of `APPLICATION_RESOURCES`, if the list above is too short for all resources. Missing in backups of earlier versions. */
  applications?: { resource: string; keys: number }[];
  /** The usage per namespace. The name is empty for keys without a namespace. */
  namespaces: ({ namespace: string } & UsageFigures)[];
  /** The existing keys with the largest values. */
  largest: { key: string; bytes: number }[];
  mostRevised: { key: string; revisions: number }[];
  /** The OBJECT_PREFIX with which it was counted. Missing in backups of earlier versions. */
  objectPrefix?: string;
  /** Splits up the resource `(other keys)`. A key counts for its longest listed prefix. Some keys have none. */
  prefixes?: ({ prefix: string } & UsageFigures)[];
  /** Other prefixes with Kubernetes objects; missing if there are none. */
  kubernetesPrefixes?: string[];
  /** The objects below those prefixes. Missing in backups of earlier versions. */
  tenants?: Tenant[];
  /** About how much of the history belongs to deleted keys; missing if none, and in backups of earlier versions. */
  deletedBytes?: number;
  /** etcd's leases, which are not keys, and the size of their pages. */
  leases?: { count: number; bytes: number };
}

/** The part of a usage that is needed to compare backups. */
export type UsageSummary = Pick<Usage, 'total' | 'resources' | 'prefixes' | 'leases' | 'deletedBytes'>;

/** Drops the longest lists, so that the usage of hundreds of backups fits into memory. */
export const summarizeUsage = ({
  total,
  resources,
  prefixes,
  leases,
  deletedBytes,
}: Usage): UsageSummary => ({
  total,
  resources,
  ...(prefixes && { prefixes }),
  ...(leases && { leases }),
  ...(deletedBytes && { deletedBytes }),
});

/** Lists resources and prefixes together, the largest first. `(other keys)` has only the keys without a listed prefix. */
export function listGroups({ resources, prefixes = [] }: UsageSummary): Usage['resources'] {
  if (prefixes.length === 0) return resources;
  const named = sumFigures(prefixes);
  const groups = resources.flatMap((group) => {
    if (group.resource !== OTHER_KEYS) return group;
    const rest = { resource: OTHER_KEYS, ...subtractFigures(group, named) };
    const split = prefixes.map(({ prefix, ...figures }) => ({ resource: prefix, ...figures }));
    return rest.revisions > 0 ? [...split, rest] : split;
  });
  return groups.toSorted(
    (a, b) =>
      Number(a.resource === OTHER) - Number(b.resource === OTHER) || getTotalBytes(b) - getTotalBytes(a),
  );
}

const subtractFigures = (all: UsageFigures, part: UsageFigures): UsageFigures => ({
  keys: Math.max(0, all.keys - part.keys),
  revisions: Math.max(0, all.revisions - part.revisions),
  liveBytes: Math.max(0, all.liveBytes - part.liveBytes),
  historyBytes: Math.max(0, all.historyBytes - part.historyBytes),
});

/** Fewer leases are normal even if they take more space than the values of a small database. */
const MIN_LEAKED_LEASES = 1000;

/** Whether leases take more space than all values. */
export const isMostlyLeases = ({ total, leases }: UsageSummary): boolean =>
  leases !== undefined && leases.count >= MIN_LEAKED_LEASES && leases.bytes > getTotalBytes(total);

export const LEASES_ADVICE =
  'a client probably grants leases and does not revoke them. A compaction does not remove them: see etcdctl lease list ' +
  'and etcdctl lease revoke';

/** What to do about Events that fill a database. */
export const EVENTS_ADVICE =
  'lower --event-ttl of every kube-apiserver (default 1h), or keep them in another etcd with --etcd-servers-overrides ' +
  '(with kubeadm, also in the ConfigMap kubeadm-config)';

/** The number of items of each list in a manifest. It must stay small, because there are hundreds of manifests. */
export const MAX_USAGE_ITEMS = 50;

/** The name of the group that combines the smallest groups of a list. */
export const OTHER = 'other';
/** The resource of keys outside of OBJECT_PREFIX, which are not objects. It always has a row of its own. */
export const OTHER_KEYS = '(other keys)';

export function sumFigures(all: readonly UsageFigures[]): UsageFigures {
  const sum = { keys: 0, revisions: 0, liveBytes: 0, historyBytes: 0 };
  for (const { keys, revisions, liveBytes, historyBytes } of all) {
    sum.keys += keys;
    sum.revisions += revisions;
    sum.liveBytes += liveBytes;
    sum.historyBytes += historyBytes;
  }
  return sum;
}

/** The bytes of all values, current and earlier. */
export const getTotalBytes = ({
  liveBytes,
  historyBytes,
}: Pick<UsageFigures, 'liveBytes' | 'historyBytes'>): number => liveBytes + historyBytes;

type ResourceCounts = NonNullable<Usage['applications']>;

/** Counts each of `APPLICATION_RESOURCES`; undefined if some may be hidden in `other`. */
export function countApplications(resources: Readonly<ResourceCounts>): ResourceCounts | undefined {
  const counts = new Map(resources.map(({ resource, keys }) => [resource, keys]));
  if (counts.has(OTHER)) return undefined;
  return APPLICATION_RESOURCES.map((resource) => ({ resource, keys: counts.get(resource) ?? 0 }));
}

/** Shortens each list to `items`, and adds one item for the remaining resources, and one for the remaining namespaces. */
export function limitUsage(usage: Usage, items: number): Usage {
  const { resources, namespaces, largest, mostRevised, prefixes, kubernetesPrefixes } = usage;
  const applications = resources.length > MAX_USAGE_ITEMS && countApplications(resources);
  return {
    ...usage,
    ...(applications && { applications }),
    ...(prefixes && { prefixes: prefixes.slice(0, items) }),
    ...(kubernetesPrefixes && { kubernetesPrefixes: kubernetesPrefixes.slice(0, MAX_USAGE_ITEMS) }),
    resources: limitGroups(resources, items, ({ resource }) => resource, { resource: OTHER }),
    namespaces: limitGroups(namespaces, items, ({ namespace }) => namespace, { namespace: OTHER }),
    largest: largest.slice(0, items),
    mostRevised: mostRevised.slice(0, items),
  };
}

/** Keeps the first `items` groups. A group named `other` becomes part of the rest, so that no name occurs twice. */
function limitGroups<T extends object>(
  groups: readonly (T & UsageFigures)[],
  items: number,
  getName: (group: T) => string,
  other: T,
): (T & UsageFigures)[] {
  const named = groups.filter((group) => getName(group) !== OTHER);
  const first = named.slice(0, items);
  const otherKeys = named.slice(items).find((group) => getName(group) === OTHER_KEYS);
  if (otherKeys !== undefined) first.splice(items - 1, 1, otherKeys);
  const kept = new Set(first);
  const rest = groups.filter((group) => !kept.has(group));
  return rest.length === 0 ? first : [...first, { ...other, ...sumFigures(rest) }];
}
