import { mkdir, readdir, rename, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Random } from '../../support/util/random.ts';
import type { Fault as RequestFault } from '../../support/proxies/fault-proxy.ts';
import type { BucketStorage, BucketRequest } from '../buckets.ts';
import type { Attempt, Fault } from '../fault.ts';
import { CLUSTER } from '../shape.ts';
import type { FolderStorage } from '../storage.ts';

const defineDirectoryFault = (begin: (storage: FolderStorage) => ReturnType<Fault['begin']>): Fault => ({
  fits: ({ store }) => store === 'folder',
  begin: ({ testbed }) => (testbed.storage.kind === 'folder' ? begin(testbed.storage) : undefined),
});

const defineBucketFault = (
  begin: (storage: BucketStorage, random: Random) => ReturnType<Fault['begin']>,
): Fault => ({
  fits: ({ store }) => store !== 'folder',
  begin: ({ testbed }: Attempt, random) =>
    testbed.storage.kind === 'folder' ? undefined : begin(testbed.storage, random),
});

/** Defines a fault that affects some of the requests until it ends. */
const toRequests = (
  part: number,
  faultFor: (request: BucketRequest, random: Random, storage: BucketStorage) => RequestFault | undefined,
) =>
  defineBucketFault((storage, random) => {
    storage.fail((request) => (random.next() < part ? faultFor(request, random, storage) : undefined));
    return () => storage.fail();
  });

export const STORE_FAULTS: Record<string, Fault> = {
  'disk of the store full': defineDirectoryFault(async ({ mount }) => {
    const ballast = join(mount.path, 'ballast');
    const { bavail, bsize } = await statfs(mount.path);
    await writeFile(ballast, Buffer.alloc(bavail * bsize)).catch(() => undefined); // the run was faster
    return () => rm(ballast, { force: true });
  }),
  'store read-only': defineDirectoryFault(async ({ mount }) => {
    await mount.remount('ro').catch(() => undefined); // refused while a file is being written
    return () => mount.remount('rw');
  }),
  'store gone': defineDirectoryFault(async ({ folder, mount }) => {
    const away = `${folder}.away`;
    await rename(folder, away).catch(() => undefined); // no run has made it yet
    return async () => {
      await mount.remount('rw'); // another fault may have made it read-only
      // A run may have created a new directory, and may be writing there. Sorted, each data file returns before its manifest.
      const names: string[] = await readdir(join(away, CLUSTER)).catch(() => []);
      if (names.length > 0) await mkdir(join(folder, CLUSTER), { recursive: true, mode: 0o700 });
      for (const name of names.toSorted())
        await rename(join(away, CLUSTER, name), join(folder, CLUSTER, name));
      await rm(away, { recursive: true, force: true });
    };
  }),
  'store down': defineBucketFault((storage) => storage.stop()),
  'store slow': toRequests(1, (_, random) => ({ kind: 'delay', ms: random.below(400) })),
  'store busy': toRequests(0.6, (_request, _random, { busy }) => busy),
  'store cut in the middle': toRequests(0.6, (_, random) => ({
    kind: 'cut',
    at: random.below(random.pick([50, 1000, 100_000])),
  })),
  'store cut in the middle of a list': toRequests(1, ({ operation }, random) =>
    /^list/i.test(operation) ? { kind: 'cut', at: random.below(600) } : undefined,
  ),
  'answers of the store lost': toRequests(0.4, () => ({ kind: 'lose-answer' })),
  'store silent': toRequests(0.5, () => ({ kind: 'hang' })),
};

/** The same faults in the second store. */
export const SECOND_STORE_FAULTS: Record<string, Fault> = Object.fromEntries(
  Object.entries(STORE_FAULTS).map(([name, { fits, begin }]): [string, Fault] => [
    `copy: ${name}`,
    {
      fits: (shape) =>
        shape.secondStore !== undefined && fits?.({ ...shape, store: shape.secondStore }) !== false,
      begin: ({ testbed, ...attempt }, random) =>
        testbed.second &&
        begin({ ...attempt, testbed: { ...testbed, storage: testbed.second.storage } }, random),
    },
  ]),
);
