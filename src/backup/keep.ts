import type { KeepPolicy } from '../config/config.ts';
import type { Lineage } from '../etcd/restore-keys.ts';
import { type CatalogEntry, hasLossHold, isComplete } from './catalog.ts';
import { disprovesLineage, isInherited, listKeptForRestore } from './lineage.ts';
import { isOlder } from './loss/knowledge.ts';
import type { Manifest } from './manifest.ts';
import { isFuture, keepsAll, mapKeepingRules, type Retention, selectRescues } from './retention.ts';
import { getHoldReason, type ValidatedBackup } from './validate.ts';

// Decides which backups stay, which go, and why. Pruning, the second copy, dry runs and `list` all use this decision.

/** `ignored`: it is not a complete backup of this cluster. Only scheduled backups count for the rules. */
export type BackupKind = 'scheduled' | 'rescue' | 'hold' | 'ignored';

/** `own`: the run has just taken it. `guard`: the guard deletes only rescue backups. `help list` explains the others. */
export type KeepReason =
  | keyof KeepPolicy
  | Exclude<BackupKind, 'scheduled'>
  | 'future'
  | 'all'
  | 'own'
  | 'guard'
  | 'restore'
  | 'loss';

/**
 * @param backups newest first
 * @returns what keeps each backup. A backup without a reason goes
 */
export function decideRetention(
  backups: readonly CatalogEntry[],
  getKind: (backup: CatalogEntry) => BackupKind,
  retention: Retention,
  lineage: Lineage | undefined,
): Map<CatalogEntry, KeepReason[]> {
  const { scheduled = [], rescue = [] } = Object.groupBy(backups, getKind);
  const rules = mapKeepingRules(
    scheduled.filter((backup) => !isFuture(backup, retention)),
    retention.keep,
  );
  const expiredRescues = new Set(selectRescues(rescue, scheduled, retention));

  const usable = backups.filter((backup) => getKind(backup) !== 'ignored');
  const forRestore = listKeptForRestore(usable, lineage, retention.now);
  const forLoss = listKeptForLoss(usable, retention);

  function explain(backup: CatalogEntry): KeepReason[] {
    const kind = getKind(backup);
    if (kind === 'ignored' || kind === 'hold') return [kind];
    if (isFuture(backup, retention)) return ['future'];
    if (kind === 'rescue' && !expiredRescues.has(backup)) return ['rescue'];
    if (keepsAll(retention)) return ['all'];

    const byRules = rules.get(backup);
    if (byRules !== undefined) return byRules;

    if (backup.name === retention.own) return ['own'];
    // A guard can have other rules than the schedule, for example a static pod that was not updated.
    if (kind === 'scheduled' && retention.isRescue) return ['guard'];
    if (forRestore.includes(backup.name)) return ['restore'];
    return forLoss.includes(backup.name) ? ['loss'] : [];
  }

  return new Map(backups.map((backup) => [backup, explain(backup)]));
}

/** Lists the backups that stay for a loss although they are not held. `StoreDecision` explains each kind. */
function listKeptForLoss(backups: readonly CatalogEntry[], { losses }: Retention): string[] {
  const { elsewhere = [], possible = [], expiring = [] } = losses ?? {};
  const substitutes = elsewhere.flatMap(
    (held) => backups.find(({ name }) => !isOlder(held, name))?.name ?? [],
  );
  return [...substitutes, ...possible, ...expiring];
}

/** Classifies a backup that is known to belong to the cluster. */
export function classifyBackup(
  entry: CatalogEntry,
  manifest: Pick<Manifest, 'hold' | 'rescue'>,
  { losses }: Pick<Retention, 'losses'>,
): BackupKind {
  if (getHoldReason(manifest, entry, losses?.held) !== undefined) return 'hold';
  return manifest.rescue && isComplete(entry) ? 'rescue' : 'scheduled';
}

/**
 * Lists what keeps each backup now. It assumes that the cluster is the one of the newest backup.
 * @param entries newest first
 * @param validated the first of the entries, as far as their manifests were read
 * @returns a list for each entry, which is empty if nothing keeps it; undefined if that depends on an unread manifest
 */
export function explainRetention(
  entries: readonly CatalogEntry[],
  validated: readonly ValidatedBackup[],
  retention: Pick<Retention, 'keep' | 'now' | 'losses'>,
): (KeepReason[] | undefined)[] {
  const good = validated.filter((one) => one.ok);
  const { cluster, lineage } = good[0]?.manifest ?? {};
  const isInDoubt = good.some(({ entry, manifest }) =>
    disprovesLineage(entry, manifest, lineage, retention.now),
  );
  const isOwn = (entry: CatalogEntry, id: string): boolean =>
    id === cluster?.id || (!isInDoubt && isInherited(entry, id, lineage));

  const read = new Map(validated.map((one) => [one.entry, one]));
  function getKind(entry: CatalogEntry): BackupKind {
    const one = read.get(entry);
    if (one === undefined) return isComplete(entry) ? 'scheduled' : 'ignored';
    return one.ok && (hasLossHold(entry) || isOwn(entry, one.manifest.cluster.id))
      ? classifyBackup(entry, one.manifest, retention)
      : 'ignored';
  }

  const decision = decideRetention(entries, getKind, { ...retention, own: '' }, lineage);
  return Array.from(decision, ([entry, reasons]) =>
    reasons.length > 0 || read.has(entry) ? reasons : undefined,
  );
}
