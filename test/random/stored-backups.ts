import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { zstdDecompress } from 'node:zlib';
import { isBackupFile } from '../../src/backup/catalog.ts';
import { type Manifest, parseManifest } from '../../src/backup/manifest.ts';
import { walkDatabase } from '../support/bolt/walk.ts';
import type { Ledger } from './ledger.ts';
import type { TestStorage } from './storage.ts';

const decompress = promisify(zstdDecompress);
/** The size of etcd's checksum after the database. */
const TRAILER_BYTES = 32;

/** A backup that was inspected. */
export interface StoredBackup {
  manifest: Manifest;
  /** When the store got the manifest, in milliseconds since 1970. A store may round to seconds. */
  storedAt: number;
  /** Why the backup is not intact, or lacks data that it should hold. */
  faults: string[];
}

/** Inspects every new backup, and returns all backups in the store. */
export async function readStoredBackups(
  storage: TestStorage,
  ledger: Ledger,
  known: Map<string, StoredBackup>,
): Promise<StoredBackup[]> {
  const files = await storage.list();
  const names = [...files.keys()].filter((name) => isBackupFile(name) && name.endsWith('.json'));
  for (const name of names) {
    if (known.has(name)) continue;
    const manifest = parseManifest((await storage.read(name)).toString());
    if (!manifest.ok) throw new Error(`the manifest ${name} ${manifest.problem}`);
    const data = await storage.read(manifest.value.name).catch(() => undefined);
    const faults = data === undefined ? ['it has no data'] : await findFaults(data, manifest.value, ledger);
    known.set(name, { manifest: manifest.value, storedAt: files.get(name) ?? 0, faults });
  }
  return names.flatMap((name) => known.get(name) ?? []);
}

async function findFaults(stored: Buffer, manifest: Manifest, ledger: Ledger): Promise<string[]> {
  if (sha256(stored) !== manifest.stored.sha256) return ['its data has another hash than its manifest'];
  const raw = await decompressBackup(stored, manifest);
  const file = raw.subarray(0, raw.length - TRAILER_BYTES);
  if (!raw.subarray(-TRAILER_BYTES).equals(createHash('sha256').update(file).digest()))
    return ["etcd's own checksum does not fit"];
  return findMissingWrites(file, manifest.revision, ledger);
}

/** The snapshot as etcd sent it. */
export const decompressBackup = async (stored: Buffer, { compression }: Manifest): Promise<Buffer> =>
  compression === 'zstd' ? decompress(stored) : stored;

const sha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');

/** The writes that etcd acknowledged up to the backup's revision, and that are not in it. */
function findMissingWrites(file: Buffer, revision: number, ledger: Ledger): string[] {
  const database = walkDatabase(file);
  const found = new Map<number, string>();
  database.visit({
    entry: ({ main, bytes, keyAt, keyLength, isTombstone }) => {
      const key = bytes.toString('utf8', keyAt, keyAt + keyLength);
      found.set(main, `${isTombstone ? 'deletion of ' : ''}${key}`);
    },
  });
  const compacted = Math.max(database.scheduledCompactRevision, database.finishedCompactRevision);
  const latest = ledger.at(revision);
  return ledger.writes.flatMap((write) => {
    const { key, value } = write;
    if (write.revision > revision) return [];
    // A compaction leaves the last value of a key, and no deletion.
    const isHistory = latest.get(key) !== write || value === undefined || ledger.isDoubtful(key);
    if (write.revision <= compacted && isHistory) return [];
    const wanted = `${value === undefined ? 'deletion of ' : ''}${key}`;
    if (found.get(write.revision) === wanted) return [];
    return [`revision ${write.revision} is ${found.get(write.revision) ?? 'missing'}, not the ${wanted}`];
  });
}
