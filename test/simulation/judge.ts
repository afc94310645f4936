import { DAY_MS } from '../support/util/units.ts';
import type { Disk } from './disks.ts';
import type { Etcd } from './etcd.ts';
import type { RunKind, RunResult } from './product.ts';

export const RULES = {
  kept: 'the last backup from before a loss is not deleted until it is released',
  alarm: 'the alarm names that backup, or the run says that it cannot know',
  restore: 'the default of restore is that backup',
  quiet: 'a cluster that lost nothing raises no alarm',
  compaction: 'a loss postpones compaction once',
  hold: "an operator's hold ends only when the operator ends it",
  end: 'after the advised releases, the alarms end',
};
export type Rule = keyof typeof RULES;

/** The limits that docs/data-loss.md states. The judge counts how often it has applied each. */
export const LIMITS = {
  tooManyHolds: 'more than three losses were open',
  sharedName: 'a backup of a clone with the same name was taken for one of the cluster',
  untraced: 'etcd was wiped after a restore or an undo, before any backup',
  unaware: 'restore ran without etcd, on a node that had no run since the loss',
  gap: 'the backups that showed a gradual decline were lost with their disk',
  outgrown: 'a wiped etcd had its old size again at the first backup, which another node or ID took',
  forgotten: 'a hold was lost with its disk before the second store accepted it',
  unseen: 'the second store was down after an undo, or until the backup that showed the loss was deleted',
  unreported: 'a run was killed before it told the other nodes about its backup',
  erased: 'etcd was wiped or restored again before the node with the backup learned of the loss',
};
export type Limit = keyof typeof LIMITS;

export interface TakenBackup {
  name: string;
  node: string;
  content: Etcd;
  isHeld: boolean;
  isAnnounced?: boolean;
}

/** A loss that a backup has shown, by the manual's definition. */
interface RealLoss {
  good: TakenBackup;
  shownBy: TakenBackup;
  isAfterUndo: boolean;
  at: number;
  /** The nodes on which a run has named the backup. */
  namedOn: Set<string>;
  /** Set for a wipe that the number of keys does not show. */
  isOutgrown: boolean;
  /** Whether the runs before and after the loss both wrote their records. */
  isAnnounced: boolean;
  /** False for an older backup, to which a restore or an undo had returned. */
  wasLastOfNode: boolean;
  isErased?: boolean;
  isForgotten?: boolean;
  isUnseen?: boolean;
  isSurplus?: boolean;
}

interface Observed {
  readonly trace: string[];
  readonly layout: { hasNodeDisks: boolean };
  has(store: string, name: string): boolean;
  disk(store: string): Disk;
}

/** Knows what really happened, and checks the product against `RULES`. It shares no code with the product. */
export class Judge {
  readonly violations = new Set<Rule>();
  readonly limits = new Set<Limit>();
  readonly backups = new Map<string, TakenBackup>();
  /** The backup that etcd's data descends from, and whether etcd was wiped since. */
  position: { last?: TakenBackup; isWiped?: boolean; isUndone?: boolean } = {};
  lossCount = 0;
  readonly #world: Observed;
  readonly #open = new Map<string, RealLoss>();
  /** The loss that the newest backup still shows. */
  #unrecovered: RealLoss | undefined;
  /** The backups after which something was really lost. */
  readonly #beforeEvent = new Set<string>();
  readonly #beforeLostDisk = new Set<string>();
  readonly #alarms = new Set<string>();
  /** Including the released ones. */
  readonly #pastAlarms = new Set<string>();
  #hadLastBackup = false;
  #waitsLeft = 0;
  #mustWait = false;
  #mayMistakeClone = false;

  constructor(world: Observed) {
    this.#world = world;
  }

  report(rule: Rule, detail = ''): void {
    this.violations.add(rule);
    this.#world.trace.push(`VIOLATION of "${rule}" ${detail}`);
  }

  onLoss(kind: 'deletion' | 'wipe'): void {
    this.#noteEvent();
    if (kind === 'deletion') return;
    const { last } = this.position;
    const isTraced = last === undefined || last === [...this.backups.values()].at(-1);
    if (!isTraced) this.limits.add('untraced');
    this.#replaceData(isTraced ? { ...this.position, isWiped: true } : {});
  }

  onRestore(backup: TakenBackup): void {
    this.#replaceData({ last: backup });
  }

