import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { lstat, readFile, readlink } from 'node:fs/promises';
import { basename, join, matchesGlob } from 'node:path';
import { ignoreErrors, listDirectory } from '../../../src/util/fs.ts';

// The check that the restore tests share: a restore stops, moves and writes only what its plan lists.

/** A node as the tests see it from outside. */
export interface WatchedNode {
  /** The local path of the node's `/`. */
  root: string;
  /** The host paths whose files are recorded. */
  directories: string[];
  /** Patterns of the host paths that the node's other programs write. */
  ignored: string[];
  listMounts(): Promise<string[]>;
  /** Identifies the processes that have nothing to do with etcd. */
  listBystanders(): Promise<string[]>;
}

const MAX_HASHED_BYTES = 2 ** 20;
const MEMBER = 'data of a member';

/**
 * Records a node's files, mounts and bystanders.
 * @returns a function that fails on each difference since then that the printed plan does not announce
 */
export async function recordNode(node: WatchedNode): Promise<(plan: string) => Promise<void>> {
  const before = await readNode(node);
  return async (plan) => {
    const after = await readNode(node);
    const announced = listAnnounced(plan);
    const isNewBackup = (path: string): boolean =>
      /^WRITES +one backup/m.test(plan) && /^\d{8}T\d{6}Z-/.test(basename(path)) && !before.files.has(path);
    const files = [...new Set([...before.files.keys(), ...after.files.keys()])].filter(
      (path) =>
        before.files.get(path) !== after.files.get(path) && !isBelow(path, announced) && !isNewBackup(path),
    );

    // Old data may get another name, but never disappears. In an unfinished restore, `member` can be a failed attempt.
    const kept = new Set(after.files.values());
    const isUnfinished = [...before.files.keys()].some((path) => path.endsWith('/restore/reset.db'));
    const lost = [...before.files].filter(
      ([path, state]) =>
        state.startsWith(MEMBER) && !kept.has(state) && !(isUnfinished && path.endsWith('/member')),
    );

    const differences = [
      ...lost.map(([path]) => `lost the data in ${path}`),
      ...files.map((path) => `${after.files.has(path) ? 'wrote' : 'removed'} ${path}`),
      ...subtract(before.mounts, after.mounts).map((mount) => `unmounted ${mount}`),
      ...subtract(after.mounts, before.mounts).map((mount) => `mounted ${mount}`),
      ...subtract(before.bystanders, after.bystanders).map((name) => `stopped ${name}`),
    ];
    assert.deepEqual(differences, [], `the plan does not announce:\n${differences.join('\n')}\n\n${plan}`);
  };
}

export const hasPlan = (output: string): boolean => /^OLD DATA /m.test(output);

const subtract = (all: string[], some: string[]): string[] => all.filter((one) => !some.includes(one));

const isBelow = (path: string, patterns: string[]): boolean =>
  patterns.some((pattern) => matchesGlob(path.split('/', pattern.split('/').length).join('/'), pattern));

/** The patterns of the paths in the rows STOPS and WRITES, and of the files that a new machine gets from the backup. */
function listAnnounced(plan: string): string[] {
  const [, stopped] = /^WRITES +the stopped manifests, to (.+)$/m.exec(plan) ?? [];
  const rows = [...plan.matchAll(/^(STOPS|WRITES) +(.+) in (\/.*)$/gm)].flatMap(
    ([, kind, names = '', directory = '']) => {
      const places = kind === 'STOPS' && stopped !== undefined ? [directory, stopped] : [directory];
      return places.flatMap((place) => names.split(', ').map((name) => join(place, name)));
    },
  );
  return [...rows, ...(plan.match(/(?<=^ +0\d{3} +)\/\S*[^/\s]$/gm) ?? [])];
}

async function readNode(node: WatchedNode) {
  const files = new Map<string, string>();
  async function visit(path: string): Promise<void> {
    if (isBelow(path, node.ignored)) return;
    const local = join(node.root, path);
    await ignoreErrors(['ENOENT'], async () => {
      const stats = await lstat(local);
      const owner = `${stats.mode} ${stats.uid}:${stats.gid}`;
      if (stats.isSymbolicLink()) files.set(path, await readlink(local));
      else if (stats.isFile())
        files.set(
          path,
          `${owner} ${stats.size > MAX_HASHED_BYTES ? stats.mtimeMs : hash('sha256', await readFile(local))}`,
        );
      else if (!stats.isDirectory()) return;
      // A running etcd changes its files all the time, so the directory's identity stands for them.
      else if (/\/(?:etcd|db|default)\/member(?:-[^/]+)?$/.test(path))
        files.set(path, `${MEMBER} ${stats.ino} ${stats.birthtimeMs}`);
      else for (const name of await listDirectory(local)) await visit(join(path, name));
    });
  }
  for (const directory of node.directories) await visit(directory);
  return { files, mounts: await node.listMounts(), bystanders: await node.listBystanders() };
}

/** Lists the mount points that a process sees at or below these directories. */
export async function listMountPoints(pid: number, directories: string[]): Promise<string[]> {
  const lines = (await readFile(`/proc/${pid}/mounts`, 'utf8')).split('\n');
  return lines.map((line) => line.split(' ')[1] ?? '').filter((path) => isBelow(path, directories));
}
