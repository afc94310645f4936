import { DAY_MS } from '../../util/async.ts';
import { type CatalogEntry, hasLossHold, isComplete } from '../catalog.ts';
import { areRelated } from './compare.ts';
import { checkLastBackups, compareWithBaseline, type LossFinding, findNewestWithSameId } from './detect.ts';
import type { Loss } from './formats.ts';
import {
  compareNames,
  EMPTY_STORE,
  findEntry,
  hasBackup,
  isOlder,
  type Knowledge,
  listKnownBackups,
  type StoreKnowledge,
} from './knowledge.ts';
import { findSurplus, getEndTime, limitLosses } from './limits.ts';
import { checkOtherIds } from './other-ids.ts';

// After a loss of data, retention would replace every good backup with a bad one. This is the one decision that prevents that.
// It reads nothing and writes nothing. docs/architecture.md explains the design.

export interface LossDecision {
  /** The backup that the cluster was compared with. */
  baseline: string | undefined;
  /** The losses that no operator has released, the most recent first. */
  alarms: LossAlarm[];
  /** True if no run has postponed its compaction for one of them yet. The history may still have the deleted keys. */
  compactionWaits: boolean;
  /** True if the previous run has postponed its compaction. Then this one does not, or daily alarms would prevent them all. */
  isCompactionDue: boolean;
  first: StoreDecision;
  copy: StoreDecision;
  /** What the next decision needs to know. */
  losses: Loss[];
}

export interface LossAlarm extends Loss {
  /** Where the backup is. `gone`: it should be in the first store, but is not. */
  place: 'first' | 'copy' | 'elsewhere' | 'gone';
  /** What suggests the loss; missing if an earlier run found it. */
  reason?: string;
  /** A newer backup with another cluster ID that may be the last good one instead. */
  newer?: string;
  /** Set if the cluster was restored from this backup after the loss. Then only the release is left to do. */
  isRestored?: true;
}

/** What the losses mean for one store. All are names of backups. */
export interface StoreDecision {
  /** The store holds these. */
  held: string[];
  /** The store has too many holds, so these end. */
  surplus: string[];
  /** The store lacks these, and they can be lost with their node. So it keeps its own last backup before each. */
  elsewhere: string[];
  /** These stay because a loss after them is possible. */
  possible: string[];
  /** The limit has recently ended their holds. They stay so that an operator can fetch them. */
  expiring: string[];
}

/** How long a backup stays because of a possible loss. Any node that runs in this time passes on what it has found. */
const POSSIBLE_LOSS_MS = 90 * DAY_MS;
/** How long a backup stays after the limit has ended its hold. That covers a weekend. */
const GRACE_DAYS = 3;

export function decideLosses(knowledge: Knowledge): LossDecision {
  const { current, now } = knowledge;
  const recorded = listRecorded(knowledge);
  const { baseline, findings } = findNew(knowledge, recorded);
  const own = [...recorded, ...findings.map(({ loss }) => loss)];
  // If a backup with another ID may be this cluster's, so may the alarms before it. Later ones are of a cluster that still runs.
  const doubts = own.filter(({ otherId, state }) => otherId !== undefined && state === 'open');
  const others = [knowledge.first, knowledge.copy ?? EMPTY_STORE]
    .flatMap(listHolds)
    .filter((held) => doubts.some(({ backup }) => !isOlder(backup, held.backup)));
  const all = mergeLosses([...own, ...others]).map((loss) => applyReleases(knowledge, loss));

  const surplus = findSurplus(knowledge, all);
  const keptUntil = new Date(now.getTime() + GRACE_DAYS * DAY_MS).toISOString();
  const losses = all.map(
    (loss): Loss =>
      surplus.includes(loss.backup)
        ? { ...loss, state: 'ended', ...(endsNow(knowledge, loss) && { keptUntil }) }
        : loss,
  );
  const alarms = losses.flatMap((loss) => toAlarm(knowledge, loss, findings, losses) ?? []);

  const decideFor = (store: StoreKnowledge): StoreDecision => ({
    held: alarms
      .filter((loss) => hasBackup(store, loss.backup) && !isReleased(knowledge, store, loss))
      .map(getName),
    surplus: surplus.filter((name) => findEntry(store, name)?.isBeforeLoss),
    elsewhere: alarms.filter(({ backup, directory }) => !hasBackup(store, backup) && !directory).map(getName),
    possible: losses.filter(({ state }) => state === 'possible').map(getName),
    expiring: losses.filter((loss) => Date.parse(loss.keptUntil ?? '') > now.getTime()).map(getName),
  });
  const previous = current && findNewestWithSameId(listKnownBackups(knowledge), current);
  const isCompactionDue = previous?.isCompactionDue === true;
  return {
    baseline,
    alarms,
    compactionWaits: !isCompactionDue && alarms.some((loss) => mayBeInHistory(knowledge, loss, losses)),
    isCompactionDue,
    first: decideFor(knowledge.first),
    copy: decideFor(knowledge.copy ?? EMPTY_STORE),
    losses: limitLosses(losses),
  };
}

