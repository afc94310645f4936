import { parseResource, toResourcePath } from '../../util/etcd-keys.ts';
import type { Connection } from './connection.ts';
import { createPageReader, type ReadPage, toRange } from './keys.ts';
import { countGroups, GROUP_PAGE_SIZE, listPages } from './walk.ts';

// Counts and lists Kubernetes objects by their keys. Every function throws an `EtcdError`.

/** The number of Kubernetes objects by resource. */
export interface ObjectCounts {
  /** The counts by resource name, for example `pods` or `certificates.cert-manager.io`. */
  byResource: ReadonlyMap<string, number>;
  /** The count over all resources, even if there are too many to count each one. */
  total: number;
}

/** Kubernetes has about sixty, and a cluster a few hundred custom ones at most. */
const MAX_RESOURCES = 500;
const MAX_NAMESPACES = 200;
const SLASH = 0x2f;

/** Counts the objects below a prefix by resource. `read` must stay at one revision. */
export async function countObjects(read: ReadPage, prefix: string): Promise<ObjectCounts> {
  const start = Buffer.byteLength(prefix);
  // Events are the usual flood. A `KeyReader` that knows them leaves them out of all wider ranges.
  await read(toRange(`${prefix}events/`), GROUP_PAGE_SIZE);
  const { count: total } = await read(toRange(prefix), GROUP_PAGE_SIZE);

  function findResource(key: Buffer): Buffer | undefined {
    const end = start + parseResource(key.subarray(start)).length;
    // A key that ends with its resource's name is a single object.
    return end === key.length ? undefined : key.subarray(0, end);
  }

  const byResource = new Map<string, number>();
  for await (const { first, count } of countGroups(read, toRange(prefix), findResource, MAX_RESOURCES)) {
    const { name } = parseResource(first.subarray(start));
    byResource.set(name, (byResource.get(name) ?? 0) + count);
  }
  return { byResource, total };
}

/**
 * The namespace with the most objects of a resource; undefined if the objects are in none.
 * @param objectPrefix of all objects, for example `/registry/`
 */
export async function findLargestNamespace(
  read: ReadPage,
  objectPrefix: string,
  resource: string,
): Promise<string | undefined> {
  const root = Buffer.from(`${objectPrefix}${toResourcePath(resource)}`);

  function findNamespace(key: Buffer): Buffer | undefined {
    const end = key.indexOf(SLASH, root.length);
    return end < 0 ? undefined : key.subarray(0, end + 1);
  }

  let largest: { prefix: Buffer; count: number } | undefined;
  for await (const { prefix, count } of countGroups(read, toRange(root), findNamespace, MAX_NAMESPACES)) {
    if (prefix === undefined) return undefined;
    if (count > (largest?.count ?? 0)) largest = { prefix, count };
  }
  return largest?.prefix.subarray(root.length, -1).toString();
}

/** Lists the keys below a prefix in pages, without that prefix. It does not pause, so it is for an etcd without other clients. */
export async function* listKeys(connection: Connection, prefix: string): AsyncGenerator<string[], void> {
  for await (const page of listPages(createPageReader(connection), toRange(prefix)))
    yield page.map(({ key }) => key.toString('utf8', Buffer.byteLength(prefix)));
}
