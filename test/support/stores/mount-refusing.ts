import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { constants } from 'node:os';
import { join } from 'node:path';
import { assertNotUnitTier } from '../tools/unit-tier.ts';
import { fuseFolder } from '../tools/tools.ts';

/** Options for a test that mounts with FUSE, which not every machine has. */
export const WITH_FUSE = { skip: existsSync('/dev/fuse') ? false : 'this machine has no /dev/fuse' };

type SystemError = keyof typeof constants.errno;
/** What each call is refused with. `linked`: the link is made all the same, as if only the response was lost. */
export type Refusals = Partial<Record<'link' | 'linked' | 'rename' | 'chmod' | 'fsyncdir', SystemError>>;

/** Mounts a directory once more at `path`, on a file system that refuses some calls. Needs root and /dev/fuse. */
export const mountRefusing = (folder: string, path: string, refusals: Refusals): Promise<AsyncDisposable> =>
  mount(
    folder,
    path,
    Object.entries(refusals).map(([call, code]) => `${call}=${constants.errno[code]}`),
  );

/**
 * Mounts a directory once more at `path`. After each sync, and after each change of a name, a directory in `states`
 * gets what a power failure could leave then.
 */
export const mountRecorded = (folder: string, path: string, states: string): Promise<AsyncDisposable> =>
  mount(folder, path, [`states=${states}`]);

/** Mounts a directory once more at `path`, as a share that stops responding when so many bytes have been written. */
export const mountHanging = (folder: string, path: string, afterBytes: number): Promise<AsyncDisposable> =>
  mount(folder, path, [`hang=${afterBytes}`]);

/** Mounts a directory once more at `path`, with a limit on its writes. `statfs` reports `bsize` as the best size of a transfer. */
export const mountSlow = (
  folder: string,
  path: string,
  bytesPerSecond: number,
  bsize = 0,
): Promise<AsyncDisposable> => mount(folder, path, [`rate=${bytesPerSecond}`, `bsize=${bsize}`]);

/** The directories that `mountRecorded` made, in order. */
export const listRecordedStates = async (states: string): Promise<string[]> =>
  (await readdir(states))
    .filter((name) => !name.startsWith('.'))
    .toSorted()
    .map((name) => join(states, name));

async function mount(folder: string, path: string, args: string[]): Promise<AsyncDisposable> {
  assertNotUnitTier('a FUSE mount');
  await mkdir(path, { recursive: true });
  // It unmounts when its stdin ends: at disposal, and also when the test process is killed.
  const child = spawn(await fuseFolder(), [folder, path, ...args], {
    stdio: ['pipe', 'pipe', 'inherit'],
    detached: true,
  });
  const end = once(child, 'exit');
  await Promise.race([once(child.stdout, 'data'), end]);
  if (child.exitCode !== null)
    throw new Error('tests of network shares mount with FUSE: run them as root, where that is allowed');
  return {
    [Symbol.asyncDispose]: async () => {
      child.stdin.end();
      await end;
    },
  };
}
