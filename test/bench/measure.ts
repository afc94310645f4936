import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { freePort } from '../support/util/free-port.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { plainEnv } from '../support/process/run-program.ts';
import { getShaEnv } from './sha.ts';

/** Seconds that `work` takes. */
export async function measureSeconds(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1000;
}

/** The wall time and the CPU time, including system time, of processes that ran in sequence. */
export interface Timing {
  seconds: number;
  cpuSeconds: number;
}

export const sumTimings = (all: readonly Timing[]): Timing => ({
  seconds: all.reduce((sum, { seconds: one }) => sum + one, 0),
  cpuSeconds: all.reduce((sum, { cpuSeconds: one }) => sum + one, 0),
});

/** The kernel's count of a process that has ended, and of all that it started and waited for. */
const TIMED = 'TIMEFORMAT="%R %U %S"; time "$@"';

/** Runs a baseline command. Throws if it fails. */
export async function runTimedCommand(
  file: string,
  args: string[],
  env: Record<string, string> = {},
): Promise<Timing> {
  const timed = ['-c', TIMED, 'timed', file, ...args];
  const child = spawn('bash', timed, {
    env: plainEnv({ ...getShaEnv(), ...env }),
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let errors = '';
  child.stderr.on('data', (text: Buffer) => {
    errors += text.toString();
  });
  const [code] = await once(child, 'close');
  if (code !== 0) throw new Error(`${file} ${args.join(' ')} ended with ${code}: ${errors}`);
  const [real = Number.NaN, user = Number.NaN, system = Number.NaN] =
    errors.trimEnd().split('\n').at(-1)?.split(' ').map(Number) ?? [];
  return { seconds: real, cpuSeconds: user + system };
}

/**
 * Measures the milliseconds from process start to the first request. A listener replaces etcd, and records when the
 * first bytes arrive.
 */
export async function measureFirstCall(
  script: string,
  env: Record<string, string>,
  how: 'killed' | 'to the end' = 'killed',
): Promise<number> {
  const server = createServer();
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const began = performance.now();
  const child = spawn(process.execPath, [script], {
    cwd: REPOSITORY,
    env: plainEnv({
      ETCDCTL_ENDPOINTS: `http://127.0.0.1:${port}`,
      ETCDCTL_DIAL_TIMEOUT: '500ms',
      TERMINATION_LOG: '/dev/null',
      ...env,
    }),
    stdio: 'ignore',
  });
  const [socket] = await once(server, 'connection');
  socket.on('error', () => undefined); // the job is killed in the middle of its call
  await once(socket, 'data');
  const elapsed = performance.now() - began;
  if (how === 'killed') child.kill('SIGKILL');
  await once(child, 'exit');
  server.close();
  return elapsed;
}
