import type { BigIntStats } from 'node:fs';
import { readdir, readFile, readlink, stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { endianness } from 'node:os';
import { join } from 'node:path';
import { ignoreErrors, readIfExists } from '../../util/fs.ts';
import type { Node } from './paths.ts';

// Reads locks, open files and listening sockets from the node's /proc. The formats are in proc(5).

const statFile = (path: string): Promise<BigIntStats | undefined> =>
  ignoreErrors(['ENOENT', 'ENOTDIR', 'ESRCH', 'EACCES'], () => stat(path, { bigint: true }));

const isSameFile = (a: BigIntStats | undefined, b: BigIntStats | undefined): boolean =>
  a !== undefined && a.dev === b?.dev && a.ino === b.ino;

/** Lists the held flock(2) locks. A line is `1: FLOCK  ADVISORY  WRITE 4711 08:01:131 0 EOF`. */
async function listLocks(node: Node) {
  const text = await readFile(node.toLocalPath('/proc/locks'), 'utf8');
  return [...text.matchAll(/^\d+: FLOCK +\w+ +\w+ +(\d+) (\w+):(\w+):(\d+) /gm)].map(
    ([, pid = '', major, minor, inode = '']) => ({
      pid,
      device: toDeviceNumber(BigInt(`0x${major}`), BigInt(`0x${minor}`)),
      inode: BigInt(inode),
    }),
  );
}

/** Computes makedev(3) for the 12 and 20 bits that Linux uses. */
const toDeviceNumber = (major: bigint, minor: bigint): bigint =>
  (major << 8n) | (minor & 0xffn) | ((minor >> 8n) << 20n);

/** Lists the file descriptors of a process with their targets. Undefined if they may not be read. */
async function listOpenFiles(
  node: Node,
  pid: string,
): Promise<{ path: string; target: string }[] | undefined> {
  const directory = node.toLocalPath(`/proc/${pid}/fd`);
  const gone = ['ENOENT', 'ESRCH'];
  return ignoreErrors(['EACCES', 'EPERM'], async () => {
    const paths = ((await ignoreErrors(gone, () => readdir(directory))) ?? []).map((name) =>
      join(directory, name),
    );
    return Promise.all(
      paths.map(async (path) => ({ path, target: (await ignoreErrors(gone, () => readlink(path))) ?? '' })),
    );
  });
}

/** Returns the ID of the process that holds bbolt's lock on a database. Undefined if no process does. */
export async function findLockHolder(node: Node, database: string): Promise<string | undefined> {
  const file = await ignoreErrors(['ENOENT'], () => stat(database, { bigint: true }));
  if (file === undefined) return undefined;
  for (const { pid, device, inode } of await listLocks(node)) {
    if (inode !== file.ino) continue;
    if (device === file.dev) return pid;
    // On btrfs, /proc/locks shows another device than stat. So the open files decide; if they are hidden, it is a match.
    const open = await listOpenFiles(node, pid);
    if (open === undefined) return pid;
    for (const { path, target } of open)
      if (target.startsWith('/') && isSameFile(file, await statFile(path))) return pid;
  }
  return undefined;
}

/** Finds an etcd that listens on one of the addresses, but has another database than `database` open. */
export async function findOtherDatabase(
  node: Node,
  addresses: readonly SocketAddress[],
  database: string,
): Promise<{ pid: string; path: string } | undefined> {
  const listeners = (await listListeners(node)).filter((one) =>
    addresses.some((bind) => isBoundTo(one, bind)),
  );
  if (listeners.length === 0) return undefined;
  for (const pid of new Set((await listLocks(node)).map((lock) => lock.pid))) {
    const open = (await listOpenFiles(node, pid)) ?? [];
    if (!open.some(({ target }) => listeners.some(({ inode }) => target === `socket:[${inode}]`))) continue;
    // A deleted database ends in " (deleted)". That is a reason for a restore, and no sign of wrong settings.
    const used = open.find(({ target }) => target.endsWith('/member/snap/db'));
    const file = used && (await statFile(used.path));
    if (used && file && !isSameFile(file, await statFile(database))) return { pid, path: used.target };
  }
  return undefined;
}

export interface SocketAddress {
  /** An IP address, with or without brackets, or a name. Empty for all addresses. */
  host: string;
  port: number;
}

const LISTEN_STATE = '0A';

/** Lists the listening TCP sockets of the node. */
export async function listListeners(node: Node): Promise<(SocketAddress & { inode: string })[]> {
  const listeners = [];
  for (const table of ['tcp', 'tcp6']) {
    const text = await readIfExists(node.toLocalPath(`/proc/1/net/${table}`));
    for (const line of (text ?? '').split('\n')) {
      const fields = line.trim().split(/\s+/);
      const [address = '', port = ''] = fields[1]?.split(':') ?? [];
      if (fields[3] === LISTEN_STATE)
        listeners.push({
          host: decodeAddress(address),
          port: Number.parseInt(port, 16),
          inode: fields[9] ?? '',
        });
    }
  }
  return listeners;
}

/** The kernel prints an address as 32-bit words in the byte order of the CPU. */
function decodeAddress(hex: string): string {
  const bytes = Buffer.from(hex, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  return bytes.length === 4 ? bytes.join('.') : bytes.toString('hex').replaceAll(/(.{4})(?!$)/g, '$1:');
}

/** Returns the host as it stands in a URL: an IPv6 address is compressed and in brackets. */
function normalizeHost(host: string): string {
  const bare = host.replace(/^\[|(?:%.*)?\]$/g, '');
  return isIP(bare) === 6 ? (URL.parse(`http://[${bare}]`)?.hostname ?? host) : bare;
}

/** Go listens on both families for either wildcard address, so they are equivalent. */
const WILDCARDS = ['', '0.0.0.0', '[::]'];

/** Whether a listener is the one of a program with this bind address, and not of a proxy on the same port. */
export function isBoundTo(listener: SocketAddress, bind: SocketAddress): boolean {
  const [actual, wanted] = [normalizeHost(listener.host), normalizeHost(bind.host)];
  if (listener.port !== bind.port) return false;
  if (WILDCARDS.includes(wanted)) return WILDCARDS.includes(actual);
  return wanted === 'localhost' ? ['127.0.0.1', '[::1]'].includes(actual) : actual === wanted;
}

/** Returns the URL host at which this node reaches a bind address: loopback for a wildcard. */
export function toConnectHost(bind: string): string {
  const host = normalizeHost(bind);
  if (host === '[::]') return '[::1]';
  return WILDCARDS.includes(host) ? '127.0.0.1' : host;
}
