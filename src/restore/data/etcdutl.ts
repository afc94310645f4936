import { randomBytes } from 'node:crypto';
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { openDatabase } from '../../bolt/database.ts';
import { Failure, formatError } from '../../errors.ts';
import { checkFree, listDirectory, move } from '../../util/fs.ts';
import { runProgram } from '../host/paths.ts';
import { estimateNewDataBytes, isAtLeast } from '../plan/backup.ts';
import { stepError } from '../plan/errors.ts';

/** The prefix of the directories that etcdutl writes. */
export const UNFINISHED = 'unfinished-';

/** The member that the data is built for, and its cluster. */
export interface MemberSettings {
  name: string;
  /** The peer URLs of this member, separated by commas. */
  peerUrls: string;
  /** All members: `name=url,name=url`. */
  initialCluster: string;
  token: string;
}

interface NewData {
  /** The PATH that has `etcdutl`. */
  path: string | undefined;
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
  const { snapshot, signal } = data;
  await removeUnfinished(directory);
  await checkFree(directory, estimateNewDataBytes((await stat(snapshot)).size));
  await using source = await openDatabase(snapshot);
  const revision = (await source.readRevision()) + data.bumpRevision;
  // etcdutl adds to the revision of the last key. After a compaction that can be far below the snapshot's revision.
  const bumpRevision = revision - (await source.readLastKeyRevision());
  // The etcdutl of a killed restore may still be writing, so each attempt gets its own directory.
  const unfinished = join(directory, `${UNFINISHED}${randomBytes(4).toString('hex')}`);
  try {
    await runEtcdutl(unfinished, data, bumpRevision);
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
    const message = `the restored database ${path} is not usable: ${formatError(error)}`;
    throw new Failure('step', 'restore-not-verified', message, { cause: error });
  }
}

/** Returns the error if there is no `etcdutl` on the PATH, or one that is too old. */
export async function findEtcdutlProblem(
  path: string | undefined,
  signal: AbortSignal,
): Promise<Failure | undefined> {
  const result = await runProgram(['etcdutl', 'version'], { path, signal });
  const [, version = ''] = /etcdutl version: (\S+)/.exec(result?.output ?? '') ?? [];
  // From a snapshot of a newer etcd, older versions can build data that etcd does not start on.
  if (isAtLeast(version, 3, 6)) return undefined;
  const problem =
    result === undefined
      ? "there is no etcdutl on the PATH, and it is needed to build etcd's data"
      : `etcdutl on the PATH is ${version || 'of an unknown version'}, too old`;
  const advice =
    'use the etcd-upkeep image, which includes it, or put etcdutl 3.6 from an etcd release on the PATH';
  return new Failure('configuration', 'restore-needs-etcdutl', `${problem}: ${advice}`);
}

/** Creates `directory` with the subdirectory `member`. `bumpRevision` is added to the revision of the last key. */
async function runEtcdutl(directory: string, data: NewData, bumpRevision: number): Promise<void> {
  const { path, snapshot, member, skipHashCheck = false, signal } = data;
  const args = [
    `--data-dir=${directory}`,
    `--name=${member.name}`,
    `--initial-advertise-peer-urls=${member.peerUrls}`,
    `--initial-cluster=${member.initialCluster}`,
    `--initial-cluster-token=${member.token}`,
    // Without these two flags, watchers that remember a later revision silently miss changes.
    `--bump-revision=${bumpRevision}`,
    '--mark-compacted',
    `--skip-hash-check=${skipHashCheck}`,
  ];
  const result = await runProgram(['etcdutl', 'snapshot', 'restore', snapshot, ...args], { path, signal });
  if (result?.code === 0) return;
  const lines = (result?.output ?? '').trim().split('\n');
  const reason = lines.findLast((line) => line.startsWith('Error: ')) ?? lines.at(-1) ?? '';
  throw stepError(
    `etcdutl could not restore ${snapshot}: ${reason.replace('Error: ', '')}. Correct that, and ` +
      'run the same command again',
  );
}
