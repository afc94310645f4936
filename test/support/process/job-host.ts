// The process of `warm-job.ts`. For each request it evaluates the program's entry point again, with other arguments and
// variables. All other modules stay loaded and compiled.

import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

export interface JobRequest {
  script: string;
  args: string[];
  env: Record<string, string>;
}

const EVENTS = ['SIGTERM', 'SIGINT', 'SIGUSR1', 'exit', 'uncaughtException'];
/** Sockets close a moment after the job has ended. */
const CLOSE_MS = 50;

const exit = process.exit.bind(process);
const countResources = (): number =>
  process.getActiveResourcesInfo().filter((type) => type !== 'PipeWrap').length;
let count = 0;

async function runJob({ script, args, env }: JobRequest): Promise<void> {
  process.argv = [process.execPath, script, ...args];
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, env);
  count += 1;
  const code = await new Promise<number>((resolve, reject) => {
    Object.assign(process, { exit: resolve });
    import(`${pathToFileURL(script).href}?${count}`).catch(reject);
  });
  for (let ms = 0; ms < CLOSE_MS && countResources() > 0; ms += 2) await sleep(2);
  // A real process would have ended the job's abandoned work.
  if (code === 1 || countResources() > 0) exit(code);
  for (const event of EVENTS) process.removeAllListeners(event);
  process.stdout.removeAllListeners('error');
  for (const stream of [process.stdout, process.stderr]) stream.write(`\0${code}\0`);
}

process.on('message', (request: JobRequest) => void runJob(request));
process.on('disconnect', () => exit(0));
