import { adviseOnWriter } from '../../../src/guard/estimate/cause.ts';
import { toResourcePath } from '../../../src/util/etcd-keys.ts';
import type { Objects, OrdinaryCluster } from './clusters.ts';
import { Model } from './model.ts';

// The table's columns: what happens to a cluster, and what its operator needs to hear.

export const toPrefix = (group: string): string =>
  group.endsWith('/') ? group : `/registry/${toResourcePath(group)}`;

/** A cluster whose clients keep writing, minute by minute. */
class LiveCluster extends Model {
  readonly #cluster: OrdinaryCluster;
  readonly #turns = new Map<string, number>();
  /** The live keys below each prefix that is rewritten. Searching for them every minute is slow. */
  readonly #keys = new Map<string, string[]>();
  #minutes = 0;

  constructor(cluster: OrdinaryCluster) {
    super();
    this.#cluster = cluster;
    for (const [index, objects] of cluster.system.entries()) this.create(`system-${index}`, objects);
    for (let index = 0; index < cluster.applications; index += 1)
      this.create(`app-${index}`, cluster.application);
    this.create('generated', cluster.generated);
    this.wait(10);
  }

  override write(key: string, bytes?: number): void {
    const { size } = this.live;
    super.write(key, bytes);
    if (this.live.size === size) return;
    for (const prefix of this.#keys.keys()) if (key.startsWith(prefix)) this.#keys.delete(prefix);
  }

  create(namespace: string, objects: Objects): void {
    for (const [group, [count, bytes]] of Object.entries(objects)) {
      const prefix = `${toPrefix(group)}${namespace}/`;
      for (let index = 0; index < count; index += 1) this.write(`${prefix}${this.revision}`, bytes);
    }
  }

  /** Deletes the namespaces whose names begin with this. */
  delete(namespace: string): void {
    for (const key of this.live.keys()) if (key.includes(`/${namespace}`)) this.write(key);
  }

  /** Writes the keys below a prefix in turn. */
  rewrite(prefix: string, writes: number): void {
    const keys = this.#keys.get(prefix) ?? [...this.live.keys()].filter((key) => key.startsWith(prefix));
    this.#keys.set(prefix, keys);
    const first = this.#turns.get(prefix) ?? 0;
    this.#turns.set(prefix, first + writes);
    for (let turn = first; turn < first + writes; turn += 1) {
      const one = this.live.get(keys[turn % keys.length] ?? '');
      if (one) this.write(one.key, one.bytes);
    }
  }

  wait(minutes: number, meanwhile = (): void => undefined): void {
    for (let minute = 0; minute < minutes; minute += 1) {
      for (const [group, writes] of Object.entries(this.#cluster.writesPerMinute))
        this.rewrite(toPrefix(group), writes);
      meanwhile();
      this.#minutes += 1;
      if (this.#minutes % 5 > 0 || this.#cluster.isPlain) continue;
      this.compact();
      this.rewrite(toPrefix('leases'), 3);
    }
  }

  fill([group, bytes]: readonly [string, number], total: number): void {
    this.create('shop', { [group]: [Math.ceil(total / bytes), bytes] });
  }
}

interface LossEvent {
  isLoss: boolean;
  /** @returns the etcd that replaces the first one */
  happen(etcd: LiveCluster, cluster: OrdinaryCluster): Model | void;
}

export const LOSS_EVENTS: Record<string, LossEvent> = {
  'a normal day': {
    isLoss: false,
    happen(etcd, { application, generated }) {
      etcd.delete('app-1/');
      etcd.delete('app-2/');
      etcd.create('app-new', application);
      etcd.create('generated', generated);
    },
  },
  'a routine cleanup': {
    isLoss: false,
    happen(etcd) {
      etcd.delete('generated');
      etcd.delete('app-1/');
    },
  },
  'the deletion of all applications': { isLoss: true, happen: (etcd) => etcd.delete('app-') },
  'a wipe': {
    isLoss: true,
    happen: (_, cluster) =>
      new LiveCluster({ ...cluster, system: cluster.system.slice(0, 1), applications: 0, generated: {} }),
  },
};

export function playLoss(cluster: OrdinaryCluster, event: LossEvent): { before: Model; after: Model } {
  const before = new LiveCluster(cluster);
  before.backUp();
  const after = event.happen(before, cluster) ?? before;
  before.wait(5);
  return { before, after };
}

/** Unless a run frees space, the warning names this resource, or a key with this prefix, or gives no order. */
export type Needed = { resource: string } | { writer: string } | 'no order';

/** @param bytes how much the event adds */
type FillEvent = (etcd: LiveCluster, cluster: OrdinaryCluster, bytes: number) => Needed;

const writeInLoop: FillEvent = (etcd, { loop: [group, keys, size] }, bytes) => {
  const writer = `${toPrefix(group)}busy/`;
  etcd.create('busy', { [group]: [keys, size] });
  etcd.backUp();
  etcd.wait(8);
  etcd.wait(2, () => etcd.rewrite(writer, Math.ceil(bytes / size / 2)));
  return { writer };
};

const growSlowly: FillEvent = (etcd, { growth }, bytes) => {
  etcd.wait(5, () => etcd.fill(growth, 0.19 * bytes));
  etcd.backUp();
  etcd.wait(10, () => etcd.fill(growth, 0.005 * bytes));
  return { resource: growth[0] };
};

/** Each ends at 85 % of the quota. */
export const FILL_EVENTS: Record<string, FillEvent> = {
  'slow growth': growSlowly,
  'a flood of objects'(etcd, { flood }, bytes) {
    etcd.backUp();
    etcd.wait(8);
    etcd.wait(2, () => etcd.fill(flood, bytes / 2));
    return { resource: flood[0] };
  },
  'a flood of objects that are updated once'(etcd, { flood }, bytes) {
    etcd.backUp();
    etcd.wait(10);
    etcd.fill(flood, 0.6 * bytes);
    etcd.rewrite(`${toPrefix(flood[0])}shop/`, (0.5 * bytes) / flood[1]);
    return { resource: flood[0] };
  },
  'a write loop': writeInLoop,
  'a write loop that has just stopped'(etcd, cluster, bytes) {
    const needed = writeInLoop(etcd, cluster, bytes);
    etcd.wait(1);
    return needed;
  },
  'a cleanup after slow growth'(etcd, cluster, bytes) {
    growSlowly(etcd, cluster, bytes);
    etcd.delete('shop');
    etcd.wait(7);
    return 'no order';
  },
};

/** @param phase shifts the event against kube-apiserver's compactions, in minutes */
export function playFill(cluster: OrdinaryCluster, event: FillEvent, bytes: number, phase: number) {
  const etcd = new LiveCluster(cluster);
  etcd.wait(phase);
  return { needed: event(etcd, cluster, bytes), etcd };
}

/** The fields of the guard's warning; undefined if it starts a run. */
type Heard = { resource?: unknown; rewrittenKeys?: unknown; nextStep?: unknown } | undefined;

/**
 * Says what is wrong with the guard's response; undefined if nothing is.
 * @param gain what a run frees, as a multiple of DEFRAG_MIN_RECLAIM. Near 1, both a run and a warning are right
 */
export function judge(needed: Needed, heard: Heard, gain: number): string | undefined {
  if (heard === undefined) return gain < 0.5 ? 'a useless run' : undefined;
  if (gain > 2) return 'no run';
  // Without a step of its own, the notification advises deleting objects.
  const [saysDelete, saysStop] = [
    heard.nextStep === undefined,
    [true, false].some((isKubernetes) => heard.nextStep === adviseOnWriter(isKubernetes)),
  ];
  if (needed === 'no order') return saysDelete || saysStop ? 'a wrong order' : undefined;
  if ('resource' in needed) {
    if (!String(heard.resource).startsWith(needed.resource)) return 'the resource is not named';
    return saysStop ? 'a wrong order' : undefined;
  }
  if (!JSON.stringify(heard.rewrittenKeys ?? '').includes(needed.writer)) return 'the writer is not named';
  return saysStop ? undefined : 'a wrong order';
}
