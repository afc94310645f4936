import type { Etcd } from './etcd.ts';
import { countWithoutWorkload, isHalved } from './objects.ts';

// What the judge knows about backups and losses.

export interface TakenBackup {
  name: string;
  node: string;
  content: Etcd;
  isHeld: boolean;
  isAnnounced?: boolean;
}

/** A backup that an operator would want back, because the next one lacks its objects. */
export interface RealLoss {
  good: TakenBackup;
  shownBy: TakenBackup;
  isWipe: boolean;
  isAfterUndo: boolean;
  at: number;
  /** The nodes on which a run has named the backup. */
  namedOn: Set<string>;
  /** Set for a wipe that the number of keys does not show. */
  isOutgrown: boolean;
  /** Whether the runs before and after the loss both wrote their records. */
  isAnnounced: boolean;
  /** False for an older backup, to which a restore or an undo had returned. A second store shows those of all nodes. */
  wasLastOfNode: boolean;
  /** Set if a restore or an undo had returned to that backup, and left no trace of it. */
  isUntraced: boolean;
  /** Set if a run has named a backup of the clone for this loss. */
  isMistaken?: boolean;
  /** Set if a restore by hand has broken the lineage from the cluster that noticed it. */
  isDisowned?: boolean;
  /** How often etcd was wiped or restored since. */
  erasures: number;
  /** Set if the loss followed a restore that was undone. etcd then shows neither of them. */
  isUndone?: boolean;
  /** Set if a run that named the backup has also written its record. */
  isRecorded?: boolean;
  isForgotten?: boolean;
  isUnseen?: boolean;
  isSurplus?: boolean;
}

/** Whether the same ID has a lower revision, or a history that reaches back to the good backup. */
export const showsWipe = ({ good: { content: before }, shownBy: { content: after } }: RealLoss): boolean =>
  before.id === after.id && (after.revision < before.revision || after.compacted === undefined);

export const hasHalved = (before: TakenBackup, after: TakenBackup): boolean =>
  isHalved(before.content.objects, after.content.objects);

export const countLostKeys = (before: TakenBackup, after: TakenBackup): number =>
  countWithoutWorkload(before.content.objects) - countWithoutWorkload(after.content.objects);

export const hasMostKeys = (before: TakenBackup, after: TakenBackup): boolean =>
  countLostKeys(before, after) <= countWithoutWorkload(before.content.objects) / 2;

/** An open loss or alarm. */
export interface Hold {
  noticedAt: number;
  lostKeys: number;
  /** Set if most keys remain, so that only the applications show it. */
  isSmall: boolean;
}

/** Of the small losses and of the others, the manual promises to keep the oldest, the two most recent, and the largest. */
export function listUnpromised(holds: ReadonlyMap<string, Hold>): string[] {
  const all = [...holds]
    .map(([name, hold]) => ({ name, ...hold }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  // The two orders differ if a node learns of a loss late.
  return [all, all.toSorted((a, b) => a.noticedAt - b.noticedAt)]
    .flatMap((sorted) => [...Map.groupBy(sorted, ({ isSmall }) => isSmall).values()])
    .flatMap((group) => {
      const [largest] = group.toSorted((a, b) => b.lostKeys - a.lostKeys);
      return group.slice(1, -2).flatMap((hold) => (hold === largest ? [] : hold.name));
    });
}
