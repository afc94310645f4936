import { type CatalogEntry, isComplete } from './catalog.ts';
import type { NodeRecord, Rescue } from './loss/formats.ts';
import { toFacts } from './loss/compare.ts';
import { getStartTime } from './loss/knowledge.ts';
import type { Manifest } from './manifest.ts';
import { isAhead, type Repository, validateNewestFirst } from './validate.ts';

/** Undefined unless the guard has started the backup's run. */
export function toRescue(manifest: Manifest): Rescue | undefined {
  const { rescue, rescueCause: cause } = manifest;
  const { name, startedAt, node } = toFacts(manifest);
  return (
    rescue && { name, startedAt, ...(node !== undefined && { node }), ...(cause !== undefined && { cause }) }
  );
}

/**
 * Finds the cluster's newest rescue after `since`: in this store, or on another node's disk.
 * @param entries newest first
 */
export async function findLastRescue(
  repository: Repository,
  entries: readonly CatalogEntry[],
  records: readonly NodeRecord[],
  { since, now }: { since: number; now: number },
): Promise<Rescue | undefined> {
  let own: Rescue | undefined;
  const recent = entries.filter((entry) => isComplete(entry) && entry.at.getTime() >= since);
  for await (const one of validateNewestFirst(repository, recent, now)) {
    own = one.ok ? toRescue(one.manifest) : undefined;
    if (own) break;
  }
  return selectLastRescue(own, records, { since, now });
}

/** Selects the newest rescue after `since` from this store's last one and those of the nodes. */
export function selectLastRescue(
  own: Rescue | undefined,
  records: readonly NodeRecord[],
  { since, now }: { since: number; now: number },
): Rescue | undefined {
  return [...records.flatMap(({ rescue }) => rescue ?? []), ...(own ? [own] : [])]
    .filter((one) => getStartTime(one) >= since && !isAhead({ at: new Date(one.startedAt) }, now))
    .toSorted((a, b) => getStartTime(b) - getStartTime(a))[0];
}
