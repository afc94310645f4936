import type { KeepPolicy } from '../config/config.ts';
import { type CatalogEntry, isComplete } from './catalog.ts';
import { disprovesLineage, isInherited, listKeptForRestore } from './lineage.ts';
import { keepsAll, mapKeepingRules, selectRescues } from './retention.ts';
import { getHoldReason, type ValidatedBackup } from './validate.ts';

/**
 * Lists what keeps each backup now: its rules, or why no rule counts it. It assumes that the cluster is the one of the newest
 * backup.
 * @param entries newest first
 * @param validated the first of the entries, as far as their manifests were read
 * @returns a list for each entry, which is empty if nothing keeps it; undefined if that depends on an unread manifest
 */
export function explainRetention(
  entries: readonly CatalogEntry[],
  validated: readonly ValidatedBackup[],
  keep: KeepPolicy,
  now: number,
): (string[] | undefined)[] {
  const good = validated.filter((one) => one.ok);
  const { cluster, lineage } = good[0]?.manifest ?? {};
  const isInDoubt = good.some(({ entry, manifest }) => disprovesLineage(entry, manifest.cluster.id, lineage));
  const isOwn = (entry: CatalogEntry, id: string): boolean =>
    id === cluster?.id || (!isInDoubt && isInherited(entry, id, lineage));
  const exemptions = entries.map((entry, index) => {
    const one = validated[index];
    if (!isComplete(entry) || (one && (!one.ok || !isOwn(entry, one.manifest.cluster.id)))) return 'ignored';
    if (one && getHoldReason(one.manifest, entry) !== undefined) return 'hold';
    if (entry.at.getTime() > now) return 'future';
    return one?.manifest.rescue ? 'rescue' : undefined;
  });
  const counted = entries.filter((_, index) => exemptions[index] === undefined);
  const rescues = entries.filter((_, index) => exemptions[index] === 'rescue');
  const expired = new Set(selectRescues(rescues, counted, { keep, now: new Date(now), own: '' }));
  const rules = mapKeepingRules(counted, keep);
  const usable = entries.filter((_, index) => exemptions[index] !== 'ignored');
  const forRestore = listKeptForRestore(usable, lineage, new Date(now));
  return entries.map((entry, index) => {
    const exemption = exemptions[index];
    const otherwise = forRestore.includes(entry.name) ? ['restore'] : [];
    if (exemption !== undefined) return expired.has(entry) ? otherwise : [exemption];
    if (keepsAll({ keep })) return ['all'];
    return rules.get(entry) ?? (index < validated.length ? otherwise : undefined);
  });
}
