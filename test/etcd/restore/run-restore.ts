import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { type Job, type JobResult, getJobScript, startJob } from '../../support/process/run-job.ts';
import { plainEnv } from '../../support/process/run-program.ts';
import { openTerminal } from '../../support/process/terminal.ts';
import { etcdutl } from '../../support/tools/tools.ts';

/** Starts `etcd-upkeep restore` with those arguments, and etcdutl on its PATH. */
export async function startRestore(
  folder: string,
  args: string[],
  env: Record<string, string>,
  nodeArgs: string[] = [],
): Promise<Job> {
  const bin = await createBinDirectory(folder);
  return startJob({ ...env, PATH: `${bin}:${process.env.PATH}` }, { nodeArgs, args: ['restore', ...args] });
}

export async function runRestore(
  folder: string,
  args: string[],
  env: Record<string, string>,
): Promise<JobResult> {
  const job = await startRestore(folder, args, env);
  return job.finished;
}

/** Runs it until it has renamed so many files, and kills it then. */
export async function killAfterRenames(renames: number, folder: string, args: string[]): Promise<JobResult> {
  const env = { DIE_AFTER: String(renames) };
  const job = await startRestore(folder, args, env, ['--import=./test/etcd/restore/die-after.ts']);
  return job.finished;
}

/** Starts `etcd-upkeep restore` in a terminal, as an operator does. */
export async function startInTerminal(folder: string, args: string[]) {
  const env = plainEnv({ PATH: `${await createBinDirectory(folder)}:${process.env.PATH}` });
  return openTerminal([process.execPath, getJobScript(), 'restore', ...args], env);
}

/** A folder for the PATH. */
export async function createBinDirectory(folder: string): Promise<string> {
  const bin = join(folder, 'bin');
  await mkdir(bin, { recursive: true });
  const link = join(bin, 'etcdutl');
  await symlink(await etcdutl(), link).catch(() => undefined); // another restore made it
  return bin;
}
