import { createHash } from 'node:crypto';
import { mkdir, open, rm, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ArchivedFile } from '../backup/files.ts';
import { TRAILER_BYTES } from '../backup/verify.ts';
import { openDatabase } from '../bolt/database.ts';
import { ELEMENT_COUNT_OFFSET } from '../bolt/file/layout.ts';
import { poll } from '../util/async.ts';
import { readMemberData } from './data/member-data.ts';
import { DATA, NEW, swapData } from './data/swap.ts';
import { scanWal } from './data/wal.ts';
import { stopControlPlane } from './host/control-plane.ts';
import { exists, listDirectory, move } from '../util/fs.ts';
import type { K3sServer } from './host/find-control-plane.ts';
import { findK3sServer } from './host/k3s-server.ts';
import type { Node } from './host/paths.ts';
import { readText, RESTORE_DROP_IN } from './host/systemd.ts';
import type { RestoreJournal } from './journal.ts';
import { refusalError, stepError, unmovableDataError } from './plan/errors.ts';
import { K3S_DATA_FILES } from './plan/footprint.ts';
import type { Snapshot } from './source.ts';
import type { Target } from './target.ts';
import { listVoters, type RunningCluster } from './plan/members.ts';

// k3s keeps its certificate authorities and encryption keys in etcd, encrypted with the server's token. So the token is
// the only file that a restore needs.

export const getTokenPath = ({ directory }: K3sServer): string => join(directory, 'token');

/** A token is a password, or `K10<hash of the CA>::server:<password>`. */
const toPassword = (token: string): string => token.trim().replace(/^K10\w*::[^:]*:/, '');

/** The password of this server's token. Undefined on a new machine. */
async function readPassword(node: Node, server: K3sServer): Promise<string | undefined> {
  return toPassword(server.token ?? (await readText(node, getTokenPath(server))) ?? '') || undefined;
}

/** `storageKey` in k3s' pkg/cluster/encrypt.go */
const toBootstrapKey = (password: string): string =>
  `/bootstrap/${createHash('sha256').update(password).digest('hex').slice(0, 12)}`;

/**
 * Checks that the token opens the backup. Otherwise k3s would find that out only after it has replaced the data.
 * @param keys the backup's keys below /bootstrap/
 * @returns the token file of the backup, if this machine needs it
 * @throws Failure `refused`
 */
export async function planToken(
  node: Node,
  server: K3sServer,
  snapshot: Snapshot,
  keys: readonly string[],
): Promise<ArchivedFile[]> {
  const { program, directory, token } = server;
  const path = getTokenPath(server);
  if (keys.length === 0)
    throw refusalError(
      'restore-other-cluster',
      `${snapshot.name} is not a backup of ${program}: it has no key below /bootstrap/. Nothing was changed`,
    );
  const fits = (password: string): boolean => keys.includes(toBootstrapKey(password));
  const own = await readPassword(node, server);
  if (own !== undefined && fits(own)) return [];
  const archived = own === undefined ? ((await snapshot.readFiles?.()) ?? []) : [];
  const file = archived.find(({ content }) => content && fits(toPassword(Buffer.from(content).toString())));
  if (file !== undefined) return [{ ...file, path, mode: 0o600 }];
  const copy = `copy the old file to ${path}, unless the backup includes it`;
  const [problem, remedy] =
    token !== undefined
      ? [`the token in the settings of ${program} is another one`, 'Set the old token there']
      : own !== undefined
        ? [`${path} has another one`, `Stop ${program}, rename ${directory}, and ${copy}`]
        : ['this machine has none', `Copy the old file to ${path}`];
  throw refusalError(
    'restore-keys-missing',
    `${snapshot.name} needs the token that its cluster had at that time, and ${problem}. Nothing was changed. If this ` +
      `node should run that cluster: ${remedy}. Then run the same command again`,
  );
}

// k3s builds etcd's data itself, with --cluster-reset. It only gets a snapshot, and an empty place for the data.

const SNAPSHOT = 'reset.db';
const SUCCESS = 'membership has been reset';
/** A reset that cannot write to etcd tries again for ever. */
const TIMEOUT_MS = 15 * 60_000;
/** A reset can fail by chance: k3s copies etcd's directory while its own defragmentation renames a file in it. */
const RESET_ATTEMPTS = 3;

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

