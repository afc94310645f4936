import { existsSync } from 'node:fs';
import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { COMPILE_CACHE, getJobScript, runJob, startJob } from '../../support/process/run-job.ts';
import { etcdutl } from '../../support/tools/tools.ts';
import { watchNode } from './watch-node.ts';

type Env = Record<string, string>;

/** Returns a PATH that has etcdutl. */
export async function createPath(directory: string): Promise<string> {
  const bin = join(directory, 'bin');
  await mkdir(bin, { recursive: true });
  await symlink(await etcdutl(), join(bin, 'etcdutl')).catch(() => undefined); // it already exists
  return `${bin}:${process.env.PATH}`;
}

export const startRestore = async (directory: string, args: string[], env: Env) =>
  startJob({ ...env, PATH: await createPath(directory) }, { args: ['restore', ...args] });

/** Runs `restore`. With --root, it also checks that the node has changed only as the plan says. */
export async function runRestore(directory: string, args: string[], env: Env) {
  const PATH = await createPath(directory);
  const root = args.find((_, index) => args[index - 1] === '--root');
  const isOnNode = !args.includes('--into');
  await using watch = isOnNode && root && existsSync(root) ? await watchNode(root, args) : undefined;
  // The restore of a node needs its own process, because it holds its lock until that exits.
  const result = await runJob({ ...env, PATH }, { args: ['restore', ...args], isCold: isOnNode });
  await watch?.check(result.stdout);
  return result;
}

/** Starts a restore that kills itself after so many steps. Changes of members count only if it runs from the sources. */
export async function startDyingRestore(
  steps: number,
  root: string,
  args: string[],
  script = getJobScript(),
) {
  const env = { ...COMPILE_CACHE, DIE_AFTER: String(steps), PATH: await createPath(root) };
  const nodeArgs = ['--import=./test/etcd/restore/die-after.ts'];
  return startJob(env, { script, nodeArgs, args: ['restore', ...args, '--root', root] });
}

/** @returns false if the restore finished before that step */
export async function killAfterRenames(steps: number, root: string, args: string[]): Promise<boolean> {
  const job = await startDyingRestore(steps, root, args, args.includes('--join') ? 'src/main.ts' : undefined);
  const result = await job.finished;
  if (result.signal !== 'SIGKILL') assertCommandEnded(result, 0);
  return result.signal === 'SIGKILL';
}
