import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { endProcess, guardProcess } from './process-guard.ts';
import { plainEnv } from './run-program.ts';

const START_TIMEOUT_MS = 180_000;
/** Small servers are ready within this time, so it is polled more often. */
const QUICK_START_MS = 500;
const MIN_POLL_MS = 20;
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
  cwd?: string,
): Component {
  const path = join(folder, `${name}.log`);
  const output = openSync(path, 'a');
  const child = spawn(file, args, { stdio: ['ignore', output, output], env: plainEnv(env), cwd });
  closeSync(output);
  guardProcess(child);

  async function log(lines = LOG_TAIL_LINES): Promise<string> {
    return (await readFile(path, 'utf8')).trimEnd().split('\n').slice(-lines).join('\n');
  }

  async function waitUntil(what: string, check: () => Promise<boolean>): Promise<void> {
    const began = Date.now();
    const deadline = began + START_TIMEOUT_MS;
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
        last = 'the check was false';
      } catch (error) {
        last = String(error); // not ready yet; reported at the deadline
      }
      // A check can start kubectl. On a busy machine that must not starve the program that it waits for.
      const pollMs = Date.now() - began < QUICK_START_MS ? MIN_POLL_MS : POLL_MS;
      await sleep(Math.min(MAX_POLL_MS, pollMs + 2 * (Date.now() - checkedAt)));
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
