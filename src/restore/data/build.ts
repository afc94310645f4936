import { randomBytes } from 'node:crypto';
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Failure, messageOf } from '../../errors.ts';
import { openDatabase } from '../../bolt/database.ts';
import type { Etcdutl, MemberSettings } from './etcdutl.ts';
import { checkFree, move, listDirectory } from '../host/files.ts';
import type { Snapshot } from './snapshot.ts';

/** etcd makes two files of its log in advance, of 64 MiB each. */
const LOG_BYTES = 128 * 2 ** 20;
const UNFINISHED = 'unfinished-';

/** What the data of a member take whose database has so many bytes. */
export const newDataBytes = (databaseBytes: number): number => databaseBytes + LOG_BYTES;

/** What a restore needs at the most while it builds. */
export const neededBytes = ({ bytes, isLocal }: Snapshot): number =>
  (isLocal ? 0 : bytes) + newDataBytes(bytes);

export interface NewData {
  etcdutl: Etcdutl;
  /** a verified snapshot */
  snapshot: string;
  member: MemberSettings;
  bumpRevision: number;
  signal: AbortSignal;
}

/**
 * Builds a member's data below `folder`, which has nothing else, and checks them.
 * @returns the folder that holds `member`
 */
export async function buildData(folder: string, data: NewData): Promise<string> {
  const { etcdutl, snapshot, member, bumpRevision, signal } = data;
  // An etcdutl whose restore was killed may still write: so each one gets a name of its own.
  await removeUnfinished(folder);
  await checkFree(folder, newDataBytes((await stat(snapshot)).size));
  const unfinished = join(folder, `${UNFINISHED}${randomBytes(4).toString('hex')}`);
  try {
    await etcdutl.restore(snapshot, unfinished, member, { bumpRevision, signal });
    await checkData(unfinished, bumpRevision);
  } catch (error) {
    // On a full disk an etcd that still runs would end.
    if (!signal.aborted) await removeUnfinished(folder);
    throw error;
  }
  const built = join(folder, 'new');
  await rm(built, { recursive: true, force: true });
  await move(unfinished, built);
  return built;
}

async function removeUnfinished(folder: string): Promise<void> {
  const names = (await listDirectory(folder)).filter((name) => name.startsWith(UNFINISHED));
  for (const name of names) await rm(join(folder, name), { recursive: true, force: true, maxRetries: 5 });
}

/** The database can be opened, has its members, and its revisions are ahead of all that clients may remember. */
async function checkData(folder: string, bumpRevision: number): Promise<void> {
  const path = join(folder, 'member/snap/db');
  try {
    await using database = await openDatabase(path);
    const members = await database.bucket('members');
    const scheduled = (await database.bucket('meta')).get('scheduledCompactRev');
    const revision = scheduled === undefined ? 0 : Number(scheduled.readBigUInt64BE());
    if (members.size === 0 || revision < bumpRevision)
      throw new Error('it has no members, or its revision was not raised');
  } catch (error) {
    const message = `the restored database ${path} is not usable: ${messageOf(error)}. Nothing was changed`;
    throw new Failure('step', message, { cause: error });
  }
}
