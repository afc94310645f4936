import { join } from 'node:path';
import { toManifestName } from '../../../src/backup/catalog.ts';
import { computeForecast, toManifestForecast, toPastRun } from '../../../src/backup/forecast.ts';
import { formatManifest, type Manifest } from '../../../src/backup/manifest.ts';
import { fakeManifest, type ManifestChanges, putFakeBackups } from '../backups/fake-manifests.ts';
import { DAY_MS, MIB, HOUR_MS } from '../util/units.ts';

const QUOTA = 1024 * MIB;

export interface ClusterHistory {
  /** The time of the newest backup, in milliseconds since 1970. */
  newest: number;
  /** The number of daily backups. */
  count?: number;
  /** The MiB in use, by the age of a backup in days. */
  inUse?: (days: number) => number;
  changes?: Partial<ManifestChanges>;
}

/** The manifests of a cluster's daily backups, newest first. */
export function fakeClusterHistory(
  name: string,
  { newest, count = 1, inUse = () => 100, changes }: ClusterHistory,
): Manifest[] {
  const manifests = Array.from({ length: count }, (_, days) => {
    const at = newest - days * DAY_MS;
    return fakeManifest({
      at,
      cluster: { name, id: '5cb4cc4d2c7d2c3a' },
      revision: Math.floor(at / 1000),
      rawBytes: Math.round((inUse(days) + 28) * MIB),
      database: { inUse: Math.round(inUse(days) * MIB), quota: QUOTA },
      ...changes,
    });
  });
  const runs = manifests.flatMap(toPastRun);
  return manifests.map((manifest) => ({
    ...manifest,
    ...toManifestForecast(computeForecast(runs, QUOTA, Date.parse(manifest.startedAt))),
  }));
}

/** Writes a cluster's backups into a store that is a directory. The newest one is `hours` old. */
export async function putCluster(
  store: string,
  name: string,
  hours: number,
  history: Partial<ClusterHistory> = {},
): Promise<Manifest[]> {
  const manifests = fakeClusterHistory(name, { newest: Date.now() - hours * HOUR_MS, ...history });
  await putFakeBackups(join(store, name), manifests);
  return manifests;
}

/** The files of these backups, by their path in the store. */
export const toStoreFiles = (manifests: readonly Manifest[]): [path: string, content: string][] =>
  manifests.flatMap((manifest) => [
    [`${manifest.cluster.name}/${manifest.name}`, 'x'.repeat(manifest.stored.size)],
    [`${manifest.cluster.name}/${toManifestName(manifest.name)}`, formatManifest(manifest)],
  ]);
