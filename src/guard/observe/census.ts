import { MAX_LISTED_CHILDREN } from '../../bolt/usage/prefixes.ts';
import { OTHER, OTHER_KEYS } from '../../bolt/usage/usage.ts';
import type { KeyReader } from '../../etcd/client/key-reader.ts';
import { toRange } from '../../etcd/client/keys.ts';
import { countObjects, findLargestNamespace } from '../../etcd/client/objects.ts';
import { countGroups } from '../../etcd/client/walk.ts';
import { findPrefixEnds, MAX_PREFIX_DEPTH } from '../../util/etcd-keys.ts';
import type { PastBackup } from '../estimate/space.ts';

/** Where a member's keys are. The sample and the warning share it, so each search runs at most once. */
export interface Census extends KeyCounts {
  findLargestNamespace: (resource: string) => Promise<string | undefined>;
  findNewPrefix: () => Promise<{ prefix: string; count: number } | undefined>;
}

/**
 * @param onError gets the error of a search, which then finds nothing
 * @throws EtcdError
 */
export async function takeCensus(
  reader: KeyReader,
  objectPrefix: string,
  past: PastBackup | undefined,
  onError: (error: unknown, leftOut: string) => undefined,
): Promise<Census> {
  const counts = await countAllKeys(reader, objectPrefix, past);
  const namespaces = new Map<string, Promise<string | undefined>>();
  let newPrefix: ReturnType<typeof findNewPrefix> | undefined;
  return {
    ...counts,
    findLargestNamespace(resource) {
      const search =
        namespaces.get(resource) ??
        findLargestNamespace(reader.readPage, objectPrefix, resource).catch((error: unknown) =>
          onError(error, `the namespaces of ${resource}`),
        );
      namespaces.set(resource, search);
      return search;
    },
    findNewPrefix: () =>
      (newPrefix ??= findNewPrefix(reader, counts).catch((error: unknown) => onError(error, 'new prefixes'))),
  };
}

/** The current number of all keys, in the groups that `listGroups` returns for a backup. */
interface KeyCounts {
  /** By resource, by prefix, and the rest as `(other keys)`. */
  byGroup: ReadonlyMap<string, number>;
  /** By prefix, including OBJECT_PREFIX. A key counts only for its longest prefix. */
  byPrefix: ReadonlyMap<string, number>;
}

const sumBelow = (counts: ReadonlyMap<string, number>, prefix: string): number =>
  [...counts].reduce((sum, [name, count]) => sum + (name.startsWith(prefix) ? count : 0), 0);

/** Counts the objects, the keys of each prefix that the last backup lists, and the rest. @throws EtcdError */
async function countAllKeys(
  reader: KeyReader,
  objectPrefix: string,
  past: PastBackup | undefined,
): Promise<KeyCounts> {
  const { byResource, total } = await countObjects(reader.readPage, objectPrefix);
  const byGroup = new Map(byResource);
  const unnamed = total - sumBelow(byResource, '');
  if (unnamed > 0) byGroup.set(OTHER, unnamed);
  const byPrefix = new Map([[objectPrefix, total]]);
  const prefixes = (past?.usage?.prefixes ?? [])
    .map(({ prefix }) => prefix)
    .filter((prefix) => !prefix.startsWith(objectPrefix))
    .toSorted((a, b) => b.length - a.length);
  for (const prefix of [...prefixes, '']) {
    const count = await reader.count(prefix);
    const own = Math.max(0, count - sumBelow(byPrefix, prefix));
    if (prefix !== '') byPrefix.set(prefix, own);
    if (own > 0) byGroup.set(prefix || OTHER_KEYS, own);
  }
  return { byGroup, byPrefix };
}

/** The limit for each level. */
const MAX_CHILDREN = 100;

/**
 * Finds the prefix with the most keys among those that no backup lists yet; undefined if they have none.
 * @throws EtcdError
 */
async function findNewPrefix(
  reader: KeyReader,
  { byPrefix }: KeyCounts,
): Promise<{ prefix: string; count: number } | undefined> {
  let found: { prefix: string; count: number } | undefined;
  for (let depth = 0; depth < MAX_PREFIX_DEPTH; depth += 1) {
    const children = await countChildren(reader, Buffer.from(found?.prefix ?? ''));
    const [largest] = children
      .map(({ prefix, count }) => ({ prefix, count: count - sumBelow(byPrefix, prefix) }))
      .toSorted((a, b) => b.count - a.count);
    if (largest === undefined || largest.count <= 1) break;
    // A child must explain its parent: it has most of the keys, or is the largest of a few.
    const minShare = children.length > MAX_LISTED_CHILDREN ? 0.5 : 0.2;
    if (found && largest.count < found.count * minShare) break;
    found = largest;
  }
  return found;
}

/** Counts the keys of each next longer prefix. */
async function countChildren(reader: KeyReader, parent: Buffer) {
  const ends = new Uint32Array(MAX_PREFIX_DEPTH);
  function findChild(key: Buffer): Buffer | undefined {
    const end = ends.subarray(0, findPrefixEnds(key, 0, key.length, ends)).find((at) => at > parent.length);
    return end === undefined ? undefined : key.subarray(0, end);
  }

  const children = new Map<string, number>();
  for await (const { prefix, count } of countGroups(
    reader.readPage,
    toRange(parent),
    findChild,
    MAX_CHILDREN,
  ))
    if (prefix) children.set(String(prefix), (children.get(String(prefix)) ?? 0) + count);
  return Array.from(children, ([prefix, count]) => ({ prefix, count }));
}
