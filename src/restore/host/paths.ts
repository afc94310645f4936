import { readFile, realpath } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { Failure } from '../../errors.ts';
import { textAt } from '../../kubernetes/fields.ts';
import { ignoring } from '../../storage/file/system.ts';
import { exists } from './files.ts';
import { type Ended, runProgram } from './programs.ts';

/** The machine whose etcd is restored. Its files are below a folder if the command runs in a container. */
export interface Node {
  root: string;
  /** Where a path of the node is for this process. */
  toLocalPath(path: string): string;
  /** The reverse of `toLocalPath`, for messages. */
  toHostPath(path: string): string;
  /** What kubelet starts by itself, and where manifests are that it must not start. */
  manifests: string;
  stopped: string;
  /** Runs one of the node's own programs. @returns undefined if it has none of that name */
  run(command: readonly [string, ...string[]], signal: AbortSignal): Promise<Ended | undefined>;
}

/** Where the manual mounts the node's files into the container. */
const MOUNTED = '/host';
const KUBELET_CONFIG = '/var/lib/kubelet/config.yaml';
const MANIFESTS = '/etc/kubernetes/manifests';
/** Beside `MANIFESTS`, so that a move is a rename. The steps by hand in docs/restore.md use the same folder. */
const STOPPED = '/etc/kubernetes/stopped-for-restore';
/** What `env`, `sh` and chroot return if there is no such program. */
const NOT_FOUND = 127;

/** @param given the folder that has the node's files. By default `/host`, and without that this machine's own */
export async function openNode(given: string | undefined, path: string | undefined): Promise<Node> {
  if (userInfo().uid !== 0)
    throw new Failure(
      'configuration',
      "only root can restore a node's etcd. Use sudo, or run the image with --user 0",
    );
  const mounted = given ?? ((await exists(MOUNTED)) ? MOUNTED : '/');
  const root = await realpath(mounted).catch(() => {
    throw new Failure(
      'configuration',
      `${mounted} does not exist: --root is the folder that has the node's files`,
    );
  });
  const toLocalPath = (on: string): string => join(root, on);
  if (!(await exists(toLocalPath('/proc/1/net/tcp'))))
    throw new Failure(
      'configuration',
      `${toLocalPath('/proc')} does not show the node's processes: mount all of the node's file systems, with rbind`,
    );
  return {
    root,
    toLocalPath,
    toHostPath: (path_) => (root === '/' ? path_ : path_.slice(root.length) || '/'),
    manifests: toLocalPath(await manifestFolder(toLocalPath(KUBELET_CONFIG))),
    stopped: toLocalPath(STOPPED),
    async run(command, signal) {
      // The node's programs are on the node's PATH.
      const [line, where] =
        root === '/' ? [command, path] : [['/usr/sbin/chroot', root, ...command] as const, undefined];
      const ended = await runProgram(line, { path: where, signal });
      return ended?.code === NOT_FOUND ? undefined : ended;
    },
  };
}

async function manifestFolder(config: string): Promise<string> {
  const text = await ignoring(['ENOENT'], () => readFile(config, 'utf8'));
  if (text === undefined) return MANIFESTS;
  return textAt(parse(text, { logLevel: 'error' }), 'staticPodPath') || MANIFESTS;
}
