import type { Cluster } from './cluster-handle.ts';
import { readKeys, type StoredValue } from './read-keys.ts';

/** The changes of keys, according to etcd itself. */
export interface KeyChanges {
  created: string[];
  changed: string[];
  deleted: string[];
}

/** Keys that diff omits by default. An API server renews the last three kinds on its own, at any moment. */
export const EPHEMERAL_KEYS = /^\/registry\/(events|leases|masterleases|peerserverleases)\//;

/** Every key of a cluster but the run's own lock, as of a revision. */
export async function readKeysAt(cluster: Cluster, revision: number): Promise<Map<string, StoredValue>> {
  const keys = await readKeys(cluster, '', revision);
  keys.delete('etcd-upkeep/lock');
  return keys;
}

export function diffKeys(
  before: ReadonlyMap<string, StoredValue>,
  after: ReadonlyMap<string, StoredValue>,
): KeyChanges {
  const old = [...before.keys()].toSorted();
  const isChanged = (key: string): boolean => {
    const now = after.get(key);
    return now !== undefined && now.modRevision !== before.get(key)?.modRevision;
  };
  return {
    created: [...after.keys()].filter((key) => !before.has(key)).toSorted(),
    changed: old.filter(isChanged),
    deleted: old.filter((key) => !after.has(key)),
  };
}

/** Keeps the keys of each list that match the pattern, or those that do not. */
export function filterKeys(changes: KeyChanges, pattern: RegExp, fits = true): KeyChanges {
  const filter = (keys: string[]): string[] => keys.filter((key) => pattern.test(key) === fits);
  return {
    created: filter(changes.created),
    changed: filter(changes.changed),
    deleted: filter(changes.deleted),
  };
}
