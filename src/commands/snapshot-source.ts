import { basename, dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseBackupName } from '../backup/catalog.ts';
import { TRAILER_BYTES } from '../backup/proof.ts';
import { writeChunks } from '../backup/write.ts';
import type { Environment } from '../config/environment.ts';
import { loadRecoverySettings } from '../config/settings.ts';
import { exists } from '../restore/host/files.ts';
import { type Snapshot, snapshotFile, writeNewFile } from '../restore/data/snapshot.ts';
import type { CommandContext } from './output.ts';
import { verifyBackup } from './read-backup.ts';
import { pickManifest, suggestCopy, unusable } from './pick-backup.ts';
import { openRepository } from './repository.ts';

const NOTHING_CHANGED = ', so nothing was changed';

/** Finds what is to be restored. A name without a slash is one in the store, unless there is such a file. */
export async function findSnapshot(which: string, context: CommandContext): Promise<Snapshot> {
  const isFile = which !== 'latest' && (which.includes('/') || (await exists(which)));
  if (!isFile) return storedSnapshot(which, context.env, context);
  const path = resolve(which);
  const isBackup = parseBackupName(basename(path)) !== undefined && (await exists(`${path}.json`));
  if (!isBackup) return snapshotFile(path);
  // A backup in the folder of a store: only its manifest says how it is to be read.
  const folder = dirname(path);
  const store = { BACKUP_STORE: pathToFileURL(dirname(folder)).href, CLUSTER_NAME: basename(folder) };
  return storedSnapshot(basename(path), { ...context.env, ...store }, context);
}

async function storedSnapshot(which: string, env: Environment, context: CommandContext): Promise<Snapshot> {
  const { note } = context;
  const settings = loadRecoverySettings(env);
  const first = await openRepository(settings, context);
  const { repository, manifest } = await pickManifest(first, which, note, NOTHING_CHANGED);
  const { name, cluster, startedAt, etcdVersion, raw, problems } = manifest;
  for (const problem of problems) note(`when the backup was taken, the cluster was unhealthy: ${problem}`);
  return {
    name,
    bytes: raw.size + TRAILER_BYTES,
    isLocal: false,
    backup: { cluster: cluster.name, takenAt: startedAt, etcdVersion },
    async fetch(target) {
      try {
        await writeNewFile(target, async (append) => {
          await verifyBackup(manifest, { repository, settings, context }, (chunks) =>
            writeChunks(chunks, append),
          );
        });
      } catch (error) {
        suggestCopy(repository, note);
        throw unusable(name, error, NOTHING_CHANGED);
      }
      return target;
    },
  };
}
