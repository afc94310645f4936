import { readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Store } from '../../../src/storage/store.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { waitUntil } from '../util/wait.ts';
import { openFileStore } from './file-store.ts';

export interface ScratchStore extends AsyncDisposable {
  store: Store;
  /** The store's root. */
  directory: string;
  /** The cluster's directory in it. */
  folder: string;
}

/** An unprepared store whose root is a scratch directory, or a directory below it that does not exist yet. */
export async function createStore(below = ''): Promise<ScratchStore> {
  const scratch = await scratchFolder('file-store');
  const directory = join(scratch.path, below);
  return {
    store: openFileStore({ directory, cluster: 'prod' }),
    directory,
    folder: join(directory, 'prod'),
    [Symbol.asyncDispose]: scratch[Symbol.asyncDispose],
  };
}

export async function createPreparedStore(below?: string): Promise<ScratchStore> {
  const place = await createStore(below);
  await place.store.prepare();
  return place;
}

/** What this process has open below a directory. */
export async function listOpenFiles(folder: string): Promise<string[]> {
  const numbers = await readdir('/proc/self/fd');
  const targets = await Promise.all(
    numbers.map((number) => readlink(`/proc/self/fd/${number}`).catch(() => '')),
  );
  return targets.filter((target) => target.startsWith(folder));
}

/** A stream closes its file in the background. */
export async function assertNoOpenFiles(folder: string): Promise<void> {
  await waitUntil(`no open file in ${folder}`, async () => (await listOpenFiles(folder)).length === 0);
}