const getName = ({ backup }: Loss): string => backup;

/**
 * A hold that a bucket refuses to delete is surplus in every run. Only the first of them may start the grace period, or the
 * other store would keep the backup forever. A node's disk can delete, and can have holds that the bounded lists omit.
 */
function endsNow({ first, copy = EMPTY_STORE, node }: Knowledge, { backup, state }: Loss): boolean {
  if (node !== undefined && findEntry(first, backup)?.isBeforeLoss) return true;
  const recorded = [first, copy].flatMap(({ losses, otherLosses }) => [...losses, ...otherLosses]);
  return state === 'open' && recorded.some((loss) => loss.backup === backup && loss.state === 'open');
}

/** A restore discards the history. A run that has waited for a later loss has also waited for this one. */
function mayBeInHistory({ current }: Knowledge, loss: Loss, all: readonly Loss[]): boolean {
  const isLater = (time = ''): boolean => Date.parse(time) > Date.parse(loss.noticedAt);
  const hasWaited = loss.hasWaited || all.some((other) => other.hasWaited && isLater(other.noticedAt));
  return !hasWaited && !isLater(current?.lineage?.restoredAt);
}

/** Lists the losses in the manifests and in etcd, and those that only a hold in a store shows. */
function listRecorded(knowledge: Knowledge): Loss[] {
  const { first, copy = EMPTY_STORE, records = [], now } = knowledge;
  const stored = [first, copy].flatMap((store) => listOwnLosses(knowledge, store));
  const recent = [...stored, ...records.flatMap(({ losses }) => losses)].filter(
    ({ state, noticedAt }) =>
      state !== 'possible' || now.getTime() - Date.parse(noticedAt) < POSSIBLE_LOSS_MS,
  );
  return mergeLosses(recent).map((loss) => applyReleases(knowledge, loss));
}

/** Lists the losses that the holds show. */
function listHolds(store: StoreKnowledge): Loss[] {
  return store.listing
    .filter((entry) => entry.isBeforeLoss && isComplete(entry))
    .map((entry) => ({ ...toLoss(entry), ...store.holds.get(entry.name) }));
}

/**
 * An alarm belongs to the cluster that raised it. A cluster without backups here may be that one after a restore by hand, so
 * it takes over all alarms.
 */
function listOwnLosses(knowledge: Knowledge, store: StoreKnowledge): Loss[] {
  const { clusterId, current, first } = knowledge;
  const reference = current ?? first.backups.find(({ cluster }) => cluster.id === clusterId);
  // All nodes share the second store, so the first run on any node has taken over its alarms.
  const known = store === first ? first.backups : listKnownBackups(knowledge);
  const own = known.filter((backup) => reference && areRelated(backup, reference));
  if (own.every(({ uncompared }) => uncompared))
    return [...store.losses, ...store.otherLosses, ...listHolds(store)];
  // This includes the ID of a restore that was undone.
  const family = store.backups.filter((backup) => own.some((one) => areRelated(backup, one)));
  const ids = [reference, ...own, ...family].flatMap((one) => [
    one?.cluster.id,
    ...(one?.lineage?.predecessors ?? []),
  ]);
  return [
    ...store.losses,
    ...listHolds(store).filter(({ raisedBy }) => raisedBy === undefined || ids.includes(raisedBy)),
  ];
}

/** Describes a loss of which only the hold is known. Its time is earlier than that of any release or recorded loss. */
export const toLoss = ({ name, at }: CatalogEntry, hasWaited = true): Loss => ({
  backup: name,
  noticedAt: new Date(at.getTime() + (hasWaited ? 0 : 1)).toISOString(),
  state: 'open',
  ...(hasWaited && { hasWaited }),
});

