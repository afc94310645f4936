import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { mock } from 'node:test';
import { selectResources } from '../../src/backup/loss/measure.ts';
import { chooseRevision } from '../../src/restore/plan/backup.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { DAY_MS } from '../support/util/units.ts';
import { type Disk, disks, fuse, getDisk, sumSnapshotBytes } from './disks.ts';
import { watchDeletions } from './deletions.ts';
import { copyEtcd, createEtcd, type Etcd, write } from './etcd.ts';
import { Judge } from './judge.ts';
import type { TakenBackup } from './losses.ts';
import { addOwn, countAll, countOwn, keepOwn, type Objects } from './objects.ts';
import * as product from './product.ts';

export const NODES = ['cp-1', 'cp-2', 'cp-3'];

export interface Layout {
  /** Otherwise all nodes share the first store. */
  hasNodeDisks: boolean;
  hasCopy: boolean;
  rules?: product.Env;
  /** Set if the database belongs to another application. */
  isPlain?: boolean;
  /** Set if the kube-apiserver has always compacted etcd before a run, so that the history shows no earlier lock. */
  isCompacted?: boolean;
}

/** The directories stay empty. They exist because a command that finds no backup lists the root of its store. */
const { path: ROOT } = await scratchFolder('simulation');
for (const store of [...NODES, 'clone', 'copy', 'shared']) await mkdir(join(ROOT, store));

mock.timers.enable({ apis: ['Date'] });

/** A cluster, its stores and its operator. Each method is one event, and tells the judge what really happened. */
export class World {
  readonly judge: Judge;
  readonly layout: Layout;
  /** The events so far, for a person who looks into a violation. */
  readonly trace: string[] = [];
  etcd: Etcd;
  /** The alarms of the last finished run, which the operator sees. */
  alarms: (product.RunResult['alarms'][number] & { seenOn: string })[] = [];
  #beforeRestore: { etcd: Etcd; position: Judge['position'] } | undefined;
  #clone: Etcd | undefined;
  #restores = 0;
  #sizes = product.USUAL_SIZES;

  constructor(layout: Layout) {
    disks.clear();
    mock.timers.setTime(Date.parse('2026-01-01T02:17:00Z'));
    this.layout = layout;
    this.judge = new Judge(this);
    this.etcd = createEtcd(layout.isPlain);
    this.etcd.objects = addOwn(this.etcd.objects, 5000);
    write(this.etcd, 50_000);
  }

  /** @param store a node, or `copy` */
  disk = (store: string): Disk => getDisk(`${this.#directory(store)}/prod`);

  has = (store: string, name: string): boolean =>
    this.disk(store).files.has(name) && this.disk(store).files.has(`${name}.json`);

  wait(ms: number): void {
    mock.timers.tick(ms);
    write(this.etcd, Math.ceil((ms / DAY_MS) * 500));
  }

