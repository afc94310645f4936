import { OTHER_KEYS, sumFigures, type Usage } from '../../../src/bolt/usage/usage.ts';
import { parseResource } from '../../../src/util/etcd-keys.ts';

/** One revision. A deletion has no size. */
export interface Write {
  key: string;
  bytes: number | undefined;
  revision: number;
  createRevision: number;
  version: number;
  /** The revision that overwrote or deleted this value. */
  until: number;
}

export type Operation = Write | 'compaction' | 'backup';

const PAGE = 4096;

/** etcd's keys and history, with sizes instead of values. `operations` repeats the same on a real etcd. */
export class Model {
  readonly operations: Operation[] = [];
  readonly writes: Write[] = [];
  readonly live = new Map<string, Write>();
  revision = 1;
  compactRevision = 0;
  backup: ReturnType<Model['describe']> | undefined;
  #fileSize = 0;

  write(key: string, bytes?: number): void {
    const revision = (this.revision += 1);
    const previous = this.live.get(key);
    if (previous) previous.until = revision;
    const { createRevision = revision, version = 0 } = previous ?? {};
    const until = bytes === undefined ? revision : Infinity;
    const write = { key, bytes, revision, createRevision, version: version + 1, until };
    if (bytes === undefined) this.live.delete(key);
    else this.live.set(key, write);
    this.writes.push(write);
    this.operations.push(write);
  }

  /** As kube-apiserver does it: to the revision of its previous compaction. */
  compact(): void {
    this.#fileSize = this.getFileSize();
    this.compactRevision = this.live.get('compact_rev_key')?.revision ?? 0;
    this.write('compact_rev_key', 6);
    this.operations.splice(-1, 1, 'compaction');
  }

  backUp(): void {
    this.backup = this.describe();
    this.operations.push('backup');
  }

  getFileSize = (): number => Math.max(this.#fileSize, this.getInUse());

  /** bbolt fills a leaf to 90 %, with at least two entries, and rounds it up to pages. */
  getInUse(compactRevision = this.compactRevision): number {
    let [pages, leaf, entries] = [4, 0, 0];
    for (const { key, bytes = 0, until } of this.writes) {
      if (until <= compactRevision) continue;
      const size = key.length + bytes + 50;
      if (entries >= 2 && leaf + size > 0.9 * PAGE)
        [pages, leaf, entries] = [pages + Math.ceil(leaf / PAGE), 0, 0];
      leaf += size;
      entries += 1;
    }
    return (pages + Math.ceil(leaf / PAGE)) * PAGE;
  }

  /** What a backup measures. Only Events have leases. */
  describe() {
    const kept = this.writes.filter(({ until }) => until > this.compactRevision);
    const resources = sumBy(kept, toResource).map(([resource, figures]) => ({ resource, ...figures }));
    const prefixes = sumBy(
      kept.filter(({ key }) => !key.startsWith('/registry/') && key.includes('/')),
      (key) => `${key.split('/', 3).join('/')}/`,
    ).map(([prefix, figures]) => ({ prefix, ...figures }));
    const total = sumFigures(resources);
    const usage: Usage = { total, resources, prefixes, namespaces: [], largest: [], mostRevised: [] };
    const events = resources.find(({ resource }) => resource === 'events')?.keys ?? 0;
    const { revision } = this;
    return {
      revision,
      keys: total.keys,
      keysWithoutLease: total.keys - events,
      usage,
      inUse: this.getInUse(),
    };
  }
}

const resourcesByPath = new Map<string, string>();

function toResource(key: string): string {
  if (!key.startsWith('/registry/')) return OTHER_KEYS;
  const path = key.slice('/registry/'.length, key.lastIndexOf('/'));
  const name = resourcesByPath.get(path) ?? parseResource(Buffer.from(path)).name;
  resourcesByPath.set(path, name);
  return name;
}

const toFigures = ({ bytes = 0, until }: Write) =>
  until === Infinity
    ? { keys: 1, revisions: 1, liveBytes: bytes, historyBytes: 0 }
    : { keys: 0, revisions: 1, liveBytes: 0, historyBytes: bytes };

const sumBy = (writes: Write[], toGroup: (key: string) => string) =>
  [...Map.groupBy(writes, ({ key }) => toGroup(key))]
    .map(([name, group]) => [name, sumFigures(group.map(toFigures))] as const)
    .toSorted(([, a], [, b]) => b.liveBytes + b.historyBytes - a.liveBytes - a.historyBytes);
