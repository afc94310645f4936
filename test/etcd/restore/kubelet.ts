import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, createReadStream, openSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse } from 'yaml';
import { endProcess, guardProcess } from '../../support/process/process-guard.ts';
import { plainEnv } from '../../support/process/run-program.ts';
import { waitUntil } from '../../support/util/wait.ts';

const POLL_MS = 50;
/** Keeps an etcd that crashes at its start from using a whole CPU. */
const BACKOFF_MS = 1000;

type Respond = () => [status: number, body: string];
const READY: Respond = () => [200, 'ok'];

/** What runs for a manifest. */
interface Pod {
  runs(): boolean;
  kill?(signal: NodeJS.Signals): void;
  end(signal?: NodeJS.Signals): Promise<void>;
}

/**
 * Does what kubelet does with static pods: what has a manifest runs, and nothing else. etcd is a real one, and so is an
 * API server whose command is a path. The others listen at their ports, and say that they are ready.
 */
export function startKubelet(root: string, manifests: string, etcd: { program: string; data: string }) {
  const ending = new AbortController();
  const started: string[] = [];
  const left: string[] = [];
  const member = join(etcd.data, 'member');
  const pods = new Map<string, Pod>();
  let isActive = false;
  let syncing = Promise.resolve();
  let nextStart = 0;
  let respond = READY;
  const running = (): string[] => [...pods].flatMap(([name, pod]) => (pod.runs() ? [name] : [])).toSorted();

  async function start(name: string): Promise<void> {
    const manifest = parse(await readFile(join(manifests, `${name}.yaml`), 'utf8'));
    const [program = '', ...args]: string[] = manifest.spec.containers[0].command;
    const own = args.map((arg) => arg.replace(/=(\/(?:var|etc)\/)/, `=${root}$1`));
    if (program.startsWith('/') && name === 'kube-apiserver') {
      const server = startProcess([program, ...own], join(root, 'kube-apiserver.log'));
      // Without etcd, it would take a minute to shut down.
      pods.set(name, { ...server, end: () => server.end('SIGKILL') });
      return;
    }
    if (name !== 'etcd') {
      pods.set(name, await startServer(own, () => respond()));
      return;
    }
    if (performance.now() < nextStart) return;
    nextStart = performance.now() + BACKOFF_MS;
    started.push(await hashDirectory(member));
    if (isActive) pods.set(name, startProcess([etcd.program, ...own], join(root, 'etcd.log')));
  }

  async function syncPods(): Promise<void> {
    const files = await readdir(manifests);
    const wanted = files.flatMap((file) => /^(\w.*)\.yaml$/.exec(file)?.[1] ?? []);
    for (const [name, pod] of pods) {
      if (wanted.includes(name) || !pod.runs()) continue;
      await pod.end();
      if (name === 'etcd') left.push(await hashDirectory(member));
    }
    for (const name of wanted)
      if (isActive && !pods.get(name)?.runs()) await start(name).catch(() => undefined); // it was moved meanwhile
  }

  const loop = (async () => {
    while (!ending.signal.aborted) {
      if (isActive) syncing = syncPods();
      await syncing;
      await sleep(POLL_MS);
    }
  })();

  const untilRunning = (...names: string[]): Promise<void> =>
    waitUntil(`only ${names.join(', ')} run`, () => running().join() === names.toSorted().join());
  async function pause(signal?: NodeJS.Signals): Promise<void> {
    isActive = false;
    const endAll = () => Promise.all([...pods.values()].map((pod) => pod.end(signal)));
    await endAll();
    await syncing; // A pod may have been starting.
    await endAll();
  }
  return {
    /** Hashes of the data with which etcd was started, and of what it left when it ended. */
    started,
    left,
    running,
    /** Waits until exactly these run. */
    untilRunning,
    /** Ends one, as for a probe that failed, and starts it again. */
    endPod: async (name: string): Promise<void> => pods.get(name)?.end(),
    /** Sets the responses of the API server. */
    answerReadyz: (answer: Respond): void => {
      respond = answer;
    },
    /** Suspends etcd, or lets it continue. */
    signalEtcd: (signal: 'SIGSTOP' | 'SIGCONT'): void => pods.get('etcd')?.kill?.(signal),
    /** Ends all that runs, and does not look at the manifests until `resume`. */
    pause,
    resume: (): void => {
      isActive = true;
    },
    async [Symbol.asyncDispose]() {
      ending.abort();
      await loop;
      await pause();
    },
  };
}

function startProcess([program = '', ...args]: string[], logFile: string): Pod {
  const log = openSync(logFile, 'a');
  const child = spawn(program, args, { stdio: ['ignore', log, log], env: plainEnv() });
  closeSync(log);
  guardProcess(child);
  return {
    runs: () => child.exitCode === null && child.signalCode === null,
    kill: (signal) => void child.kill(signal),
    end(signal = 'SIGTERM') {
      child.kill('SIGCONT');
      return endProcess(child, signal);
    },
  };
}

async function startServer(args: string[], respond: Respond): Promise<Pod> {
  const flag = (name: string): string =>
    args.find((arg) => arg.startsWith(`--${name}=`))?.slice(name.length + 3) ?? '';
  const tls = {
    cert: await readFile(flag('tls-cert-file')),
    key: await readFile(flag('tls-private-key-file')),
  };
  const server = createServer(tls, (_, response) => {
    const [status, body] = respond();
    response.writeHead(status).end(body);
  });
  server.listen(Number(flag('secure-port')), '127.0.0.1');
  await once(server, 'listening');
  return {
    runs: () => server.listening,
    async end() {
      if (!server.listening) return;
      server.closeAllConnections();
      const closed = once(server, 'close');
      server.close();
      await closed;
    },
  };
}

/** Hashes the names, sizes and first 256 KiB of all files. The rest of a WAL is preallocated space. */
async function hashDirectory(folder: string): Promise<string> {
  const hash = createHash('sha256');
  const entries = await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => []);
  for (const path of entries.map((entry) => join(entry.parentPath, entry.name)).toSorted()) {
    hash.update(path.slice(folder.length));
    hash.update(`${(await stat(path).catch(() => undefined))?.size}`);
    for (const chunk of await createReadStream(path, { end: 2 ** 18 })
      .toArray()
      .catch(() => []))
      hash.update(chunk);
  }
  return hash.digest('hex');
}
