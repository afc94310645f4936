import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { lstat, mkdir, readFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { Failure } from '../errors.ts';
import type { EtcdAccess } from '../etcd/admin.ts';
import { poll, withAbort } from '../util/async.ts';
import { ignoreErrors } from '../util/fs.ts';
import { assumeNewMachine, type ControlPlane, findControlPlane } from './host/find-control-plane.ts';
import type { Node } from './host/paths.ts';
import { type Journal, listForeignFiles, readJournal, WORK, writeJournal } from './journal.ts';
import { layoutError, misconfiguredError, unmovableDataError } from './plan/errors.ts';

/** The node being restored: its etcd member, data directory, journal and progress output. */
export interface Target extends ControlPlane, RestoreLock {
  node: Node;
  /** etcd's data directory, as this process sees it. */
  data: string;
  /** The device of `data` when the command began. */
  device: number;
  /** Holds `work` and the old data. It is `data`, or its parent for k3s, whose reset renames `data`. */
  home: string;
  /** The restore's own directory. */
  work: string;
  /** The certificate, password and endpoints for etcd that the environment gives. */
  access: EtcdAccess & { endpoints?: string | undefined };
  /** Whether a person watches in a terminal. Then the command waits for other nodes without a timeout. */
  isInteractive: boolean;
  /** Prints a line of progress. */
  note: (text: string) => void;
  getJournal: () => Journal | undefined;
  /** Writes the journal durably. */
  record: <Next extends Journal>(journal: Next) => Promise<Next>;
}

/** Finds the node's etcd unless it is `given`, and locks its data directory until the process ends. */
export async function openTarget(
  node: Node,
  caller: Pick<Target, 'signal' | 'note' | 'access' | 'isInteractive'>,
  given?: ControlPlane,
): Promise<Target> {
  const controlPlane =
    given ?? (await findControlPlane(node).catch((error: unknown) => assumeNewMachine(node, error)));
  const data = node.toLocalPath(controlPlane.member.dataDir);
  await mkdir(data, { recursive: true, mode: 0o700 });
  const home = controlPlane.k3s ? dirname(data) : data;
  if (controlPlane.k3s && (await isMountPoint(data))) throw unmovableDataError(controlPlane.k3s);
  await checkOneDisk(node, data);
  const lock = await lockDataDirectory(home, node.toHostPath(home), caller.signal);
  let journal = await readJournal(home);
  await refuseForeignFiles(node, home, journal);
  return {
    ...controlPlane,
    ...caller,
    ...lock,
    node,
    data,
    device: (await lstat(data)).dev,
    home,
    work: join(home, WORK),
    getJournal: () => journal,
    async record(next) {
      await writeJournal(home, next);
      journal = next;
      return next;
    },
  };
}

async function refuseForeignFiles(node: Node, home: string, journal: Journal | undefined): Promise<void> {
  const [first, ...more] = await listForeignFiles(home, journal);
  if (first === undefined) return;
  throw misconfiguredError(
    `a restore empties ${node.toHostPath(join(home, WORK))}, but that directory has other files: ${first}` +
      `${more.length > 0 ? ` and ${more.length} more` : ''}. Nothing was changed. Move them away, for example to /var/restore`,
  );
}

/** A rename cannot cross a mount point, even that of a bind mount with the device number of its parent. */
async function isMountPoint(path: string): Promise<boolean> {
  if ((await lstat(path)).dev !== (await lstat(dirname(path))).dev) return true;
  const mounts = (await readFile('/proc/self/mounts', 'utf8')).split('\n').map((line) => line.split(' ')[1]);
  return mounts.includes(path.replaceAll(' ', String.raw`\040`));
}

/** A rename can swap the data only if `member` is an ordinary directory. */
async function checkOneDisk(node: Node, data: string): Promise<void> {
  const member = join(data, 'member');
  const found = await ignoreErrors(['ENOENT'], () => lstat(member));
  if (found === undefined) return;
  if (found.isDirectory() && !(await isMountPoint(member))) return;
  throw layoutError(
    `${node.toHostPath(member)} is a symlink or a mount point, so it cannot be swapped by renaming. Restore into a directory ` +
      'on that disk with --into DIR, and move its files manually',
  );
}

interface RestoreLock {
  /** Aborted when the process has to end, and when another restore takes over. */
  signal: AbortSignal;
  /**
   * Runs a wait, such as a prompt, during which another restore may take over. After an SSH connection breaks, the first
   * process can stay there for hours.
   */
  whileIdle: <T>(wait: () => Promise<T>) => Promise<T>;
}

/** The timeout for a takeover. It is long enough for a waiting restore to finish its current poll. */
const TAKEOVER_MS = 8000;
/** A restore that is ending may first have to stop etcd, which has five minutes for that. */
const ENDING_MS = 6 * 60_000;
const POLL_MS = 100;

/**
 * Keeps other restores away from a data directory until this process ends, however it ends.
 * @throws Failure `locked` if another restore is working on it
 */
async function lockDataDirectory(data: string, shown: string, ending: AbortSignal): Promise<RestoreLock> {
  const { dev, ino } = await lstat(data, { bigint: true });
  // An abstract socket: the kernel removes it with the process.
  const name = `\0etcd-upkeep-restore-${createHash('sha256').update(`${dev} ${ino}`).digest('hex').slice(0, 32)}`;
  const takeover = new AbortController();
  const signal = AbortSignal.any([ending, takeover.signal]);
  let isIdle = false;
  const server = createServer((socket) => {
    if (isIdle)
      takeover.abort(
        new Failure('locked', 'lock-held', `another etcd-upkeep restore has taken over ${shown}`),
      );
    socket.on('error', () => undefined).end(signal.aborted ? 'ending' : '');
  }).unref();
  const listen = (): Promise<boolean> =>
    once(server.listen(name), 'listening').then(
      () => true,
      () => false,
    );
  let endingAt = 0;
  for await (const { elapsedMs } of poll({ pauseMs: POLL_MS, signal: ending })) {
    if (await listen()) break;
    if (elapsedMs > Math.min(endingAt + TAKEOVER_MS, ENDING_MS))
      throw new Failure(
        'locked',
        'lock-held',
        `another restore is in progress in ${shown}: wait until it finishes, or stop it`,
      );
    connect(name)
      .on('data', () => (endingAt = elapsedMs))
      .on('error', () => undefined); // The holder may have ended in the meantime.
  }
  return {
    signal,
    async whileIdle(wait) {
      isIdle = true;
      try {
        return await withAbort(wait(), signal);
      } finally {
        isIdle = false;
      }
    },
  };
}
