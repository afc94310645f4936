import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { assertNotUnitTier } from '../tools/unit-tier.ts';
import { runProgram } from '../process/run-program.ts';

export interface Mount extends AsyncDisposable {
  readonly path: string;
  /** Changes the options of the mounted file system, say to `ro`. */
  remount(options: string): Promise<void>;
}

/** Unmounts when its stdin ends: at disposal, and also when the test process is killed. */
const KEEPER = `trap '' INT TERM HUP; cat >/dev/null; umount -l "$0"`;

/** Mounts a new tmpfs at `path` (say with `size=64k,nr_inodes=10`). Needs root, as the tests of full disks do. */
export const mountTmpfs = (path: string, options: string): Promise<Mount> =>
  mountDisk(path, ['-t', 'tmpfs', '-o', options, 'etcd-upkeep-test']);

/** Mounts a file system at `path`, with these arguments of `mount`. */
export async function mountDisk(path: string, args: string[]): Promise<Mount> {
  assertNotUnitTier('a small disk');
  await mkdir(path, { recursive: true });
  try {
    await runProgram('mount', [...args, path]);
  } catch (error) {
    const message =
      'tests of full and read-only disks mount a small file system: run them as root, where that is allowed';
    throw new Error(message, { cause: error });
  }
  const keeper = spawn('/bin/sh', ['-c', KEEPER, path], {
    stdio: ['pipe', 'ignore', 'inherit'],
    detached: true,
  });
  const end = once(keeper, 'exit');
  return {
    path,
    remount: async (changed) => {
      await runProgram('mount', ['-o', `remount,${changed}`, path]);
    },
    [Symbol.asyncDispose]: async () => {
      keeper.stdin.end();
      await end;
    },
  };
}

/** The UID of `nobody`, a user that owns no files. */
const OTHER_USER = 65_534;

/** Runs `work` as an ordinary user, because modes do not bind root. Nothing else may run at the same time. */
export async function runAsNonRoot<T>(work: () => Promise<T>): Promise<T> {
  assertNotUnitTier('another user');
  if (process.seteuid === undefined || process.getuid?.() !== 0) {
    throw new Error('tests of permissions become another user: run them as root, on Linux');
  }
  process.seteuid(OTHER_USER);
  try {
    return await work();
  } finally {
    process.seteuid(0);
  }
}
