import { execFile } from 'node:child_process';

export interface RunOptions {
  cwd?: string;
  /** The complete environment; by default that of the parent. */
  env?: Record<string, string>;
  /** Written to stdin, so that a password never stands in an argument list. */
  input?: string;
  timeoutMs?: number;
}

/** Tools are prepared at low priority beside running tests, where a second of CPU time can take minutes. */
export const PREPARE_TIMEOUT_MS = 60 * 60_000;

/**
 * Runs a program to its end and returns its stdout. Throws with the exit code and its stderr when it fails or takes
 * longer than `timeoutMs` (default 60 s).
 */
export function runProgram(file: string, args: string[], options: RunOptions = {}): Promise<string> {
  const { input, timeoutMs = 60_000, ...rest } = options;
  return new Promise((resolve, reject) => {
    const child = execFile(
      file,
      args,
      { ...rest, timeout: timeoutMs, killSignal: 'SIGKILL', maxBuffer: 512 * 2 ** 20 },
      (error, stdout, stderr) => {
        if (error === null) return resolve(stdout);
        const how = error.killed
          ? `was killed after ${timeoutMs} ms`
          : `failed (${error.code ?? error.signal})`;
        reject(new Error(`${file} ${args.join(' ')} ${how}: ${(stderr || stdout).trim()}`, { cause: error }));
      },
    );
    // A program that never reads its stdin closes it early. Only its exit code matters.
    child.stdin?.on('error', () => {});
    child.stdin?.end(input);
  });
}

/**
 * For helm, kubectl and the Go compiler, which run for a second, thousands of times. Letting the heap grow fivefold
 * before a garbage collection saves a fifth of their CPU time.
 */
export const RELAXED_GC = { GOGC: '400' };

/** The part of this process's environment that children inherit: nothing that affects etcd, etcdctl or the job. */
export function plainEnv(extra: Record<string, string> = {}): Record<string, string> {
  const { PATH = '/usr/bin:/bin', HOME = '/' } = process.env;
  return { PATH, HOME, ...extra };
}

/** This process's proxies, for programs that download something. */
export function getProxyEnv(): Record<string, string> {
  const proxies = Object.entries(process.env).flatMap(([name, value]) =>
    /_proxy$/i.test(name) && value !== undefined ? [[name, value]] : [],
  );
  return Object.fromEntries(proxies);
}
