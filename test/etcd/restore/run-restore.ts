import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { COMPILE_CACHE, getJobScript, runJob, startJob } from '../../support/process/run-job.ts';
import { etcdutl } from '../../support/tools/tools.ts';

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

/** The restore of a node needs its own process, because it holds its lock until that exits. */
export const runRestore = async (directory: string, args: string[], env: Env) =>
  runJob(
    { ...env, PATH: await createPath(directory) },
    { args: ['restore', ...args], isCold: !args.includes('--into') },
  );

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
