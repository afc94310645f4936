import { execFile } from 'node:child_process';
import { lstatSync, readlinkSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { parse } from 'yaml';
import { Failure } from '../../errors.ts';
import { getString } from '../../util/json.ts';
import { argumentError, misconfiguredError, stepError } from '../plan/errors.ts';
import { exists, readIfExists } from '../../util/fs.ts';

/** The machine whose etcd is restored. If the command runs in a container, the machine's files are below `root`. */
export interface Node {
  root: string;
  /** Returns the path at which this process finds a host path. Symlinks are resolved as the node resolves them. */
  toLocalPath: (path: string) => string;
  /** The reverse of `toLocalPath`, for messages. A path outside `root` stays as it is. */
  toHostPath: (path: string) => string;
  /** The local path of kubelet's static pod directory. */
  manifests: string;
  /** The local path of the directory for the manifests of stopped pods. */
  stopped: string;
  /** Runs a program of the node. @returns undefined if there is no such program */
  run(
    command: readonly [string, ...string[]],
    signal: AbortSignal,
    variables?: Record<string, string>,
  ): Promise<ProgramResult | undefined>;
}

/** Where the manual mounts the node's files into the container. */
const MOUNTED = '/host';
const KUBELET_CONFIG = '/var/lib/kubelet/config.yaml';
const MANIFESTS = '/etc/kubernetes/manifests';
/** Holds the manifests of stopped pods. It is beside `MANIFESTS`, so that a move is a rename. docs/restore.md uses it too. */
const STOPPED = '/etc/kubernetes/stopped-for-restore';
/** The exit code of `env`, `sh` and chroot if there is no such program. */
const NOT_FOUND = 127;

/** @param given the directory with the node's files. The default is `/host` if it exists, and otherwise `/` */
export async function openNode(given: string | undefined, path: string | undefined): Promise<Node> {
  if (userInfo().uid !== 0)
    throw new Failure(
      'configuration',
      'restore-needs-root',
      "only root can restore a node's etcd. Use sudo, or run the image with --user 0",
    );
  const mounted = given ?? ((await exists(MOUNTED)) ? MOUNTED : '/');
  const root = await realpath(mounted).catch(() => {
    throw argumentError(
      `${mounted} does not exist: --root must be the directory that contains the node's files`,
    );
  });
  const toLocalPath = (hostPath: string): string => resolveInRoot(root, hostPath);
  if (!(await exists(toLocalPath('/proc/1/net/tcp'))))
    throw misconfiguredError(
      `${toLocalPath('/proc')} does not show the node's processes: mount all of the node's file systems, with rbind`,
    );
  return {
    root,
    toLocalPath,
    toHostPath: (local) => (`${local}/`.startsWith(`${root}/`) ? local.slice(root.length) || '/' : local),
    manifests: toLocalPath(await readStaticPodPath(toLocalPath(KUBELET_CONFIG))),
    stopped: toLocalPath(STOPPED),
    async run(command, signal, variables) {
      // The node's programs are on the node's PATH.
      const [line, where] =
        root === '/' ? [command, path] : [['/usr/sbin/chroot', root, ...command] as const, undefined];
      const result = await runProgram(line, { path: where, signal, variables });
      return result?.code === NOT_FOUND ? undefined : result;
    },
  };
}

/** Linux's limit on the symlinks in one path. */
const MAX_LINKS = 40;

/**
 * Resolves a path as if `root` were `/`. The kernel would follow an absolute symlink into the container's own files.
 * The path need not exist.
 */
function resolveInRoot(root: string, path: string): string {
  // The links in /proc are not paths, and only the kernel can follow them.
  if (/^\/proc(?:\/|$)/.test(path)) return join(root, path);
  const pending = path.split('/');
  let resolved = '/';
  let links = 0;
  for (let name = pending.shift(); name !== undefined; name = pending.shift()) {
    const next = join(resolved, name);
    const target = readLink(join(root, next));
    if (target === undefined) resolved = next;
    else if (links === MAX_LINKS) throw misconfiguredError(`${path} has a symlink loop. Correct the links`);
    else {
      links += 1;
      resolved = target.startsWith('/') ? '/' : dirname(next);
      pending.unshift(...target.split('/'));
    }
  }
  return join(root, resolved).replace(/(?<=.)\/$/, '');
}

/** Undefined if the path is not a symlink. Any other error is reported when the file is opened. */
function readLink(path: string): string | undefined {
  try {
    return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() ? readlinkSync(path) : undefined;
  } catch {
    return undefined;
  }
}

async function readStaticPodPath(config: string): Promise<string> {
  const text = await readIfExists(config);
  if (text === undefined) return MANIFESTS;
  return getString(parse(text, { logLevel: 'error' }), 'staticPodPath') || MANIFESTS;
}

/** The result of a program. */
interface ProgramResult {
  code: number;
  /** Standard output, followed by standard error. */
  output: string;
  stdout: string;
}

interface ProgramOptions {
  path: string | undefined;
  signal: AbortSignal;
  variables?: Record<string, string> | undefined;
}

export const SYSTEM_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const MAX_OUTPUT_BYTES = 16 * 2 ** 20;

/**
 * Runs a program to its end. It gets a PATH and `variables`, and inherits nothing: `ETCDUTL_*` and the like would change what it does.
 * @returns undefined if there is no such program
 * @throws the signal's reason, after it has sent the program a SIGTERM
 */
export function runProgram(
  [file, ...args]: readonly [string, ...string[]],
  { path, signal, variables }: ProgramOptions,
): Promise<ProgramResult | undefined> {
  const env = { PATH: path ?? SYSTEM_PATH, ...variables };
  return new Promise((resolve, reject) => {
    execFile(file, args, { env, signal, maxBuffer: MAX_OUTPUT_BYTES }, (error, stdout, stderr) => {
      const output = `${stdout}${stderr}`;
      if (signal.aborted) reject(signal.reason);
      else if (error === null) resolve({ code: 0, output, stdout });
      else if (error.code === 'ENOENT') resolve(undefined);
      else if (typeof error.code === 'number') resolve({ code: error.code, output, stdout });
      else reject(stepError(`${file} did not finish: ${error.message}`, { cause: error }));
    });
  });
}
