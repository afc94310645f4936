import { type ChildProcess, fork } from 'node:child_process';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { REPOSITORY } from '../util/repository.ts';
import type { JobRequest } from './job-host.ts';
import { guardProcess } from './process-guard.ts';

// Most of a short job's CPU time goes into loading and compiling code. So the jobs of a test file share processes.

const idle: ChildProcess[] = [];

// Their CPU time counts for the test file only if it waits for them.
process.on('beforeExit', () => {
  for (const host of idle.splice(0)) {
    host.ref();
    host.kill('SIGKILL');
  }
});

/** Whether a job with these variables can run in a process that has started without them. */
export const canRunWarm = (env: Record<string, string>): boolean =>
  !Object.keys(env).some((name) =>
    /^(NODE_(?!NAME$)|LD_|FAKETIME|SSL_|GRPC_|UV_|TZ$|ETCD_UPKEEP_)/.test(name),
  );

/** Runs a job in the process of an earlier one, if that has left nothing behind. */
export async function runWarm(request: JobRequest, signal: AbortSignal) {
  const host = idle.pop() ?? startHost(request);
  const kill = (): void => void host.kill('SIGKILL');
  signal.addEventListener('abort', kill);
  setReferenced(host, true);
  const closed = Promise.withResolvers<void>();
  host.once('close', closed.resolve).send(request);
  const [stdout, stderr] = await Promise.all([readOutput(host.stdout), readOutput(host.stderr)]);
  signal.removeEventListener('abort', kill);
  if (stdout.code === undefined) await closed.promise;
  else {
    setReferenced(host.off('close', closed.resolve), false);
    idle.push(host);
  }
  return {
    code: stdout.code ?? host.exitCode,
    signal: host.signalCode,
    stdout: stdout.text,
    stderr: stderr.text,
  };
}

function startHost({ env }: JobRequest): ChildProcess {
  const host = fork(join(import.meta.dirname, 'job-host.ts'), {
    cwd: REPOSITORY,
    env,
    execArgv: [],
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  guardProcess(host);
  return host;
}

function setReferenced(host: ChildProcess, isReferenced: boolean): void {
  const pipes = [host.stdout, host.stderr].filter((pipe) => pipe instanceof Socket);
  for (const handle of [host, host.channel, ...pipes]) handle?.[isReferenced ? 'ref' : 'unref']();
}

/** Reads until the host reports the job's exit code between two zero bytes, or exits. */
function readOutput(stream: Readable | null): Promise<{ text: string; code?: number }> {
  let all = '';
  return new Promise((resolve) => {
    const finish = (): void => {
      stream?.off('data', onData).off('end', finish);
      const [text = '', code] = all.split('\0');
      resolve({ text, ...(code !== undefined && { code: Number(code) }) });
    };
    const onData = (text: string): void => {
      all += text;
      if (all.endsWith('\0') && all.split('\0').length === 3) finish();
    };
    stream?.setEncoding('utf8').on('data', onData).on('end', finish);
  });
}
