import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { endProcess, guardProcess } from '../process/process-guard.ts';
import { plainEnv } from '../process/run-program.ts';

const START_TIMEOUT_MS = 180_000;
const POLL_MS = 100;
const MAX_POLL_MS = 3000;
const LOG_TAIL_LINES = 25;

/** A program that runs until its scope ends. */
export interface Component extends AsyncDisposable {
  readonly pid: number | undefined;
  /** Polls until the check is true. Throws with the end of the log if the program exits first, or after 3 minutes. */
  waitUntil(what: string, check: () => Promise<boolean>): Promise<void>;
  readonly logFile: string;
  signal(which: NodeJS.Signals): void;
  /** The last lines of its output. */
  log(lines?: number): Promise<string>;
}

/** Starts `file args...`; its output goes to `<name>.log` in the directory. */
export function startComponent(
  name: string,
  [file, ...args]: Command,
  folder: string,
  env: Record<string, string> = {},
): Component {
  const path = join(folder, `${name}.log`);
  const output = openSync(path, 'a');
  const child = spawn(file, args, { stdio: ['ignore', output, output], env: plainEnv(env) });
  closeSync(output);
  guardProcess(child);

  async function log(lines = LOG_TAIL_LINES): Promise<string> {
    return (await readFile(path, 'utf8')).trimEnd().split('\n').slice(-lines).join('\n');
  }

  async function waitUntil(what: string, check: () => Promise<boolean>): Promise<void> {
    const deadline = Date.now() + START_TIMEOUT_MS;
    let last = '';
    while (Date.now() < deadline) {
      if (child.exitCode !== null || child.signalCode !== null) {
        throw new Error(
          `${name} ended (${child.exitCode ?? child.signalCode}) before ${what}\n${await log()}`,
        );
      }
      const checkedAt = Date.now();
      try {
        if (await check()) return;
        last = 'the answer was no';
      } catch (error) {
        last = String(error); // not ready yet; reported at the deadline
      }
      // A check can start kubectl. On a busy machine that must not starve the program that it waits for.
      await sleep(Math.min(MAX_POLL_MS, POLL_MS + 2 * (Date.now() - checkedAt)));
    }
    throw new Error(`${name} runs, but not ${what} within ${START_TIMEOUT_MS} ms: ${last}\n${await log()}`);
  }

  return {
    pid: child.pid,
    logFile: path,
    signal: (which) => void child.kill(which),
    waitUntil,
    log,
    [Symbol.asyncDispose]: () => endProcess(child, 'SIGKILL'),
  };
}

/** A program and its arguments. */
export type Command = [file: string, ...args: string[]];
