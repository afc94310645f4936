import { join } from 'node:path';
import { type CatalogEntry, listBackupFiles, readCatalog } from '../../../src/backup/catalog.ts';
import { validateBackup, validateManifest } from '../../../src/backup/validate.ts';
import type { Manifest } from '../../../src/backup/manifest.ts';
import type { Store } from '../../../src/storage/store.ts';
import { openFileStore } from './file-store.ts';
import { CLUSTER } from '../backups/sample-manifest.ts';
import { scratchFolder } from '../util/scratch-folder.ts';

export const FIRST = '20260301T021500Z-100.db.zst';
export const SECOND = '20260302T021500Z-200.db';

export async function createEmptyStore() {
  const scratch = await scratchFolder('catalog');
  const store = openFileStore({ directory: scratch.path, cluster: CLUSTER.name });
  await store.prepare();
  return {
    store,
    folder: join(scratch.path, CLUSTER.name),
    [Symbol.asyncDispose]: scratch[Symbol.asyncDispose],
  };
}

/** Lists and inspects everything that looks like a backup, the oldest first. */
export async function readBackups(store: Store, { name: cluster, id: clusterId }: Manifest['cluster']) {
  const repository = { store, cluster, clusterId };
  const backups: CatalogEntry[] = [];
  const remnants: CatalogEntry[] = [];
  const ignored: { name: string; reason: string }[] = [];
  for (const entry of (await readCatalog(store)).toReversed()) {
    const [name = ''] = listBackupFiles(entry);
    const examined = await validateBackup(repository, entry);
    if (examined.ok) backups.push(entry);
    else ignored.push({ name, reason: examined.problem });
    const isRemnant = entry.storedSize === undefined;
    if (isRemnant && (await validateManifest(repository, entry)).ok) remnants.push(entry);
  }
  return { backups, remnants, ignored };
}
