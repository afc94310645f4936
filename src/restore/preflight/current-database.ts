import { readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isTls } from '../../config/etcd.ts';
import { readFreeBytes } from '../../util/fs.ts';
import { GrpcSession } from '../../etcd/grpc/session.ts';
import { readSnapshotChunks } from '../../etcd/snapshot/chunks.ts';
import { estimateNewDataBytes } from '../plan/backup.ts';
import { exists } from '../host/files.ts';
import { findLockHolder } from '../host/processes.ts';
import type { Target } from '../target.ts';
import { writeNewFile } from '../data/snapshot.ts';

const DIAL_TIMEOUT_MS = 5000;
const CALL_TIMEOUT_MS = 10_000;

/**
 * Finds the current database, to compare it with the backup. The file of a running etcd changes while it is read, so this
 * requests a snapshot, which etcd sends even without a leader.
 * @returns the path of a file; undefined if there is no data, as on a new machine
 */
export async function locateCurrentDatabase(target: Target): Promise<string | undefined> {
  const path = join(target.data, 'member/snap/db');
  if (!(await exists(path))) return undefined;
  if ((await findLockHolder(target.node, path)) === undefined) return path;
  const copy = join(target.work, 'present.db');
  await rm(copy, { force: true });
  // A copy that fills the disk would stop the running etcd. The file itself is usually readable.
  const free = await readFreeBytes(target.work);
  if (free !== undefined && free < estimateNewDataBytes((await stat(path)).size)) return path;
  try {
    await saveSnapshot(target, copy);
    return copy;
  } catch {
    await rm(copy, { force: true });
    target.signal.throwIfAborted();
    // A member that cannot send a snapshot does not write either.
    return path;
  }
}

async function saveSnapshot({ node, member, signal }: Target, copy: string): Promise<void> {
  const { tls: files, clientUrls } = member;
  const [endpoint = ''] = clientUrls;
  const tls =
    isTls(endpoint) && files !== undefined
      ? {
          ca: await readFile(node.toLocalPath(files.ca)),
          cert: await readFile(node.toLocalPath(files.cert)),
          key: await readFile(node.toLocalPath(files.key)),
        }
      : undefined;
  const settings = {
    endpoints: [endpoint],
    tls,
    dialTimeoutMs: DIAL_TIMEOUT_MS,
    commandTimeoutMs: CALL_TIMEOUT_MS,
    discoverMembers: false,
  };
  using session = await GrpcSession.connect({ endpoint, settings, signal });
  await writeNewFile(copy, async (append) => {
    for await (const { chunk } of readSnapshotChunks(session)) await append(chunk);
  });
}
