import { mkdir, readdir, rename, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { unpackPackage } from '../tools/debian.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { CACHE } from '../tools/tools.ts';

const LIBRARY = 'libfaketimeMT.so.1';

/** The variables that shift a program's clock by that many days. Files keep their real times. */
export async function shiftClock(days: number): Promise<Record<string, string>> {
  return { ...(await getFaketimeEnv()), FAKETIME: `${days < 0 ? '' : '+'}${days}d` };
}

/** Like `shiftClock`, but the uptime moves too, as if the time had passed. The members' clocks must be hidden (`httpElsewhere`). */
export async function passTime(hours: number): Promise<Record<string, string>> {
  return {
    ...(await getFaketimeEnv()),
    FAKETIME: `+${Math.round(hours * 3600)}`,
    FAKETIME_DONT_FAKE_MONOTONIC: '0',
  };
}

/** A clock that is correct until it is set. */
export interface SettableClock extends AsyncDisposable {
  /** The variables that make a program use this clock. */
  readonly env: Record<string, string>;
  /** Sets the offset from the real time. */
  set(hours: number): Promise<void>;
}

/** Creates a clock that can be set while a program runs. */
export async function createSettableClock(): Promise<SettableClock> {
  const folder = await scratchFolder('clock');
  const file = join(folder.path, 'time');
  async function set(hours: number): Promise<void> {
    await writeFile(`${file}.new`, `${hours < 0 ? '' : '+'}${hours}h\n`);
    await rename(`${file}.new`, file); // atomic, so the program never reads a partial file
  }
  await set(0);
  return {
    env: { ...(await getFaketimeEnv()), FAKETIME_TIMESTAMP_FILE: file, FAKETIME_NO_CACHE: '1' },
    set,
    [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose](),
  };
}

const getFaketimeEnv = async (): Promise<Record<string, string>> => ({
  LD_PRELOAD: await findLibrary(),
  // A wrong wall clock affects neither the monotonic clock nor file times.
  FAKETIME_DONT_FAKE_MONOTONIC: '1',
  NO_FAKE_STAT: '1',
});

/** libfaketime where Debian and Ubuntu install it, or their package unpacked into the cache. */
async function findLibrary(): Promise<string> {
  for (const folder of await readdir('/usr/lib')) {
    const installed = join('/usr/lib', folder, 'faketime', LIBRARY);
    if (await exists(installed)) return installed;
  }
  const cached = join(CACHE, LIBRARY);
  if (await exists(cached)) return cached;
  try {
    await unpack(cached);
  } catch (error) {
    throw new Error('tests of wrong clocks need libfaketime: install it (apt-get install faketime)', {
      cause: error,
    });
  }
  return cached;
}

async function unpack(target: string): Promise<void> {
  await mkdir(CACHE, { recursive: true });
  await using work = await scratchFolder('faketime', CACHE);
  await unpackPackage('libfaketime', work.path);
  const found = (await readdir(work.path, { recursive: true })).find((path) => basename(path) === LIBRARY);
  if (found === undefined) throw new Error(`the package libfaketime has no ${LIBRARY}`);
  await rename(join(work.path, found), target); // atomic, because other test processes may read it
}

const exists = (path: string): Promise<boolean> =>
  stat(path).then(
    () => true,
    () => false,
  );