  async run(
    node: string,
    kind: product.RunKind = 'run',
    { hold, killedAt = Infinity, rules }: { hold?: string; killedAt?: number; rules?: product.Env } = {},
  ) {
    this.wait(60_000);
    if (this.layout.isCompacted) this.etcd.compacted = this.etcd.revision;
    const content = copyEtcd(this.etcd);
    this.judge.beforeRun();
    const run = (etcd: Etcd) => product.run(etcd, { ...this.#env(node), ...rules }, kind, hold, this.#sizes);
    const watched = await watchDeletions(this.disk(node), () => run(copyEtcd(this.etcd)));
    fuse.writesLeft = killedAt;
    const result = await run(this.etcd);
    fuse.writesLeft = Infinity;
    const lost = watched?.listUnjustified(result.isStored && kind !== 'guard' && hold === undefined) ?? [];
    if (lost.length > 0) this.judge.report('space', lost.join());

    const { name, isStored, isFinished, alarms, waits } = result;
    const named = alarms.map(({ backup, isUncertain }) => `${backup}${isUncertain ? '?' : ''}`);
    const notes = [hold && 'held', !isFinished && 'not finished', waits && 'waits', ...named].filter(Boolean);
    this.#note(
      `${kind} on ${node}: ${isStored ? name : 'nothing stored'}, ${countOwn(content.objects)} objects [${notes.join(', ')}]`,
    );
    if (isFinished) this.alarms = alarms.map((alarm) => ({ ...alarm, seenOn: node }));
    this.judge.onRun({ name, node, content, isHeld: hold !== undefined }, kind, result);
    return result;
  }

  /** The first store is full, and the operator lowers the rules as advised. The run then deletes before its backup. */
  async runOnFullStore(node: string) {
    const disk = this.disk(node);
    disk.isShared = false;
    disk.capacity = sumSnapshotBytes(disk);
    this.#note(`${node} is full`);
    const rules = { BACKUP_KEEP_LAST: '1', BACKUP_KEEP_DAILY: '0', BACKUP_KEEP_WEEKLY: '0' };
    const result = await this.run(node, 'run', { rules });
    disk.capacity = undefined;
    return result;
  }

  /** etcd shares the node's disk, and other files leave this much of it free. */
  fillDisk(node: string, free: number): void {
    const disk = this.disk(node);
    Object.assign(disk, { isShared: true, capacity: sumSnapshotBytes(disk) + free });
    this.#note(`${node} has ${free - product.RESERVES.soft} bytes above the soft reserve`);
  }

  resize(sizes: product.Sizes): void {
    this.#sizes = sizes;
    this.#note(`sizes ${JSON.stringify(sizes)}`);
  }

  grow(factor: number): void {
    const { objects } = this.etcd;
    const keys = countOwn(objects);
    this.#setObjects('grow', addOwn(objects, Math.max(0, Math.min(100_000, keys * factor + 200) - keys)));
  }

  /** Controllers start or clean up any number of objects. Nobody misses them. */
  churn(workload: Objects['workload']): void {
    if (!this.layout.isPlain)
      this.#setObjects(`workload ${JSON.stringify(workload)}`, { ...this.etcd.objects, workload });
  }

  /** Deletes objects on purpose, at most once between two backups. */
  shrink(): void {
    if (this.etcd.objects.own === this.judge.position.last?.content.objects.own)
      this.#setObjects('shrink', keepOwn(this.etcd.objects, 0.75));
  }

  /** By default, they are a third of the workloads, and a sixth of the keys. */
  openPreviews(previews = Math.ceil(countOwn(this.etcd.objects) / 10)): void {
    if (previews < (this.etcd.objects.previews ?? 0)) this.judge.onCleanup();
    this.#setObjects(`${previews} previews open`, { ...this.etcd.objects, previews });
  }

  closePreviews(): void {
    this.#setObjects('previews close', { ...this.etcd.objects, previews: 0 });
    this.judge.onCleanup();
  }

  deleteMost(): void {
    this.#setObjects('mass deletion', { ...keepOwn(this.etcd.objects, 0.1), previews: 0 });
    this.judge.onLoss('deletion');
  }

  wipe(): void {
    this.etcd = createEtcd(this.layout.isPlain);
    this.#beforeRestore = undefined;
    this.#note('wipe');
    this.judge.onLoss('wipe');
  }

  loseDisk(node: string): void {
    const lost = [...this.disk(node).files.keys()].filter((name) => this.has(node, name));
    this.disk(node).files.clear();
    this.#note(`the disk of ${node} is lost`);
    this.judge.onLostDisk(node, lost);
  }

  setState(store: string, state: Disk['state']): void {
    this.disk(store).state = state;
    this.#note(`${store} is ${state}`);
  }

  async offerBackups(node: string, hasEtcd = false) {
    const env = { ...this.#env(node), ...(!hasEtcd && { ETCDCTL_ENDPOINTS: '' }) };
    const offer = await product.offerBackups(this.etcd, env);
    this.#note(`restore on ${node}${hasEtcd ? '' : ' without etcd'} proposes ${offer.proposed}`);
    this.judge.onOffer(node, offer, hasEtcd);
    return offer;
  }

  restore(name: string): void {
    const backup = this.judge.backups.get(name);
    if (backup === undefined) return; // of the clone
    this.#beforeRestore = { etcd: this.etcd, position: this.judge.position };
    const ids = [this.etcd, backup.content].flatMap(({ id, lineage }) => [
      id,
      ...(lineage?.predecessors ?? []),
    ]);
    this.etcd = this.#buildFrom(backup, [...new Set(ids)]);
    this.#note(`restore ${name} as ${this.etcd.id}`);
    this.judge.onRestore(backup, ids);
  }

  /** It records no lineage. The manual's steps raise the revision, and some distributions' do not. */
  restoreByHand(name: string, raisesRevision = true): void {
    const backup = this.judge.backups.get(name);
    if (backup === undefined) return;
    this.#beforeRestore = undefined;
    this.etcd = this.#buildByHand(backup, raisesRevision);
    this.#note(`restore ${name} by hand as ${this.etcd.id}, revision ${this.etcd.revision}`);
    this.judge.onRestoreByHand(backup, this.etcd.id);
  }

  undo(): void {
    if (this.#beforeRestore === undefined) return;
    const { id } = this.etcd;
    this.etcd = this.#beforeRestore.etcd;
    this.#note(`undo, back to ${this.etcd.id}`);
    this.judge.onUndo(this.#beforeRestore.position, id);
    this.#beforeRestore = undefined;
  }

  /** A cluster on other machines starts from the last backup, and keeps the name and the shared stores. */
  async runClone({ isByHand = false, deletesMost = false } = {}) {
    const { last } = this.judge.position;
    this.#clone ??= last && (isByHand ? this.#buildByHand(last, false) : this.#buildFrom(last, []));
    if (this.#clone === undefined) return undefined;
    if (deletesMost) this.#clone.objects = keepOwn(this.#clone.objects, 0.1);
    this.wait(60_000);
    const result = await product.run(this.#clone, this.#env('clone'), 'run');
    const named = result.alarms.map(({ backup }) => backup).join(', ');
    this.#note(
      `run of the clone ${this.#clone.id}: ${result.name}, ${countOwn(this.#clone.objects)} objects [${named}]`,
    );
    this.judge.onCloneRun(result, this.#clone.objects);
    return result;
  }

  async copy(node: string): Promise<void> {
    await product.copy(this.etcd, this.#env(node));
    this.#note(`copy on ${node}`);
    this.judge.checkStores();
  }

  /** Runs the command that an alarm advises. As with the kubectl plugin, it runs on the node that has the backup. */
  async followAdvice({ backup, isCopy, node, seenOn }: World['alarms'][number]): Promise<void> {
    this.wait(60_000);
    const on = NODES.find((one) => this.has(one, backup)) ?? seenOn;
    const flags = { isLossOnly: true, isCopy: isCopy && node === undefined };
    const isDone = await product.release(this.etcd, this.#env(on), backup, flags);
    this.#note(`release ${backup} as advised, on ${on}${isDone ? '' : ': failed'}`);
    this.alarms = this.alarms.filter((alarm) => alarm.backup !== backup);
    if (isDone) this.judge.onRelease(backup, 'loss');
  }

  async releaseHold({ name, node }: TakenBackup): Promise<void> {
    this.wait(60_000);
    const isDone = await product.release(this.etcd, this.#env(node), name, { isCopy: !this.has(node, name) });
    this.#note(`release ${name}${isDone ? '' : ': failed'}`);
    if (isDone) this.judge.onRelease(name, 'all');
  }

  #buildFrom({ name, node, content }: TakenBackup, predecessors: string[]): Etcd {
    this.wait(60_000);
    this.#restores += 1;
    const id = `b${this.#restores}`;
    const { keysWithoutLease: keys, usage } = product.countObjects(content.objects);
    const source = { cluster: 'prod', node, keys, resources: selectResources(usage.resources) };
    const lineage = {
      clusterId: id,
      predecessors,
      restoredAt: new Date().toISOString(),
      backup: name,
      source,
    };
    return {
      ...copyEtcd(content),
      id,
      lineage,
      revision: chooseRevision(Math.max(content.revision, this.etcd.revision), new Date()),
      raftIndex: 1,
    };
  }

  #buildByHand({ content }: TakenBackup, raisesRevision: boolean): Etcd {
    this.wait(60_000);
    this.#restores += 1;
    const { lineage: _, ...etcd } = copyEtcd(content);
    const revision = etcd.revision + (raisesRevision ? Date.now() : 0);
    return { ...etcd, id: `c${this.#restores}`, revision, raftIndex: 1 };
  }

  #setObjects(event: string, objects: Objects): void {
    write(this.etcd, Math.abs(countAll(this.etcd.objects) - countAll(objects)));
    this.etcd.objects = objects;
    this.#note(`${event}: ${countOwn(objects)} objects`);
  }

  #note(event: string): void {
    this.trace.push(event);
  }

  #directory = (store: string): string =>
    join(ROOT, store === 'copy' || this.layout.hasNodeDisks ? store : 'shared');

  #env = (node: string): product.Env => ({
    BACKUP_KEEP_LAST: '2',
    ...this.layout.rules,
    ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1',
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: this.#directory(node),
    ...(this.layout.hasNodeDisks && { NODE_NAME: node }),
    ...(this.layout.hasCopy && { BACKUP_COPY_STORE: this.#directory('copy') }),
  });
}
