import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { endProcess, guardProcess } from '../../support/process-guard.ts';
import { type Job, type JobResult, jobScript, startJob } from '../../support/run-job.ts';
import { plainEnv } from '../../support/run-program.ts';
import { etcdutl } from '../../support/tools.ts';

/** Starts `etcd-upkeep restore` with those arguments, and etcdutl on its PATH. */
export async function startRestore(
  folder: string,
  args: string[],
  env: Record<string, string>,
  nodeArgs: string[] = [],
): Promise<Job> {
  const bin = await binFolder(folder);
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
export async function killAfter(renames: number, folder: string, args: string[]): Promise<JobResult> {
  const env = { DIE_AFTER: String(renames) };
  const job = await startRestore(folder, args, env, ['--import=./test/etcd/restore/die-after.ts']);
  return job.finished;
}

/** Starts `etcd-upkeep restore` in a terminal, as an operator does. */
export async function startInTerminal(folder: string, args: string[], env: Record<string, string> = {}) {
  const command = [process.execPath, jobScript(), 'restore', ...args].map((word) => `'${word}'`).join(' ');
  const child = spawn('script', ['--quiet', '--return', '--command', `exec ${command}`, '/dev/null'], {
    env: plainEnv({ ...env, PATH: `${await binFolder(folder)}:${process.env.PATH}` }),
  });
  guardProcess(child);
  let output = '';
  let read = 0;
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text.replaceAll('\r', '');
  });
  const closed = once(child, 'close');
  /** Waits for output that follows the last match. */
  async function expect(pattern: RegExp): Promise<void> {
    const deadline = Date.now() + TERMINAL_MS;
    while (!pattern.test(output.slice(read))) {
      assert.ok(child.stdout.readable && Date.now() < deadline, `${pattern} is not in:\n${output}`);
      await sleep(20);
    }
    const { index = 0, 0: match = '' } = pattern.exec(output.slice(read)) ?? {};
    read += index + match.length;
  }
  return {
    expect,
    async answer(prompt: RegExp, text: string): Promise<void> {
      await expect(prompt);
      child.stdin.write(`${text}\n`);
    },
    /** @returns all output */
    async expectExit(code: number): Promise<string> {
      await Promise.race([closed, sleep(TERMINAL_MS, undefined, { ref: false })]);
      assert.equal(child.exitCode, code, output);
      return output;
    },
    [Symbol.asyncDispose]: () => endProcess(child, 'SIGKILL'),
  };
}

const TERMINAL_MS = 120_000;

/** A folder for the PATH. */
export async function binFolder(folder: string): Promise<string> {
  const bin = join(folder, 'bin');
  await mkdir(bin, { recursive: true });
  const link = join(bin, 'etcdutl');
  await symlink(await etcdutl(), link).catch(() => undefined); // another restore made it
  return bin;
}
