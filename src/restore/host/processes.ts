import { readFile, stat } from 'node:fs/promises';
import { ignoring } from '../../storage/file/system.ts';
import type { Node } from './paths.ts';

/** The process that holds etcd's database, by bbolt's lock on the file. Undefined if no process does. */
export async function findLockHolder(node: Node, database: string): Promise<string | undefined> {
  const found = await ignoring(['ENOENT'], () => stat(database, { bigint: true }));
  if (found === undefined) return undefined;
  // Of the node's own /proc, which has the locks of all its processes. `1: FLOCK  ADVISORY  WRITE 4711 08:01:131 0 EOF`
  // The device is not compared: btrfs has another number there than in `stat`.
  const locks = await readFile(node.toLocalPath('/proc/locks'), 'utf8');
  const lock = locks.split('\n').find((line) => line.includes('FLOCK') && line.includes(`:${found.ino} `));
  return lock?.split(/\s+/)[4];
}

const LISTENS = '0A';

/** The ports on which any process of the node listens. */
export async function openPorts(node: Node): Promise<Set<number>> {
  const ports = new Set<number>();
  for (const table of ['tcp', 'tcp6']) {
    const text = await ignoring(['ENOENT'], () => readFile(node.toLocalPath(`/proc/1/net/${table}`), 'utf8'));
    for (const line of (text ?? '').split('\n').slice(1)) {
      const [, local = '', , state] = line.trim().split(/\s+/);
      if (state === LISTENS) ports.add(Number.parseInt(local.split(':')[1] ?? '', 16));
    }
  }
  return ports;
}
