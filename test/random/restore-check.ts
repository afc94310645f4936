import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readKeys } from '../support/etcd/read-keys.ts';
import { restoreSnapshot } from '../support/etcd/restored-cluster.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import type { Testbed } from './testbed.ts';
import { decompressBackup } from './stored-backups.ts';
import { WRITER_PREFIX } from './writer.ts';

/** Restores the newest backup with etcd's own tool, starts etcd with it, and returns which writes are not in it. */
export async function checkRestore({ storage, cluster, ledger, stored }: Testbed): Promise<string[]> {
  const newest = stored.toSorted((a, b) => a.storedAt - b.storedAt).at(-1)?.manifest;
  if (newest === undefined) return []; // every run of the cluster failed
  await using scratch = await scratchFolder('restored');
  const file = join(scratch.path, 'snapshot.db');
  await writeFile(file, await decompressBackup(await storage.read(newest.name), newest));
  const { version = '3.6' } = cluster.members[0] ?? {};
  const { auth } = cluster.access;
  await using restored = await restoreSnapshot(file, { version, ...(auth && { auth }) });
  const found = await readKeys(restored, WRITER_PREFIX);
  return [...ledger.at(newest.revision)]
    .filter(([key, { revision }]) => {
      const value = found.get(key)?.value;
      // The snapshot may be a little newer than the revision that its manifest names.
      const isWritten = ledger.writes.some(
        (write) => write.key === key && write.revision >= revision && write.value === value,
      );
      return !isWritten && !ledger.isDoubtful(key);
    })
    .map(([key]) => `${key} is ${found.get(key)?.value ?? 'missing'} in ${newest.name}, restored`);
}
