import { createHash } from 'node:crypto';
import { mkdir, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { TRAILER_BYTES } from '../../backup/verify.ts';
import { openDatabase } from '../../bolt/database.ts';
import { ELEMENT_COUNT_OFFSET } from '../../bolt/file/layout.ts';
import { readMemberData } from '../data/member-data.ts';
import { DATA, NEW, swapData } from '../data/swap.ts';
import { readWal } from '../data/wal.ts';
import { stopControlPlane } from '../host/control-plane.ts';
import { listDirectory, move } from '../host/files.ts';
import type { K3sServer } from '../host/find-control-plane.ts';
import type { RestoreJournal } from '../journal.ts';
import { stepError } from '../plan/errors.ts';
import type { Target } from '../target.ts';
import { findK3sServer, readPassword } from './server.ts';

// k3s builds etcd's data itself, with --cluster-reset. It only gets a snapshot, and an empty place for the data.

const SNAPSHOT = 'reset.db';
const SUCCESS = 'membership has been reset';
/** A reset that cannot write to etcd tries again for ever. */
const TIMEOUT_MS = 15 * 60_000;

/**
 * Turns a database, or a snapshot, into a snapshot without alarms. k3s clears only the alarms of its own member ID, and
 * cannot start with another one.
 */
export async function convertForReset(path: string): Promise<void> {
  await using database = await openDatabase(path);
  const alarms = database.locateBucket('alarm');
  await using file = await open(path, 'r+');
  const { size } = await file.stat();
  const bytes = size % 512 === TRAILER_BYTES ? size - TRAILER_BYTES : size;
  if (alarms !== undefined) await file.write(Buffer.alloc(2), 0, 2, alarms + ELEMENT_COUNT_OFFSET);
  const hash = createHash('sha256');
  const options = { start: 0, end: bytes - 1, autoClose: false, highWaterMark: 2 ** 20 };
  for await (const chunk of file.createReadStream(options)) hash.update(chunk);
  await file.write(hash.digest(), 0, TRAILER_BYTES, bytes);
  await file.sync();
}

/** Makes the snapshot from the data that etcdutl has built, because k3s does not raise the revision. */
export async function prepareReset({ work }: Target): Promise<void> {
  await move(join(work, NEW, 'snap/db'), join(work, SNAPSHOT));
  await convertForReset(join(work, SNAPSHOT));
  await rm(join(work, NEW), { recursive: true });
  await mkdir(join(work, NEW), { mode: 0o700 });
}

/** Moves the old data aside, and lets k3s restore the snapshot. @throws Failure `step` */
export async function resetCluster(
  target: Target,
  server: K3sServer,
  journal: RestoreJournal,
): Promise<void> {
  const { node, data, work, note } = target;
  await mkdir(join(work, NEW), { recursive: true, mode: 0o700 }); // an earlier attempt has used it
  await swapData(target, journal);
  note(`running ${server.program} server --cluster-reset`);
  const problem = await runReset(target, server, node.toHostPath(join(work, SNAPSHOT)));
  const revision = (await readMemberData(join(data, DATA))).data?.revision ?? 0;
  if (problem !== undefined || revision < (journal.revision ?? 0))
    throw resetError(server, problem ?? `the data has only revision ${revision}`);
  // On a new machine, the reset has written the certificates.
  target.member = (await findK3sServer(node, server.program))?.member ?? target.member;
}

/** Lets k3s apply the WAL on the copy that is in place, without starting Kubernetes. @throws Failure `step` */
export async function replayWithReset(target: Target, server: K3sServer, journal: RestoreJournal) {
  const { data, home } = target;
  // With an alarm in the data, the reset fails after etcd has applied the WAL.
  const problem = await runReset(target, server);
  const applied = (await readMemberData(join(data, DATA))).data?.appliedIndex ?? 0;
  if (applied < (await readWal(join(home, journal.oldData))).lastIndex)
    throw resetError(server, problem ?? 'etcd has not applied its WAL');
}

const resetError = ({ program }: K3sServer, problem: string): Error =>
  stepError(`${program} server --cluster-reset failed: ${problem}. ${program} stays stopped`);

/** Runs the unit's own command as a reset. Its exit code can be 0 after a failure. @returns why it failed */
async function runReset(target: Target, server: K3sServer, snapshot?: string): Promise<string | undefined> {
  const { node, data, home, signal } = target;
  const { program, unit } = server;
  const [file = program, ...args] = unit.args;
  // With a bucket, k3s would search for the snapshot there. With a server to join, it refuses the reset.
  args.push('--cluster-reset', '--etcd-s3=false', `${getServerFlag(server)}=`);
  if (program === 'k3s') args.push('--log=');
  if (snapshot !== undefined) args.push(`--cluster-reset-restore-path=${snapshot}`);
  // k3s overwrites its token file before it reads it. Unlike an argument, a variable is hidden from other users.
  const token = { [`${program.toUpperCase()}_TOKEN`]: (await readPassword(node, server)) ?? '' };
  // Either would make k3s refuse: the first marks a previous reset, the second a removed member.
  for (const path of [join(home, 'reset-flag'), join(data, 'tombstone')]) await rm(path, { force: true });
  const before = await listDirectory(home);
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const env = { ...Object.fromEntries(unit.env), ...token };
  const result = await node.run([file, ...args], AbortSignal.any([signal, timeout]), env).catch((error) => {
    if (error !== timeout.reason) throw error;
    return { output: `it did not finish within ${TIMEOUT_MS / 60_000} minutes` };
  });
  await stopControlPlane(target, 0);
  // k3s keeps what it has replaced, which was only the empty place.
  for (const name of await listDirectory(home))
    if (name.startsWith('etcd-old-') && !before.includes(name))
      await rm(join(home, name), { recursive: true });
  if (result === undefined) return `there is no program ${file}`;
  if (result.output.includes(SUCCESS)) return undefined;
  const lines = result.output.trim().split('\n');
  return lines.findLast((line) => /level=(?:fatal|error)/.test(line)) ?? lines.at(-1);
}

/** k3s takes the last value of a repeated flag, but refuses a flag in both its forms. */
export const getServerFlag = ({ unit }: K3sServer): string =>
  unit.args.some((arg) => /^--?s(?:=|$)/.test(arg)) ? '-s' : '--server';
