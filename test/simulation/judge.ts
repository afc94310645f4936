import { DAY_MS } from '../support/util/units.ts';
import type { Disk } from './disks.ts';
import {
  countLostKeys,
  hasHalved,
  hasMostKeys,
  type Hold,
  listUnpromised,
  type RealLoss,
  showsWipe,
  type TakenBackup,
} from './losses.ts';
import { countOwn, countWithoutWorkload, isMissed, type Objects } from './objects.ts';
import type { RunKind, RunResult } from './product.ts';
import type { Limit, Rule } from './rules.ts';

interface Observed {
  readonly trace: string[];
  readonly layout: { hasNodeDisks: boolean; hasCopy: boolean };
  has(store: string, name: string): boolean;
  disk(store: string): Disk;
}

/** Knows what really happened, and checks the product against `RULES`. It shares no code with the product. */
export class Judge {
  readonly violations = new Set<Rule>();
  readonly limits = new Set<Limit>();
  readonly backups = new Map<string, TakenBackup>();
  /** The backup that etcd's data descends from, and whether etcd was wiped since. */
  position: { last?: TakenBackup; isWiped?: boolean; isUndone?: boolean; isUntraced?: boolean } = {};
  lossCount = 0;
  readonly #world: Observed;
  readonly #open = new Map<string, RealLoss>();
  /** The loss that the newest backup still shows. */
  #unrecovered: RealLoss | undefined;
  /** The backups after which something was really lost. */
  readonly #beforeEvent = new Set<string>();
  /** The backups that were followed by one that is lost with its disk. */
  readonly #beforeLostDisk = new Set<string>();
  /** By backup. */
  readonly #holds = new Map<string, Hold>();
  /** By backup, including those of the clone. */
  readonly #stats = new Map<string, { size: number; at: number }>();
  readonly #idsByHand = new Set<string>();
  readonly #raisedByClone = new Set<string>();
  /** Including the released ones. */
  readonly #pastAlarms = new Set<string>();
  #hadLastBackup = false;
  #waitsLeft = 0;
  #mustWait = false;
  /** The backups since which no run has compacted, although one has waited. */
  readonly #afterWait = new Set<string>();
  #wipes = 0;
  /** Set once a run may not know what the previous one did. */
  #hasGap = false;
  #mayMistakeClone = false;

  constructor(world: Observed) {
    this.#world = world;
  }

  report(rule: Rule, detail = ''): void {
    this.violations.add(rule);
    this.#world.trace.push(`VIOLATION of "${rule}" ${detail}`);
  }