function findNew(
  knowledge: Knowledge,
  recorded: readonly Loss[],
): { baseline: string | undefined; findings: LossFinding[] } {
  const { current, threshold } = knowledge;
  if (threshold === 0) return { baseline: undefined, findings: [] };

  const { baseline, finding } = current ? compareWithBaseline(knowledge, current) : {};
  const compared =
    current && baseline ? { ...knowledge, current: { ...current, baseline: baseline.name } } : knowledge;
  const findings = finding ? [finding] : [];
  for (const check of [checkLastBackups, checkOtherIds])
    findings.push(...check(compared, [...recorded, ...findings.map(({ loss }) => loss)]));
  return { baseline: baseline?.name, findings };
}

/**
 * Merges what several sources say into one loss per backup, the most recent first. The order of the sources does not matter.
 * A backup can precede a second loss, for example after it was restored. That loss replaces the first one.
 */
export function mergeLosses(losses: readonly Loss[]): Loss[] {
  const byBackup = new Map<string, Loss>();
  for (const loss of losses) {
    const other = byBackup.get(loss.backup);
    if (other === undefined || supersedes(loss, other)) byBackup.set(loss.backup, loss);
  }
  return [...byBackup.values()].toSorted(
    (a, b) => Date.parse(b.noticedAt) - Date.parse(a.noticedAt) || compareNames(b.backup, a.backup),
  );
}

function supersedes(loss: Loss, other: Loss): boolean {
  if (loss.state === 'possible' || other.state === 'possible') return loss.state !== 'possible';
  if (loss.noticedAt !== other.noticedAt) return Date.parse(loss.noticedAt) > Date.parse(other.noticedAt);
  if (loss.state === 'ended' && other.state === 'ended') return getEndTime(loss) >= getEndTime(other);
  return loss.state === 'ended' || (other.state === 'open' && loss.hasWaited === true);
}

/** A release in any store ends a loss, but a hold in the first store ends only by a release there. */
function applyReleases(knowledge: Knowledge, loss: Loss): Loss {
  const { first, copy = EMPTY_STORE } = knowledge;
  const entry = findEntry(first, loss.backup);
  // If the loss is only possible, the hold is another cluster's.
  if (entry && hasLossHold(entry) && isComplete(entry))
    return loss.state === 'possible' ? loss : { ...loss, state: 'open' };
  const isEnded = [first, copy].some((store) => isReleased(knowledge, store, loss));
  return isEnded && loss.state !== 'ended'
    ? { ...loss, state: 'ended', keptUntil: knowledge.now.toISOString() }
    : loss;
}

/** A release does not apply to a later loss. */
function isReleased({ current }: Knowledge, store: StoreKnowledge, { backup, noticedAt }: Loss): boolean {
  const entry = findEntry(store, backup);
  if (!(entry?.isReleased || entry?.isDismissed) || noticedAt === current?.startedAt) return false;
  return (store.releasedUpTo.get(backup) ?? Infinity) >= Date.parse(noticedAt);
}

function toAlarm(
  knowledge: Knowledge,
  loss: Loss,
  findings: readonly LossFinding[],
  all: readonly Loss[],
): LossAlarm | undefined {
  if (loss.state !== 'open') return undefined;
  const reason = findings.find((finding) => finding.loss.backup === loss.backup)?.reason;
  // The run that finds a loss reports it, even if there is no backup to hold.
  const place = locate(knowledge, loss) ?? (reason === undefined ? undefined : 'gone');
  const { backup, restoredAt = '' } = (knowledge.current ?? knowledge.first.backups[0])?.lineage ?? {};
  const isRestored = backup === loss.backup && Date.parse(restoredAt) > Date.parse(loss.noticedAt);
  const newer = all.find(
    (other) => other.otherId && other.noticedAt === loss.noticedAt && isOlder(loss.backup, other.backup),
  )?.backup;
  return (
    place && {
      ...loss,
      place,
      ...(reason !== undefined && { reason }),
      ...(newer && { newer }),
      ...(isRestored && { isRestored }),
    }
  );
}

/** Undefined if the backup was removed from the only stores that could have it. That ends the alarm. */
function locate({ first, copy, isCopyUnknown, node }: Knowledge, loss: Loss): LossAlarm['place'] | undefined {
  if (hasBackup(first, loss.backup)) return 'first';
  if (hasBackup(copy, loss.backup)) return 'copy';
  if (loss.directory !== undefined || (loss.node !== undefined && loss.node !== node)) return 'elsewhere';
  if (isCopyUnknown) return 'copy';
  return loss.node === undefined ? undefined : 'gone';
}
