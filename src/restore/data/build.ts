import { randomBytes } from 'node:crypto';
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { openDatabase } from '../../bolt/database.ts';
import { Failure, formatError } from '../../errors.ts';
import { checkFree, listDirectory, move } from '../host/files.ts';
import type { Etcdutl, MemberSettings } from './etcdutl.ts';
import { estimateNewDataBytes } from '../plan/backup.ts';

const UNFINISHED = 'unfinished-';

export interface NewData {
  etcdutl: Etcdutl;
  /** The path of a verified snapshot. */
  snapshot: string;
  member: MemberSettings;
  /** The amount that is added to the snapshot's `Database.revision()`. */
  bumpRevision: number;
  /** Set only if this process has just written and verified the snapshot file. */
  skipHashCheck?: boolean;
  signal: AbortSignal;
}

/**
 * Builds and checks the data of a member in a subdirectory of `directory`.
 * @returns the directory that contains `member`
 */
export async function buildData(directory: string, data: NewData): Promise<string> {
  const { etcdutl, snapshot, member, skipHashCheck = false, signal } = data;
  await removeUnfinished(directory);
  await checkFree(directory, estimateNewDataBytes((await stat(snapshot)).size));
  await using source = await openDatabase(snapshot);
  const revision = (await source.readRevision()) + data.bumpRevision;
  // etcdutl adds to the revision of the last key. After a compaction that can be far below the snapshot's revision.
  const bumpRevision = revision - (await source.readLastKeyRevision());
  // The etcdutl of a killed restore may still be writing, so each attempt gets its own directory.
  const unfinished = join(directory, `${UNFINISHED}${randomBytes(4).toString('hex')}`);
  try {
    await etcdutl.restore(snapshot, unfinished, member, { bumpRevision, skipHashCheck, signal });
    await checkData(unfinished, revision);
  } catch (error) {
    // Frees the space: an etcd that is still running stops if its disk is full.
    if (!signal.aborted) await removeUnfinished(directory);
    throw error;
  }
  const built = join(directory, 'new');
  await rm(built, { recursive: true, force: true });
  await move(unfinished, built);
  return built;
}

async function removeUnfinished(directory: string): Promise<void> {
  const names = (await listDirectory(directory)).filter((name) => name.startsWith(UNFINISHED));
  for (const name of names) await rm(join(directory, name), { recursive: true, force: true, maxRetries: 5 });
}

/** Checks that the new database opens, has members, and is marked as compacted at the expected revision. */
async function checkData(directory: string, expected: number): Promise<void> {
  const path = join(directory, 'member/snap/db');
  try {
    await using database = await openDatabase(path);
    if ((await database.readBucket('members')).size === 0) throw new Error('it has no members');
    const scheduled = (await database.readBucket('meta')).get('scheduledCompactRev');
    const revision = scheduled === undefined ? 0 : Number(scheduled.readBigUInt64BE());
    if (revision < expected) throw new Error(`its revision is ${revision} instead of ${expected}`);
  } catch (error) {
    const message = `the restored database ${path} is not usable: ${formatError(error)}. Nothing was changed`;
    throw new Failure('step', 'restore-not-verified', message, { cause: error });
  }
}