  #excuse(limit: Limit): void {
    this.limits.add(limit);
    this.#world.trace.push(`LIMIT "${limit}"`);
  }

  onLoss(kind: 'deletion' | 'wipe'): void {
    this.#noteEvent();
    if (kind === 'deletion') return;
    this.#wipes += 1;
    for (const loss of this.#open.values())
      loss.isDisowned ||= this.#world.layout.hasNodeDisks && this.#idsByHand.has(loss.shownBy.content.id);
    const isUntraced = this.position.last !== [...this.backups.values()].at(-1);
    this.#replaceData({ ...this.position, isWiped: true, isUntraced });
  }

  onCleanup(): void {
    this.#waitsLeft += 1;
  }

  /** An alarm may name such a backup although nothing was lost. */
  hasPreviews = (name: string): boolean => Boolean(this.backups.get(name)?.content.objects.previews);

  /** @param predecessors the IDs that the restore records */
  onRestore(backup: TakenBackup, predecessors: readonly string[]): void {
    for (const loss of this.#open.values())
      loss.isDisowned ||=
        this.#idsByHand.has(loss.shownBy.content.id) && !predecessors.includes(loss.shownBy.content.id);
    this.#replaceData({ last: backup });
  }

  /** Like an undo, it discards newer data and leaves no record. */
  onRestoreByHand(backup: TakenBackup, id: string): void {
    this.#idsByHand.add(id);
    this.#noteEvent();
    for (const loss of this.#open.values()) loss.isDisowned = true;
    this.#replaceData({ last: backup, isUntraced: true });
  }

  /** An undo discards what was written since the restore, so it may raise an alarm, but need not. */
  onUndo(position: Judge['position'], undoneId: string): void {
    this.#noteEvent();
    for (const loss of this.#open.values())
      loss.isUndone ||= loss.shownBy.content.id === undoneId && loss.good.content.id !== undoneId;
    // If it returns to a wiped etcd, the last backup of the undone cluster is better than the one from before the wipe.
    const isSuperseded = position.isWiped && position.last !== [...this.backups.values()].at(-1);
    this.#replaceData(isSuperseded ? {} : { ...position, isUndone: true });
  }

  /** @param lost the backups that were on it */
  onLostDisk(node: string, lost: readonly string[]): void {
    for (const [name, { good }] of this.#open) if (!this.#exists(good)) this.#open.delete(name);
    for (const [name, loss] of this.#open)
      loss.isForgotten ||=
        !this.#world.has(loss.good.node, name) && !this.#world.disk('copy').files.has(`${name}.held.json`);
    for (const backup of this.backups.values()) backup.isHeld &&= this.#exists(backup);
    for (const { namedOn } of this.#open.values()) namedOn.delete(node);
    for (const name of this.backups.keys())
      if (lost.some((other) => other > name)) this.#beforeLostDisk.add(name);
    this.#waitsLeft += 1;
    this.#hasGap = true;
    this.#mayMistakeClone = true;
    this.#mustWait = false;
  }

  onRelease(name: string, what: 'loss' | 'all'): void {
    this.#open.delete(name);
    this.#holds.delete(name);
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
    for (const { backup: name, reason, isApplicationsOnly: isSmall = false } of result.alarms) {
      const { size = 0, at = 0 } = this.#stats.get(name) ?? {};
      const lostKeys = size - (isSmall ? countWithoutWorkload(backup.content.objects) : 0);
      // An alarm that a run takes over from another cluster ID is as old as its backup.
      const hold = this.#holds.get(name) ?? { noticedAt: at, lostKeys, isSmall };
      // Only the applications may show the wipe of a small cluster.
      if (isSmall && found?.good.name === name && !showsWipe(found) && hasMostKeys(found.good, backup))
        Object.assign(hold, { lostKeys, isSmall });
      this.#holds.set(name, reason === undefined ? hold : { ...hold, noticedAt: Date.now() });
      if (found && !this.backups.has(name)) found.isMistaken = true;
      if (!this.backups.has(name) && !this.#pastAlarms.has(name)) this.#waitsLeft += 1;
      this.#pastAlarms.add(name);
      const loss = this.#open.get(name);
      if (result.isStored) loss?.namedOn.add(backup.node);
      if (loss && result.isAnnounced) loss.isRecorded = true;
    }

    this.#markSurplus();
    this.#markUnseen();
    if (result.isFinished) this.#checkAlarms(backup, kind, found, result);
    if (result.isStored) this.#checkCompaction(kind, found, result);
    this.checkStores();
  }

  onCloneRun({ name, alarms }: RunResult, objects: Objects): void {
    for (const { backup } of alarms) this.#raisedByClone.add(backup);
    this.#stats.set(name, { size: countWithoutWorkload(objects), at: Date.now() });
    this.checkStores();
  }

  onOffer(
    node: string,
    { names, proposed, notes }: { names: string[]; proposed: string | undefined; notes: string[] },
    hasEtcd: boolean,
  ): void {
    const isOld = (name: string): boolean =>
      Number(this.#stats.get(names[0] ?? '')?.at) - Number(this.#stats.get(name)?.at) > 7 * DAY_MS;
    if (
      proposed &&
      isOld(proposed) &&
      this.backups.has(names[0] ?? '') &&
      this.hasPreviews(proposed) &&
      !this.#beforeEvent.has(proposed)
    )
      this.report('restore', proposed);

    const loss = this.#unrecovered;
    if (loss === undefined || !this.#open.has(loss.good.name) || this.#world.disk(node).state === 'down')
      return;
    const { name } = loss.good;
    const mustKnow = loss.namedOn.has(node) || (hasEtcd && loss.isAnnounced && loss.isRecorded);
    const isNamed = names.includes(name)
      ? proposed === name
      : !mustKnow || notes.some((note) => note.includes(name) || note.includes('store cannot be used'));
    if (isNamed) return;
    // A small loss cannot be told from a cleanup, so the operator chooses, and is warned of an earlier large loss.
    const hasSmallLoss = [...this.#holds].some(([held, { isSmall }]) => isSmall && held >= name);
    const isSmall = [...this.backups.values()].some((one) => one.name > name && hasMostKeys(loss.good, one));
    const isChoice = proposed === undefined && notes.some((note) => note.includes(name));
    if (isChoice && (isSmall || name === names[0] || (hasSmallLoss && isOld(name)))) return;
    const isLaterLoss = proposed && proposed > name && this.#holds.has(proposed);
    if (isLaterLoss && hasSmallLoss && notes.some((note) => note.includes(name))) return;
    const isNewest = names.every((other) => other <= name || !this.#world.has(node, other));
    const hasOtherLoss = this.lossCount > 1 || this.#pastAlarms.size > 1;
    if (this.#world.layout.hasNodeDisks && !mustKnow && (!isNewest || hasOtherLoss)) this.#excuse('unaware');
    else if ([names[0], proposed].some((one) => one && !this.backups.has(one))) this.#excuse('sharedName');
    else this.#judge('restore', loss);
  }

  #markSurplus(): void {
    const unpromised = listUnpromised(this.#holds);
    for (const [name, loss] of this.#open) loss.isSurplus ||= unpromised.includes(name);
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
    const { last, isWiped, isUndone, isUntraced = false } = this.position;
    const lastOfNode = [...this.backups.values()].findLast(({ node }) => node === backup.node);
    this.backups.set(backup.name, backup);
    this.#stats.set(backup.name, { size: countWithoutWorkload(backup.content.objects), at: Date.now() });
    this.position = { last: backup };
    if (this.#unrecovered && !hasHalved(this.#unrecovered.good, backup)) this.#unrecovered = undefined;
    if (last === undefined) return undefined;
    const { objects } = last.content;
    if (!(isWiped ? countOwn(objects) > 0 : isMissed(objects, backup.content.objects))) return undefined;

    this.#unrecovered = undefined;
    if (!this.#hadLastBackup) return undefined;
    if (!isWiped && !hasHalved(last, backup)) {
      this.#excuse('outnumbered');
      return undefined;
    }
    const loss = {
      good: last,
      shownBy: backup,
      isWipe: Boolean(isWiped),
      isAfterUndo: Boolean(isUndone),
      at: Date.now(),
      namedOn: new Set<string>(),
      wasLastOfNode:
        last ===
        [...this.backups.values()].findLast(({ node }) => this.#world.layout.hasCopy || node === last.node),
      isAnnounced: Boolean(last.isAnnounced && backup.isAnnounced),
      // A wipe erases the records, so a node compares with its own last backup.
      isOutgrown: [last, isWiped && this.#world.layout.hasNodeDisks && lastOfNode].some(
        (one) => one && !hasHalved(one, backup),
      ),
      isUntraced,
      erasures: 0,
    };
    this.lossCount += 1;
    this.#open.set(last.name, loss);
    this.#holds.set(last.name, {
      noticedAt: loss.at,
      lostKeys: isWiped ? countWithoutWorkload(objects) : countLostKeys(last, backup),
      isSmall: !isWiped && hasMostKeys(last, backup),
    });
    // After an undo, the last backup of the undone cluster is as good a choice.
    if (hasHalved(last, backup) && !isUndone) this.#unrecovered = loss;
    return loss;
  }

  #checkAlarms(
    current: TakenBackup,
    kind: RunKind,
    found: RealLoss | undefined,
    { alarms, admitsNoBaseline }: RunResult,
  ): void {
    const hasAlarmOfClone = [...this.#pastAlarms].some((name) => this.#raisedByClone.has(name));
    const admitsDoubt = admitsNoBaseline || alarms.some(({ isUncertain }) => isUncertain);
    for (const { backup, isUncertain } of alarms.filter(
      (alarm) => !this.#beforeEvent.has(alarm.backup) && !this.hasPreviews(alarm.backup),
    ))
      if (this.#mayMistakeClone && (!this.backups.has(backup) || this.#raisedByClone.has(backup)))
        this.#excuse('sharedName');
      else if (hasAlarmOfClone && this.#mayMistakeClone && !this.#world.has(current.node, backup))
        this.#excuse('sharedName');
      else if (isUncertain && this.backups.get(backup)?.isAnnounced === false) this.#excuse('unreported');
      else if (this.#beforeLostDisk.has(backup) && this.#hasDeclined(backup)) this.#excuse('gap');
      else this.report('quiet', backup);
    for (const [name, loss] of this.#open) {
      const mustKnow = this.#world.has(current.node, name) || (loss === found && !admitsDoubt);
      if (!mustKnow || alarms.some(({ backup }) => backup === name)) continue;
      const isOnlyCopy = !this.#world.has(loss.good.node, name);
      if (kind === 'guard' && isOnlyCopy && alarms.length > 0) this.#excuse('unseen');
      else this.#judge('alarm', loss);
    }
  }

  #hasDeclined(name: string): boolean {
    const [backup, ...later] = [...this.backups.values()].filter((one) => one.name >= name);
    return backup !== undefined && later.some((one) => hasHalved(backup, one));
  }

  #checkCompaction(kind: RunKind, found: RealLoss | undefined, { name, waits, isFinished }: RunResult): void {
    const previous = [...this.backups.values()].at(-2);
    const hasWaited = this.#afterWait.has(previous?.name ?? '');
    if (kind === 'backup' ? hasWaited : kind === 'run' && waits) this.#afterWait.add(name);
    this.#hasGap ||= previous?.isAnnounced === false;
    if (waits && hasWaited && !this.#hasGap) this.report('compaction');
    // After a wipe or an undo, the last known run with this ID can be an earlier one.
    const mayBeDue = this.#afterWait.size > 0 && (found?.isWipe || found?.isAfterUndo);
    this.#mustWait =
      isFinished &&
      (this.#mustWait || Boolean(found?.namedOn.size && !found.isUntraced && !found.isOutgrown && !mayBeDue));
    if (kind === 'backup') return;
    if (kind === 'run' && isFinished && (waits ? this.#waitsLeft === 0 : this.#mustWait && !hasWaited))
      this.report('compaction');
    if (kind === 'run' && isFinished && waits) this.#waitsLeft -= 1;
    this.#mustWait = false;
  }

  /** Reports a violation, unless a documented limit explains it. */
  #judge(rule: Rule, loss: RealLoss): void {
    const { good, at, namedOn, isSurplus, erasures, isForgotten, isOutgrown, isAnnounced, wasLastOfNode } =
      loss;
    const isUnaware = this.#world.layout.hasNodeDisks && !namedOn.has(good.node);
    // Each restore makes every node keep a backup, and at most eight are kept for that reason.
    const isExpired = Date.now() - at >= 90 * DAY_MS || erasures > 2;
    if (isSurplus) this.#excuse('tooManyHolds');
    else if (loss.isUntraced && (rule === 'restore' || namedOn.size === 0 || isUnaware))
      this.#excuse('untraced');
    else if (rule === 'alarm' && loss.isDisowned) this.#excuse('disowned');
    else if (isForgotten) this.#excuse('forgotten');
    else if (loss.isUnseen && namedOn.size === 0) this.#excuse('unseen');
    else if (isUnaware && !isAnnounced && (rule !== 'kept' || isExpired)) this.#excuse('unreported');
    else if (isUnaware && erasures > 0 && (rule !== 'kept' || !wasLastOfNode || isExpired || loss.isUndone))
      this.#excuse('erased');
    else if (isOutgrown && namedOn.size === 0 && (isUnaware || !showsWipe(loss))) this.#excuse('outgrown');
    else if (rule !== 'kept' && loss.isMistaken) this.#excuse('sharedName');
    else if (rule === 'alarm' && isUnaware && this.#isWipedTwice(loss)) this.#excuse('wipedTwice');
    else this.report(rule, good.name);
  }

  #isWipedTwice({ good, shownBy }: RealLoss): boolean {
    const { id } = good.content;
    const isSecondId = [...this.#idsByHand].indexOf(id) > 0;
    return this.#wipes > 1 && isSecondId && shownBy.content.id !== id && this.#exists(good);
  }

  #noteEvent(): void {
    for (const name of this.backups.keys()) this.#beforeEvent.add(name);
    this.#waitsLeft += 1;
    this.#mayMistakeClone = true;
    this.#unrecovered = undefined;
  }

  #replaceData(position: Judge['position']): void {
    this.position = position;
    this.#hasGap = true;
    for (const loss of this.#open.values()) loss.erasures += 1;
    this.#unrecovered = undefined;
    this.#mustWait = false;
  }

  #exists({ name, node }: TakenBackup): boolean {
    return this.#world.has(node, name) || this.#world.has('copy', name);
  }
}
