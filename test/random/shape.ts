import type { Random } from '../support/util/random.ts';
import { MIB } from '../support/util/units.ts';

/** The name of the cluster in its store. */
export const CLUSTER = 'random';

/** The configuration of a cluster and its store. */
export interface Shape {
  size: 1 | 3 | 5;
  version: '3.5' | '3.6' | '3.7';
  tls: boolean;
  password: boolean;
  /** Whether a fault can be triggered by a certain gRPC call. */
  callsSeen: boolean;
  /** Whether members can be crashed at a fail point. */
  failPoints: boolean;
  /** Whether peer connections can fail. This doubles the cost of each message. */
  peersCanFail: boolean;
  store: 'folder' | 'S3' | 'GCS' | 'Azure';
  /** The kind of the second store, if there is one. */
  secondStore: Shape['store'] | undefined;
  /** The number of keys that are no longer written and have their complete history. */
  keys: number;
  valueBytes: number;
  overwrites: number;
  quotaBytes: number;
}

export function pickShape(random: Random, failPoints = false): Shape {
  const tls = random.next() < 0.4;
  return {
    size: random.pick([1, 1, 1, 1, 1, 1, 3, 3, 3, 3, 3, 3, 3, 3, 5] as const),
    version: failPoints ? '3.6' : random.pick(['3.5', '3.6', '3.6', '3.7'] as const),
    failPoints,
    tls,
    password: random.next() < 0.25,
    callsSeen: random.next() < 0.7 && !tls,
    peersCanFail: random.next() < 0.35,
    store: random.pick(['folder', 'folder', 'folder', 'S3', 'S3', 'GCS', 'Azure'] as const),
    keys: 20 + random.below(200),
    valueBytes: random.pick([100, 1000, 4000]),
    overwrites: random.below(6),
    // Small enough to be filled in a second, and more than any of these databases takes.
    quotaBytes: random.pick([24, 64]) * MIB,
    secondStore:
      random.pick([0, 0, 0, 1, 1]) === 0 ? undefined : random.pick(['folder', 'S3', 'GCS', 'Azure'] as const),
  };
}

export function describeShape({
  size,
  version,
  tls,
  password,
  store,
  secondStore,
  quotaBytes,
}: Shape): string {
  const access = [tls ? 'TLS' : 'plain text', ...(password ? ['a password'] : [])].join(' and ');
  return `${size} x etcd ${version}, ${access}, ${store}, copy: ${secondStore ?? 'none'}, quota ${quotaBytes / MIB} MiB`;
}

/** Why a cluster is at NOSPACE when three guards check it. */
export type Incident = 'full of history' | 'stays full';

/** The settings of one run. */
export interface Settings {
  /** How many revisions a compaction keeps. */
  retention: number;
  /** The incident that the guards respond to; undefined for a scheduled run. */
  incident: Incident | undefined;
  env: Record<string, string>;
}

/** Picks settings with waits that are short but safe on a busy machine, and with every member worth defragmenting. */
export function pickSettings(random: Random, incident?: Incident): Settings {
  const retention = 1 + random.below(60);
  return {
    retention,
    incident,
    env: {
      CLUSTER_NAME: CLUSTER,
      LOCK_TTL: `${random.pick([2, 3, 5])}s`,
      LOCK_WAIT: random.pick(['0s', '0s', '20s']),
      ETCDCTL_DIAL_TIMEOUT: '6s',
      ETCDCTL_COMMAND_TIMEOUT: '8s',
      BACKUP_TIMEOUT: '40s',
      BACKUP_COMPRESSION: random.pick(['none', 'zstd', 'zstd']),
      BACKUP_KEEP_LAST: String(1 + random.below(4)),
      COMPACTION_RETENTION: String(retention),
      COMPACTION_TIMEOUT: '8s',
      DEFRAG_MIN_DB_SIZE: '0',
      DEFRAG_MIN_FRAGMENTATION: '0',
      DEFRAG_MOVE_LEADER: random.pick(['true', 'true', 'auto']),
      DEFRAG_TIMEOUT: '8s',
      DEFRAG_WAIT: random.pick(['0s', '0s', '1s']),
      BACKUP_HOLD: incident === undefined && random.next() < 0.2 ? 'before an upgrade' : '',
    },
  };
}

/** Only a small quota is filled in a moment. */
export const pickIncident = ({ quotaBytes }: Shape, random: Random): Incident | undefined =>
  quotaBytes < 32 * MIB && random.next() < 0.35
    ? random.pick(['full of history', 'stays full'] as const)
    : undefined;
