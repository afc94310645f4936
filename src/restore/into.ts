import { mkdir, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { Failure } from '../errors.ts';
import { syncFolder } from '../storage/file/system.ts';
import { buildData, neededBytes } from './data/build.ts';
import type { Etcdutl } from './data/etcdutl.ts';
import { checkFree, exists, move, listDirectory } from './host/files.ts';
import type { Snapshot } from './data/snapshot.ts';

/** Has everything that is not finished. The next restore into the folder removes it. */
const WORK = '.restore';

/** etcd's own defaults, so that it needs no flag for them. */
const MEMBER = {
  name: 'default',
  peerUrls: 'http://localhost:2380',
  initialCluster: 'default=http://localhost:2380',
};

interface IntoOptions {
  etcdutl: Etcdutl;
  snapshot: Snapshot;
  startedAt: Date;
  signal: AbortSignal;
}

/**
 * Restores into an empty folder, for an etcd with one member. What it makes appears whole or not at all.
 * @returns the folder's path
 */
export async function restoreInto(given: string, options: IntoOptions): Promise<string> {
  const folder = resolve(given);
  const { etcdutl, snapshot, startedAt, signal } = options;
  const isNew = !(await exists(folder));
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const work = join(folder, WORK);
  try {
    await rm(work, { recursive: true, force: true, maxRetries: 5 });
    await mkdir(work, { mode: 0o700 });
    await checkFree(folder, neededBytes(snapshot));
    const file = await snapshot.fetch(join(work, 'snapshot.db'), signal);
    const member = { ...MEMBER, token: `restored-${startedAt.getTime()}` };
    // 1000 revisions for each second since 1970: more than a cluster writes, also between two restores.
    const data = { etcdutl, snapshot: file, member, bumpRevision: startedAt.getTime(), signal };
    const built = await buildData(work, data);
    await move(join(built, 'member'), join(folder, 'member'));
    return folder;
  } finally {
    await rm(work, { recursive: true, force: true, maxRetries: 5 });
    if (isNew && (await listDirectory(folder)).length === 0) await rm(folder, { recursive: true });
    else await syncFolder(folder);
  }
}

/** @throws Failure `configuration` if there is anything in the folder that a restore did not leave behind */
export async function checkEmpty(given: string): Promise<void> {
  const folder = resolve(given);
  const names = (await listDirectory(folder)).filter((name) => name !== WORK);
  if (names.length === 0) return;
  throw new Failure(
    'configuration',
    `${folder} is not empty (${names.slice(0, 3).join(', ')}), and nothing is ever overwritten: give another folder`,
  );
}

/** The command that starts an etcd on the folder, for this machine alone. */
export const startCommand = (folder: string): string =>
  `etcd --data-dir='${folder.replaceAll("'", `'\\''`)}' \\\n` +
  '  --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379';