  /** An undo discards what was written since the restore, so it may raise an alarm, but need not. */
  onUndo(position: Judge['position']): void {
    this.#noteEvent();
    // If it returns to a wiped etcd, the last backup of the undone cluster is better than the one from before the wipe.
    const isSuperseded = position.isWiped && position.last !== [...this.backups.values()].at(-1);
    this.#replaceData(isSuperseded ? {} : { ...position, isUndone: true });
  }

  onLostDisk(node: string): void {
    for (const [name, { good }] of this.#open) if (!this.#exists(good)) this.#open.delete(name);
    for (const [name, loss] of this.#open)
      loss.isForgotten ||=
        !this.#world.has(loss.good.node, name) && !this.#world.disk('copy').files.has(`${name}.held.json`);
    for (const backup of this.backups.values()) backup.isHeld &&= this.#exists(backup);
    for (const { namedOn } of this.#open.values()) namedOn.delete(node);
    for (const name of this.backups.keys()) this.#beforeLostDisk.add(name);
    this.#waitsLeft += 1;
    this.#mayMistakeClone = true;
    this.#mustWait = false;
  }

  onRelease(name: string, what: 'loss' | 'all'): void {
    this.#open.delete(name);
    this.#alarms.delete(name);
    this.#mustWait = false;
    const backup = this.backups.get(name);
    if (backup && what === 'all') backup.isHeld = false;
  }

  beforeRun(): void {
    const { last } = this.position;
    this.#hadLastBackup = last !== undefined && this.#exists(last);
  }

  onRun(backup: TakenBackup, kind: RunKind, result: RunResult): void {
    const found = result.isStored
      ? this.#addBackup({ ...backup, isAnnounced: result.isAnnounced })
      : undefined;
    for (const { backup: name } of result.alarms) {
      this.#alarms.add(name);
      this.#pastAlarms.add(name);
      if (result.isStored) this.#open.get(name)?.namedOn.add(backup.node);
    }
    if (new Set([...this.#alarms, ...this.#open.keys()]).size > 3)
      for (const loss of this.#open.values()) loss.isSurplus ||= loss !== found;

    this.#markUnseen();
    if (result.isFinished) this.#checkAlarms(backup.node, found, result);
    if (result.isStored) this.#checkCompaction(kind, found, result);
    this.checkStores();
  }

  onOffer(
    node: string,
    { names, proposed, notes }: { names: string[]; proposed: string | undefined; notes: string[] },
    hasEtcd: boolean,
  ): void {
    const loss = this.#unrecovered;
    if (loss === undefined || !this.#open.has(loss.good.name) || this.#world.disk(node).state === 'down')
      return;
    const { name } = loss.good;
    const mustKnow = loss.namedOn.has(node) || (hasEtcd && loss.isAnnounced && loss.namedOn.size > 0);
    const isNamed = names.includes(name)
      ? proposed === name
      : !mustKnow || notes.some((note) => note.includes(name) || note.includes('store cannot be used'));
    if (isNamed) return;
    const isNewest = names.every((other) => other <= name || !this.#world.has(node, other));
    const hasOtherLoss = this.lossCount > 1 || this.#pastAlarms.size > 1;
    if (this.#world.layout.hasNodeDisks && !mustKnow && (!isNewest || hasOtherLoss))
      this.limits.add('unaware');
    else if ([names[0], proposed].some((one) => one && !this.backups.has(one))) this.limits.add('sharedName');
    else this.#judge('restore', loss);
  }

  #markUnseen(): void {
    for (const [name, loss] of this.#open) {
      const isOutOfReach =
        this.#world.disk('copy').state === 'down' && !this.#world.has(loss.good.node, name);
      loss.isUnseen ||=
        isOutOfReach && loss.namedOn.size === 0 && (loss.isAfterUndo || !this.#exists(loss.shownBy));
    }
  }

  checkStores(): void {
    for (const [name, loss] of this.#open)
      if (!this.#exists(loss.good)) {
        this.#judge('kept', loss);
        this.#open.delete(name);
      }
    for (const backup of this.backups.values())
      if (backup.isHeld && !this.#exists(backup)) {
        this.report('hold', backup.name);
        backup.isHeld = false;
      }
  }

  /** @returns the loss that this backup is the first to show */
  #addBackup(backup: TakenBackup): RealLoss | undefined {
    const { last, isWiped, isUndone } = this.position;
    this.backups.set(backup.name, backup);
    this.position = { last: backup };
    if (this.#unrecovered && !hasLostKeys(this.#unrecovered.good, backup)) this.#unrecovered = undefined;
    if (last === undefined || !(isWiped || hasLostKeys(last, backup))) return undefined;

    this.#unrecovered = undefined;
    if (!this.#hadLastBackup) return undefined;
    const loss = {
      good: last,
      shownBy: backup,
      isAfterUndo: Boolean(isUndone),
      at: Date.now(),
      namedOn: new Set<string>(),
      wasLastOfNode: last === [...this.backups.values()].findLast(({ node }) => node === last.node),
      isAnnounced: Boolean(last.isAnnounced && backup.isAnnounced),
      isOutgrown: !hasLostKeys(last, backup),
    };
    this.lossCount += 1;
    this.#open.set(last.name, loss);
    // After an undo, the last backup of the undone cluster is as good a choice.
    if (hasLostKeys(last, backup) && !isUndone) this.#unrecovered = loss;
    return loss;
  }

  #checkAlarms(node: string, found: RealLoss | undefined, { alarms, admitsNoBaseline }: RunResult): void {
    const admitsDoubt = admitsNoBaseline || alarms.some(({ isUncertain }) => isUncertain);
    for (const { backup, isUncertain } of alarms.filter((alarm) => !this.#beforeEvent.has(alarm.backup)))
      if (this.#mayMistakeClone && !this.backups.has(backup)) this.limits.add('sharedName');
      else if (isUncertain && this.backups.get(backup)?.isAnnounced === false) this.limits.add('unreported');
      else if (this.#beforeLostDisk.has(backup)) this.limits.add('gap');
      else this.report('quiet', backup);
    for (const [name, loss] of this.#open) {
      const mustKnow = this.#world.has(node, name) || (loss === found && !admitsDoubt);
      if (mustKnow && !alarms.some(({ backup }) => backup === name)) this.#judge('alarm', loss);
    }
  }

  #checkCompaction(kind: RunKind, found: RealLoss | undefined, { waits, isFinished }: RunResult): void {
    this.#mustWait = isFinished && (this.#mustWait || Boolean(found?.namedOn.size));
    if (kind === 'backup') return;
    if (kind === 'run' && isFinished && (waits ? this.#waitsLeft === 0 : this.#mustWait))
      this.report('compaction');
    if (kind === 'run' && isFinished && waits) this.#waitsLeft -= 1;
    this.#mustWait = false;
  }

  /** Reports a violation, unless a documented limit explains it. */
  #judge(rule: Rule, loss: RealLoss): void {
    const { good, at, namedOn, isSurplus, isErased, isForgotten, isOutgrown, isAnnounced, wasLastOfNode } =
      loss;
    const isUnaware = this.#world.layout.hasNodeDisks && !namedOn.has(good.node);
    const isExpired = Date.now() - at >= 90 * DAY_MS;
    if (isSurplus) this.limits.add('tooManyHolds');
    else if (isForgotten) this.limits.add('forgotten');
    else if (loss.isUnseen && namedOn.size === 0) this.limits.add('unseen');
    else if (isUnaware && !isAnnounced && (rule !== 'kept' || isExpired)) this.limits.add('unreported');
    else if (isUnaware && isErased && (rule !== 'kept' || !wasLastOfNode || isExpired))
      this.limits.add('erased');
    else if (isOutgrown && namedOn.size === 0 && (isUnaware || good.content.lineage))
      this.limits.add('outgrown');
    else if (rule === 'kept' || !this.limits.has('sharedName')) this.report(rule, good.name);
  }

  #noteEvent(): void {
    for (const name of this.backups.keys()) this.#beforeEvent.add(name);
    this.#waitsLeft += 1;
    this.#mayMistakeClone = true;
    this.#unrecovered = undefined;
  }

  #replaceData(position: Judge['position']): void {
    this.position = position;
    for (const loss of this.#open.values()) loss.isErased = true;
    this.#unrecovered = undefined;
    this.#mustWait = false;
  }

  #exists({ name, node }: TakenBackup): boolean {
    return this.#world.has(node, name) || this.#world.has('copy', name);
  }
}

const hasLostKeys = ({ content: before }: TakenBackup, { content: after }: TakenBackup): boolean =>
  before.keys >= 100 && after.keys < before.keys / 2;