/** A reset would replace a symlink with a directory on another disk. A join follows the link. @throws Failure */
export function refuseLinkedData({ node, data, k3s }: Target): void {
  if (k3s && data !== join(node.toLocalPath(join(k3s.directory, 'db')), 'etcd'))
    throw unmovableDataError(k3s);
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
  const { node, data, work, note, signal } = target;
  await mkdir(join(work, NEW), { recursive: true, mode: 0o700 }); // an earlier attempt has used it
  await swapData(target, journal);
  note(`running ${server.program} server --cluster-reset`);
  let problem: string | undefined;
  for await (const { attempt } of poll({ timeoutMs: TIMEOUT_MS, pauseMs: 1000, signal })) {
    if (problem !== undefined) note(`repeating the reset, which failed: ${problem}`);
    problem = await runReset(target, server, node.toHostPath(join(work, SNAPSHOT)));
    if (problem === undefined || attempt === RESET_ATTEMPTS) break;
  }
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
  const { wal } = await scanWal(join(home, journal.oldData), Infinity);
  if (applied < (wal?.lastIndex ?? Infinity))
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
  for (const name of await listDirectory(home))
    if (name.startsWith('etcd-old-') && !before.includes(name)) await removeReplaced(join(home, name), data);
  if (result === undefined) return `there is no program ${file}`;
  if (result.output.includes(SUCCESS)) return undefined;
  const lines = result.output.trim().split('\n');
  return lines.findLast((line) => /level=(?:fatal|error)/.test(line)) ?? lines.at(-1);
}

/**
 * Removes the directory that a reset has renamed. Its `member` is only the empty place, or the result of a failed attempt.
 * Other files, such as an operator's copy of the database, go back to where they were.
 */
async function removeReplaced(replaced: string, data: string): Promise<void> {
  await mkdir(data, { recursive: true, mode: 0o700 });
  for (const name of await listDirectory(replaced)) {
    if (K3S_DATA_FILES.includes(name)) await rm(join(replaced, name), { recursive: true });
    else await move(join(replaced, name), join(data, name));
  }
  await rmdir(replaced);
}

/** k3s takes the last value of a repeated flag, but refuses a flag in both its forms. */
export const getServerFlag = ({ unit }: K3sServer): string =>
  unit.args.some((arg) => /^--?s(?:=|$)/.test(arg)) ? '-s' : '--server';

// A server without data adds itself to the cluster that --server names. Its own settings can name a lost server, or none:
// then it would start a second cluster. So a drop-in overrides them until it has joined.

const locateDropIn = ({ node, member }: Target): string =>
  node.toLocalPath(`/etc/systemd/system/${member.unit}.service.d/${RESTORE_DROP_IN}`);

/** Makes the next start of the server join this cluster. */
export async function prepareJoin(target: Target, server: K3sServer, cluster: RunningCluster): Promise<void> {
  const { hostname } = new URL(listVoters(cluster.running)[0]?.peerUrls[0] ?? '');
  const flags = [`${getServerFlag(server)}=https://${hostname}:${server.port}`];
  if (server.token === undefined) flags.push(`--token-file=${getTokenPath(server)}`);
  const text = `# etcd-upkeep restore removes this file when the server has joined.
[Service]
ExecStart=
ExecStart=${server.unit.execStart} ${flags.map((flag) => JSON.stringify(flag)).join(' ')}
`;
  const path = locateDropIn(target);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text, { mode: 0o600, flush: true }); // the command can include the token
  await reloadUnits(target);
  await removeTombstone(target);
  await mkdir(join(target.work, NEW), { recursive: true, mode: 0o700 });
}

/** k3s leaves this file when its member is removed. At the next start it would rename the data, even that of another member. */
export async function removeTombstone({ k3s, data }: Target): Promise<void> {
  if (k3s) await rm(join(data, 'tombstone'), { force: true });
}

/** Removes the drop-in, if there is one. A server that has data needs no --server. */
export async function finishJoin(target: Target): Promise<void> {
  const path = locateDropIn(target);
  if (!(await exists(path))) return;
  await rm(path);
  await reloadUnits(target);
}

async function reloadUnits({ node, signal }: Target): Promise<void> {
  const result = await node.run(['systemctl', 'daemon-reload'], signal);
  if (result?.code !== 0)
    throw stepError(`systemctl daemon-reload failed: ${result?.output.trim() ?? 'there is no systemctl'}`);
}
