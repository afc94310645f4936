import { open, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { readAt } from '../../backup/unpack.ts';
import { SECTOR_BYTES, TRAILER_BYTES } from '../../backup/verify.ts';
import {
  buildSnapshotMetas,
  findCurrentMeta,
  META_PAGES_BYTES,
  NotADatabase,
} from '../../bolt/file/layout.ts';
import { describeDamage } from '../../bolt/file/page-index.ts';
import { createStructureReader } from '../../bolt/structure.ts';
import { Message } from '../../etcd/grpc/message.ts';
import { exists, listDirectory } from '../../util/fs.ts';
import { isAtLeast } from '../plan/backup.ts';
import { countPendingEntries } from '../plan/diagnosis.ts';
import { findSelf } from '../plan/members.ts';
import type { Target } from '../target.ts';
import {
  describeDataError,
  type OwnData,
  readLiveDatabase,
  readStoredState,
  type RecoverableData,
  type StoredState,
} from './member-data.ts';
import { DATA } from './swap.ts';
import { type RaftSnapshot, scanWal, type Wal, type WalScan } from './wal.ts';

// Checks a member's files as etcd does at its start (server/etcdserver/bootstrap.go), and finds what can be recovered.
// test/etcd/restore/damages.long.test.ts compares this check with real etcd. The database has no checksum, so a changed value, or
// an outdated page that still fits, is not detected.

/** @param isHealthy skips the structure check, because etcd changes the file meanwhile */
export async function findRecoverableData(
  { data, member, signal }: Target,
  isHealthy = false,
  directory = join(data, DATA),
): Promise<OwnData> {
  if (!(await exists(directory))) return 'there is none';
  const stored = await chooseDatabase(join(directory, 'snap'), isHealthy, signal);
  if (typeof stored === 'string') return stored;

  const scan = await scanWal(directory, stored.appliedIndex).catch(
    (error: unknown): WalScan => ({ damage: describeDataError(error), clusterId: '' }),
  );
  const log = scan.wal && (await matchWal(directory, stored, scan.wal));
  const self = log?.wal
    ? stored.members.find(({ id }) => id === log.wal?.memberId)
    : (findSelf(member, stored.members) ?? stored.members.find(({ name }) => name === member.name));
  if (self === undefined || self.isLearner) return 'it is not a voting member';
  // Without a WAL, etcd creates one with the IDs that follow from its settings.
  const clusterId = scan.wal && scan.wal.memberId !== self.id ? '' : scan.clusterId;
  const damage = scan.damage ?? log?.damage ?? stored.damage;
  return { ...stored, ...log, clusterId: clusterId || undefined, memberId: self.id, damage };
}

/** A file that changes during all these checks is verified only after etcd has stopped. */
const CHECK_ATTEMPTS = 3;

/** A follower saves the leader's database as `INDEX.snap.db`, and renames it later. @returns the problem if none can be used */
async function chooseDatabase(snap: string, isHealthy: boolean, signal: AbortSignal) {
  const received = (await listDirectory(snap).catch(() => [])).filter((name) =>
    /^[\da-f]{16}\.snap\.db$/.test(name),
  );
  let newest: (StoredState & { database: string }) | undefined;
  let damage: string | undefined;
  for (const name of ['db', ...received.toSorted().toReversed()]) {
    const path = join(snap, name);
    try {
      const other = newest;
      newest = await readLiveDatabase(path, async (database, attempt) => {
        signal.throwIfAborted();
        const state = await readStoredState(database);
        if (other !== undefined && state.appliedIndex <= other.appliedIndex) return other;
        if (!isHealthy && attempt <= CHECK_ATTEMPTS) await checkStructure(path, signal);
        return { ...state, database: path };
      });
    } catch (error) {
      signal.throwIfAborted();
      if (name === 'db') damage = describeDataError(error);
    }
  }
  return newest ? { ...newest, damage } : String(damage);
}

const CHUNK_BYTES = 2 ** 20;

/** @throws NotADatabase */
async function checkStructure(path: string, signal: AbortSignal): Promise<void> {
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  await using file = await open(path);
  const head = await readAt(file, 0, META_PAGES_BYTES);
  const { pages, pageSize } = findCurrentMeta(head);
  const [usedBytes, { size }] = [Number(pages) * pageSize, await file.stat()];
  if (size < usedBytes || (size % SECTOR_BYTES !== 0 && size !== usedBytes + TRAILER_BYTES))
    throw new NotADatabase('it is truncated');

  const reader = createStructureReader();
  reader.take(buildSnapshotMetas(head));
  for (let at = 2 * pageSize; at < usedBytes; at += chunk.length) {
    signal.throwIfAborted();
    const { bytesRead } = await file.read(chunk, 0, Math.min(chunk.length, usedBytes - at), at);
    reader.take(chunk.subarray(0, bytesRead));
  }
  const checked = reader.check();
  if (checked.kind === 'damaged') throw new NotADatabase(describeDamage(checked.damage));
  if (checked.kind === 'intact' && checked.structure.loss) throw new NotADatabase(checked.structure.loss);
}

/** etcd applies the WAL from its newest snapshot, which must not be newer than the database. An earlier one works too. */
async function matchWal(
  directory: string,
  stored: StoredState,
  wal: Wal,
): Promise<Pick<RecoverableData, 'wal' | 'modifiedAt' | 'start' | 'damage'>> {
  const { appliedIndex, clusterVersion } = stored;
  const modifiedAt = (await stat(wal.lastSegment)).mtime;
  if (Math.max(wal.lastIndex, wal.snapshots.at(-1)?.index ?? 0) < appliedIndex)
    return { damage: 'the WAL is older than the database', modifiedAt };

  const usable: RaftSnapshot[] = [];
  // From 3.7 on, the record in the WAL is enough.
  for (const one of wal.snapshots)
    if (one.index === 0 || isAtLeast(clusterVersion, 3, 7) || (await hasSnapFile(directory, one)))
      usable.push(one);
  const start = usable.findLast(({ index }) => index <= appliedIndex);
  let damage: string | undefined;
  if (usable.length === 0) damage = 'no Raft snapshot (.snap) matches the WAL';
  else if (start !== usable.at(-1)) damage = "the database is older than Raft's snapshot";

  if (start === undefined && countPendingEntries({ ...stored, wal }) > 0) return { damage };
  return { wal, start, damage, modifiedAt };
}

export const locateSnapFile = (directory: string, { term, index }: RaftSnapshot): string =>
  join(
    directory,
    'snap',
    `${[term, index].map((part) => part.toString(16).padStart(16, '0')).join('-')}.snap`,
  );

/** The file holds a CRC and a `raftpb.Snapshot`. etcd skips one that it cannot read. */
async function hasSnapFile(directory: string, snapshot: RaftSnapshot): Promise<boolean> {
  try {
    const file = new Message(await readFile(locateSnapFile(directory, snapshot)));
    const metadata = new Message(new Message(file.getBytes(2)).getBytes(2));
    return (
      crc32c(file.getBytes(2)) === Number(file.getUnsigned(1)) &&
      Number(metadata.getUnsigned(2)) === snapshot.index
    );
  } catch {
    return false;
  }
}
