import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { lstat, mkdir, readlink } from 'node:fs/promises';
import { createServer } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { Failure } from '../errors.ts';
import { ignoring } from '../storage/file/system.ts';
import { findControlPlane } from './host/find-control-plane.ts';
import { type Journal, readJournal, WORK, writeJournal } from './journal.ts';
import type { ControlPlane } from './host/member.ts';
import type { Node } from './host/paths.ts';

/** The etcd of a node with its journal, and what tells the operator of it. */
export interface Target extends ControlPlane {
  node: Node;
  /** etcd's data folder, as this process sees it */
  data: string;
  /** for what is not finished, in there */
  work: string;
  signal: AbortSignal;
  /** prints one line for a person */
  note: (text: string) => void;
  journal: () => Journal | undefined;
  /** Writes what is next, durably, before it is begun. */
  record: (journal: Journal) => Promise<Journal>;
}

export async function openTarget(node: Node, screen: Pick<Target, 'signal' | 'note'>): Promise<Target> {
  const controlPlane = await findControlPlane(node);
  const data = await resolved(node, controlPlane.member.dataDir);
  await mkdir(data, { recursive: true, mode: 0o700 });
  await checkOneDisk(node, data);
  let journal = await readJournal(data);
  return {
    ...controlPlane,
    ...screen,
    node,
    data,
    work: join(data, WORK),
    journal: () => journal,
    async record(next) {
      await writeJournal(data, next);
      journal = next;
      return next;
    },
  };
}

const MAX_LINKS = 16;

/** Follows links on the node: from within a container they would lead into that. */
async function resolved(node: Node, path: string): Promise<string> {
  let found = path;
  for (let links = 0; links < MAX_LINKS; links += 1) {
    const target = await ignoring(['ENOENT', 'EINVAL'], () => readlink(node.toLocalPath(found)));
    if (target === undefined) break;
    found = resolve(dirname(found), target);
  }
  return node.toLocalPath(found);
}

/** Data can only be swapped by renaming if `member` lies on the disk of the folder around it. */
async function checkOneDisk(node: Node, data: string): Promise<void> {
  const member = join(data, 'member');
  const found = await ignoring(['ENOENT'], () => lstat(member));
  if (found === undefined) return;
  if (found.isDirectory() && found.dev === (await lstat(data)).dev) return;
  throw new Failure(
    'configuration',
    `${node.toHostPath(member)} is a link or a disk of its own, so it cannot be swapped by renaming. Restore into a folder on ` +
      'that disk with --into DIR, and move its files by hand',
  );
}

/**
 * Keeps a second restore away from the same data until this process ends, however it ends.
 * @throws Failure `locked`
 */
export async function lockTarget({ node, data }: Pick<Target, 'node' | 'data'>): Promise<void> {
  const { dev, ino } = await lstat(data, { bigint: true });
  const name = createHash('sha256').update(`${dev} ${ino}`).digest('hex').slice(0, 32);
  const server = createServer();
  server.unref();
  // An abstract socket: the kernel removes it with the process.
  server.listen(`\0etcd-upkeep-restore-${name}`);
  try {
    await once(server, 'listening');
  } catch {
    throw new Failure(
      'locked',
      `another restore works on ${node.toHostPath(data)}: wait until it ends, or stop it`,
    );
  }
}
