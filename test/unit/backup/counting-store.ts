import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatBackupName, toManifestName, parseBackupName } from '../../../src/backup/catalog.ts';
import { formatManifest } from '../../../src/backup/manifest.ts';
import { findOutdated, type Limits, type Outdated } from '../../../src/backup/prune.ts';
import type { KeepPolicy } from '../../../src/config/config.ts';
import type { Store } from '../../../src/storage/store.ts';
import { openFileStore, overrideMethods } from '../../support/stores/file-store.ts';
import { deriveNameFields, CLUSTER, buildManifest } from '../../support/backups/sample-manifest.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { HOUR_MS } from '../../support/util/units.ts';

export const NOW = new Date('2026-11-22T02:17:30Z');
export const KEEP_NONE: KeepPolicy = { last: 0, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
export const FOREIGN = { cluster: { ...CLUSTER, id: 'cafe' } };

/** The name of a backup that was made this many hours before now, to the hour and 17 minutes. */
export function hoursAgo(hours: number): string {
  const at = new Date(Math.floor(NOW.getTime() / HOUR_MS - hours) * HOUR_MS + 17 * 60_000);
  return formatBackupName({ at, revision: 1_000_000 - hours, compression: 'zstd' });
}

const OWN = hoursAgo(0);

export interface CountingStore {
  store: Store;
  folder: string;
  calls: Record<'list' | 'readText' | 'remove', number>;
  /** The number of concurrent requests. */
  maxConcurrent: number;
  /** The manifests that were read. */
  read: string[];
}

/** A real store in memory that counts its requests. */
export function createCountingStore(scratch: Scratch): CountingStore {
  const store = openFileStore({ directory: scratch.path, cluster: CLUSTER.name });
  const counted: CountingStore = {
    store,
    folder: join(scratch.path, CLUSTER.name),
    calls: { list: 0, readText: 0, remove: 0 },
    maxConcurrent: 0,
    read: [],
  };
  let now = 0;
  const count = async <T>(call: keyof CountingStore['calls'], work: () => Promise<T>): Promise<T> => {
    counted.calls[call] += 1;
    now += 1;
    counted.maxConcurrent = Math.max(counted.maxConcurrent, now);
    try {
      return await work();
    } finally {
      now -= 1;
    }
  };
  counted.store = overrideMethods(store, {
    list: () => count('list', () => store.list()),
    readText: (name) => {
      counted.read.push(name);
      return count('readText', () => store.readText(name));
    },
    remove: (name) => count('remove', () => store.remove(name)),
  });
  return counted;
}

/** At once: tens of thousands of promises would take most of the time of these tests. */
export function putBackup(folder: string, name: string, changes = {}): void {
  writeFileSync(join(folder, name), 'bytes');
  writeFileSync(
    join(folder, toManifestName(name)),
    formatManifest(buildManifest({ ...deriveNameFields(name), ...changes })),
  );
}

export async function createHourlyStore(hours: Iterable<number>): Promise<CountingStore & AsyncDisposable> {
  const scratch = await scratchFolder('prune', '/dev/shm');
  const place = createCountingStore(scratch);
  await place.store.prepare();
  for (const hour of hours) putBackup(place.folder, hoursAgo(hour));
  return Object.assign(place, { [Symbol.asyncDispose]: () => scratch[Symbol.asyncDispose]() });
}

export const range = (count: number): number[] => Array.from({ length: count }, (_, hour) => hour);

export function findOutdatedBackups(
  place: CountingStore,
  keep: Partial<KeepPolicy>,
  limits?: Limits,
  now = NOW,
  hold?: string,
): Promise<Outdated> {
  const repository = { store: place.store, cluster: CLUSTER.name, clusterId: CLUSTER.id };
  return findOutdated(repository, { keep: { ...KEEP_NONE, ...keep }, now, own: OWN, hold }, limits);
}

/** The names of the data files that are there, the oldest first. */
export async function listBackups({ store }: CountingStore): Promise<string[]> {
  const names = (await store.list()).map(({ name }) => name);
  return names.filter((name) => parseBackupName(name)).toSorted();
}

export const listNames = (backups: readonly { name: string }[]): string[] => backups.map(({ name }) => name);
