import { mkdir, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { openDatabase } from '../bolt/database.ts';
import type { CommandContext } from '../cli/output.ts';
import { Failure } from '../errors.ts';
import { createMonotonicClock } from '../util/async.ts';
import { formatSeconds, formatWhen } from '../util/format.ts';
import { checkFree, exists, listDirectory, move, syncDirectory } from '../util/fs.ts';
import type { RestoreArguments } from './arguments.ts';
import { buildData } from './data/etcdutl.ts';
import { warnOfAlarms } from './data/member-data.ts';
import { readWal } from './data/wal.ts';
import { chooseRevision, estimatePeakBytes } from './plan/backup.ts';
import { checkRequirements } from './preflight/checks.ts';
import { findSnapshot, type Snapshot } from './source.ts';

/** Holds unfinished files. The next restore into the directory removes it. */
const WORK = '.restore';

/** etcd's defaults, so that the start command needs no flags for them. */
const MEMBER = {
  name: 'default',
  peerUrls: 'http://localhost:2380',
  initialCluster: 'default=http://localhost:2380',
};

/** Carries out `restore --into`. */
export async function restoreDirectory(
  into: string,
  given: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  const directory = resolve(into);
  const startedAt = new Date();
  const clock = createMonotonicClock(startedAt);
  await checkEmpty(directory);
  const snapshot = await findSnapshot(given, context, { root: '/' });
  await checkRequirements([snapshot.name], context);
  await restoreInto(directory, snapshot, context, { startedAt, reportAlarms: true });
  const seconds = (clock().getTime() - startedAt.getTime()) / 1000;
  const age = snapshot.backup ? `, taken ${formatWhen(snapshot.backup.takenAt)},` : '';
  context.print(
    `restored ${snapshot.name}${age} into ${directory} in ${formatSeconds(seconds)}\n\n` +
      (await describeUse(directory)),
  );
}

/** Restores into an empty directory, for a cluster of one member. The result appears atomically. */
export async function restoreInto(
  directory: string,
  snapshot: Snapshot,
  { env, note, signal }: CommandContext,
  { startedAt = new Date(), reportAlarms = false } = {},
): Promise<void> {
  const isNew = !(await exists(directory));
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const work = join(directory, WORK);
  try {
    await rm(work, { recursive: true, force: true, maxRetries: 5 });
    await mkdir(work, { mode: 0o700 });
    await checkFree(directory, estimatePeakBytes(snapshot));
    const file = await snapshot.fetch(join(work, 'snapshot.db'), signal, { isTemporary: true });
    if (reportAlarms) await warnOfAlarms(file, note);
    const member = { ...MEMBER, token: `restored-${startedAt.getTime()}` };
    const revision = await readRevision(file);
    const bumpRevision = chooseRevision(revision, startedAt) - revision;
    // A file of the user can change after its verification. The private copy cannot.
    const data = { snapshot: file, member, bumpRevision, skipHashCheck: !snapshot.isLocal, signal };
    const built = await buildData(work, { ...data, path: env['PATH'] });
    await move(join(built, 'member'), join(directory, 'member'));
  } finally {
    await rm(work, { recursive: true, force: true, maxRetries: 5 });
    if (isNew && (await listDirectory(directory)).length === 0) await rm(directory, { recursive: true });
    else await syncDirectory(directory);
  }
}

async function readRevision(file: string): Promise<number> {
  await using database = await openDatabase(file);
  return await database.readRevision();
}

/** @throws Failure `configuration` if the directory has anything but the leftovers of a restore */
async function checkEmpty(directory: string): Promise<void> {
  const names = (await listDirectory(directory)).filter((name) => name !== WORK);
  if (names.length === 0) return;
  throw new Failure(
    'configuration',
    'file-unusable',
    `${directory} is not empty (${names.slice(0, 3).join(', ')}), and nothing is ever overwritten: specify another directory`,
  );
}

/** Says how to start etcd on the directory, listening on loopback only, and how to make a cluster of it. */
async function describeUse(directory: string): Promise<string> {
  const { memberId } = await readWal(join(directory, 'member'));
  return `Start an etcd on it with

  etcd --data-dir='${directory.replaceAll("'", `'\\''`)}' \\
  --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379

This is a cluster of one member. Do not repeat --into on other members: each would become a separate cluster.
To replace the data of a cluster:

1. Stop etcd on all members, and rename the directory member in each data directory.
2. Move the new directory member into the data directory of this one, with the same owner. Start etcd as usual.
3. Give it its peer URL: etcdctl member update ${memberId} --peer-urls=URL
4. For each other member, one at a time: etcdctl member add NAME --peer-urls=URL
   Then start it with the ETCD_INITIAL_CLUSTER and ETCD_INITIAL_CLUSTER_STATE that this prints.
   If member add reports an unhealthy cluster, repeat it after 5 seconds.
`;
}
