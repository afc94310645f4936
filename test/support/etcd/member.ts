import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Access } from './etcdctl.ts';
import { request } from '../util/http-request.ts';
import { type MemberStatus, readStatus } from './member-status.ts';
import { endProcess, guardProcess } from '../process/process-guard.ts';
import { plainEnv } from '../process/run-program.ts';
import { type EtcdVersion, etcdBinary, failingEtcd } from '../tools/tools.ts';

const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 15_000;
const PROBE_TIMEOUT_MS = 2000;
/** A running member responds faster than this, even on a busy machine. */
const PAUSED_TIMEOUT_MS = 500;
const POLL_MS = 20;
const LOG_TAIL_LINES = 25;

export interface MemberSpec {
  index: number;
  name: string;
  version: EtcdVersion;
  clientUrl: string;
  /** The URL of its health endpoint, metrics and JSON gateway. */
  httpUrl: string;
  /** The advertised client URL; that of a proxy if there is one. */
  advertisedUrl: string;
  listenPeerUrl: string;
  /** The advertised peer URL; that of a proxy if there is one. */
  peerUrl: string;
  dataDir: string;
  logFile: string;
  access: Access;
  /** The URL that controls its fail points; etcd 3.6 only. */
  failUrl: string | undefined;
  /** The flags for the next start. */
  flags(version: EtcdVersion): string[];
  etcdctl(clientUrl: string, args: string[]): Promise<string>;
}

export interface StartOptions {
  /** The version to run from now on. The data is kept. */
  version?: EtcdVersion;
  /** If false, returns as soon as the process runs. For a member that cannot become healthy. */
  wait?: boolean;
  /** More flags for this start. Of a repeated flag, etcd takes the last. */
  extraArgs?: string[];
}

export interface Member extends Omit<MemberSpec, 'flags' | 'etcdctl' | 'access'> {
  /** The member ID in hexadecimal, as etcdctl prints it. */
  id: string;
  readonly pid: number | undefined;
  readonly running: boolean;
  start(options?: StartOptions): Promise<void>;
  /** Sends SIGTERM and waits for the exit. */
  stop(): Promise<void>;
  /** Sends SIGKILL and waits for the exit. */
  kill(): Promise<void>;
  /** Sends SIGSTOP and waits until the member stops responding. Connections stay open. */
  pause(): Promise<void>;
  resume(): void;
  /** Waits until the member serves a linearizable read, so it has a leader. Alarms are ignored. Default: 60 s. */
  waitHealthy(timeoutMs?: number): Promise<void>;
  status(timeoutMs?: number): Promise<MemberStatus>;
  /** etcdctl with this member as its only endpoint, whatever it advertises. */
  etcdctl(...args: string[]): Promise<string>;
  /** The last lines of its log. */
  log(lines?: number): Promise<string>;
}

/** Describes a member without starting it. */
export function createMember(spec: MemberSpec): Member {
  let version = spec.version;
  let child: ChildProcess | undefined;
  const runs = () => child !== undefined && child.exitCode === null && child.signalCode === null;

  async function start(options: StartOptions = {}): Promise<void> {
    if (runs()) throw new Error(`${spec.name} is running already`);
    version = options.version ?? version;
    const { failUrl } = spec;
    const binary = await (failUrl === undefined ? etcdBinary(version) : failingEtcd());
    const env = plainEnv(failUrl === undefined ? {} : { GOFAIL_HTTP: new URL(failUrl).host });
    const logFile = openSync(spec.logFile, 'a');
    child = spawn(binary, [...spec.flags(version), ...(options.extraArgs ?? [])], {
      stdio: ['ignore', logFile, logFile],
      env,
    });
    closeSync(logFile);
    guardProcess(child);
    if (options.wait ?? true) await waitHealthy();
  }

  async function end(signal: NodeJS.Signals): Promise<void> {
    if (child === undefined) return;
    if (signal !== 'SIGKILL') child.kill('SIGCONT'); // a paused process would not handle the signal
    const timer = setTimeout(() => child?.kill('SIGKILL'), STOP_TIMEOUT_MS);
    await endProcess(child, signal);
    clearTimeout(timer);
  }

  /** On a busy machine its threads go on for a moment: long enough to win an election. */
  async function pause(): Promise<void> {
    child?.kill('SIGSTOP');
    while (await isResponding()) await sleep(POLL_MS);
  }

  const isResponding = (): Promise<boolean> =>
    readStatus(spec.httpUrl, spec.access, PAUSED_TIMEOUT_MS).then(
      () => true,
      () => false,
    );

  async function waitHealthy(timeoutMs = START_TIMEOUT_MS): Promise<void> {
    const deadline = Date.now() + timeoutMs;
    const url = `${spec.httpUrl}/health?exclude=NOSPACE&exclude=CORRUPT`;
    let last = 'no response';
    while (Date.now() < deadline) {
      if (!runs()) throw new Error(`${spec.name} (etcd ${version}) is not running\n${await log()}`);
      const response = await request(url, { tls: spec.access.tls, timeoutMs: PROBE_TIMEOUT_MS }).catch(
        (error: unknown) => {
          last = String(error);
          return undefined;
        },
      );
      if (response?.text.includes('"health":"true"')) return;
      if (response !== undefined) last = response.text.trim();
      await sleep(POLL_MS);
    }
    throw new Error(`${spec.name} was not healthy within ${timeoutMs} ms: ${last}\n${await log()}`);
  }

  async function log(lines = LOG_TAIL_LINES): Promise<string> {
    const text = await readFile(spec.logFile, 'utf8').catch(() => '(no log)'); // it never started
    return text.trimEnd().split('\n').slice(-lines).join('\n');
  }

  return {
    ...spec,
    id: '',
    get version() {
      return version;
    },
    get pid() {
      return runs() ? child?.pid : undefined;
    },
    get running() {
      return runs();
    },
    start,
    stop: () => end('SIGTERM'),
    kill: () => end('SIGKILL'),
    pause,
    resume: () => void child?.kill('SIGCONT'),
    waitHealthy,
    status: (timeoutMs) => readStatus(spec.httpUrl, spec.access, timeoutMs),
    etcdctl: (...args) => spec.etcdctl(spec.clientUrl, args),
    log,
  };
}
