import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { endProcess, guardProcess } from './process-guard.ts';
import { type ProcessUsage, readProcessUsage } from './process-usage.ts';
import { REPOSITORY } from '../util/repository.ts';
import { plainEnv } from './run-program.ts';
import { canRunWarm, runWarm } from './warm-job.ts';
import { scratchFolder } from '../util/scratch-folder.ts';

export type LogLine = Record<string, unknown>;

export interface JobOptions {
  /** The command and its arguments; `run` by default, as in the image. */
  args?: string[];
  /** A job that runs longer is killed and its promise rejected with its log. Default 120 s. */
  timeoutMs?: number;
  /** Flags for node itself. */
  nodeArgs?: string[];
  /** A script of the repository to run instead of the job. */
  script?: string;
  /** Starts a new process, for a test of its start, its exit, or its CPU time and memory. */
  isCold?: boolean;
}

export interface JobResult {
  code: number | null;
  signal: NodeJS.Signals | null;
  /** The lines of stdout that are JSON objects. */
  lines: LogLine[];
  stdout: string;
  stderr: string;
  /** The last line whose `msg` is `report`. */
  report: LogLine | undefined;
  terminationMessage: string | undefined;
  /** The peak resident memory, sampled every 20 ms. Only on Linux, and for a new process. */
  peakRssBytes?: number | undefined;
  cpuSeconds?: number | undefined;
  /** The wall time from start to exit. */
  seconds: number;
}

export interface Job extends AsyncDisposable {
  readonly pid: number | undefined;
  readonly lines: LogLine[];
  /** The first line, past or to come, that the predicate accepts; rejects with the log when none came in time. */
  waitForLine(predicate: (line: LogLine) => boolean, timeoutMs?: number): Promise<LogLine>;
  kill(signal?: NodeJS.Signals): void;
  readonly finished: Promise<JobResult>;
}

/** Makes a Node process reuse compiled code. */
export const COMPILE_CACHE = { NODE_COMPILE_CACHE: join(REPOSITORY, '.cache/compile') };

const MAX_RUN_MS = 120_000;
const LINE_TIMEOUT_MS = 30_000;
const POLL_MS = 20;

/** The script that runs as the job: the sources, or JOB_SCRIPT, such as the bundle (`dist/lib/main.js`). */
export const getJobScript = (): string => process.env.JOB_SCRIPT ?? 'src/main.ts';

/**
 * Runs the job to its end, whatever its exit code. Its environment is `env`, with PATH, HOME and a compile cache. It may
 * reuse the process of an earlier job.
 */
export async function runJob(env: Record<string, string>, options: JobOptions = {}): Promise<JobResult> {
  const { args = [], timeoutMs = MAX_RUN_MS, nodeArgs, script, isCold } = options;
  if (isCold || nodeArgs || script || !canRunWarm(env)) return (await startJob(env, options)).finished;
  await using scratch = await scratchFolder('job');
  const terminationLog = env.TERMINATION_LOG ?? join(scratch.path, 'termination-log');
  const all = plainEnv({ TERMINATION_LOG: terminationLog, ...COMPILE_CACHE, ...env });
  const [began, timeout] = [performance.now(), AbortSignal.timeout(timeoutMs)];
  const ended = await runWarm({ script: resolve(REPOSITORY, getJobScript()), args, env: all }, timeout);
  if (timeout.aborted) throw tooLongError(timeoutMs, `${ended.stdout}\n${ended.stderr}`);
  const seconds = (performance.now() - began) / 1000;
  const lines = ended.stdout.split('\n').flatMap(parseLine);
  return { ...ended, ...(await readResults(lines, terminationLog)), seconds };
}

const tooLongError = (ms: number, log: string) =>
  new Error(`the job ran for more than ${ms} ms and was killed\n${log}`);

const readResults = async (lines: LogLine[], terminationLog: string) => ({
  lines,
  report: lines.findLast(({ msg }) => msg === 'report'),
  terminationMessage: await readFile(terminationLog, 'utf8').catch(() => undefined), // it may write none
});

export async function startJob(env: Record<string, string>, options: JobOptions = {}): Promise<Job> {
  const { args = [], timeoutMs = MAX_RUN_MS, nodeArgs = [], script = getJobScript() } = options;
  const scratch = await scratchFolder('job');
  const terminationLog = env.TERMINATION_LOG ?? join(scratch.path, 'termination-log');
  // The image uses a compile cache too.
  const compileCache = script === getJobScript() && COMPILE_CACHE;
  const began = performance.now();
  const child = spawn(process.execPath, [...nodeArgs, script, ...args], {
    cwd: REPOSITORY,
    env: plainEnv({ TERMINATION_LOG: terminationLog, ...compileCache, ...env }),
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  guardProcess(child);
  let stdout = '';
  let stderr = '';
  let unfinishedLine = '';
  let usage: ProcessUsage | undefined;
  const lines: LogLine[] = [];
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
    const parts = (unfinishedLine + text).split('\n');
    unfinishedLine = parts.pop() ?? '';
    lines.push(...parts.flatMap(parseLine));
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  const log = () => `--- stdout\n${stdout}\n--- stderr\n${stderr}`;

  async function finish(): Promise<JobResult> {
    let tooLong = false;
    const bound = setTimeout(() => {
      tooLong = true;
      child.kill('SIGKILL');
    }, timeoutMs);
    const sampler = setInterval(() => {
      usage = readProcessUsage(child.pid) ?? usage;
    }, POLL_MS);
    await once(child, 'close');
    const seconds = (performance.now() - began) / 1000;
    clearTimeout(bound);
    clearInterval(sampler);
    lines.push(...parseLine(unfinishedLine));
    const results = await readResults(lines, terminationLog);
    await scratch[Symbol.asyncDispose]();
    if (tooLong) throw tooLongError(timeoutMs, log());
    return { code: child.exitCode, signal: child.signalCode, stdout, stderr, seconds, ...results, ...usage };
  }

  const finished = finish();
  finished.catch(() => {}); // awaiting `finished` is optional, and still yields the error

  async function waitForLine(predicate: (line: LogLine) => boolean, limitMs = LINE_TIMEOUT_MS) {
    const deadline = Date.now() + limitMs;
    for (;;) {
      const over = child.exitCode !== null || child.signalCode !== null;
      if (over) await finished;
      const line = lines.find(predicate);
      if (line !== undefined) return line;
      if (over) throw new Error(`the job ended without the line that was waited for\n${log()}`);
      if (Date.now() > deadline) throw new Error(`no such line within ${limitMs} ms\n${log()}`);
      await sleep(POLL_MS);
    }
  }

  return {
    pid: child.pid,
    lines,
    waitForLine,
    kill: (signal = 'SIGTERM') => void child.kill(signal),
    finished,
    [Symbol.asyncDispose]: async () => {
      await endProcess(child, 'SIGKILL');
      await finished.catch(() => {}); // it was killed
    },
  };
}

function parseLine(line: string): LogLine[] {
  if (!line.startsWith('{')) return [];
  try {
    return [JSON.parse(line)];
  } catch {
    return []; // not one of the job's own lines; it stays in stdout
  }
}
