import { readFile } from 'node:fs/promises';
import { enableCompileCache } from 'node:module';
import { setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { format } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import packageJson from '../package.json' with { type: 'json' };
import {
  EXIT,
  formatDiagnostic,
  getErrorCode,
  Interrupted,
  isFailure,
  toDiagnostic,
  withCode,
} from './errors.ts';
import { collectGarbage, GARBAGE_FLAGS } from './util/node-workarounds/garbage.ts';

// The entry point: the only file that touches the process.

const interruption = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT'] as const) {
  // Only the first signal is handled: the second one ends the process at once, whatever it leaves behind.
  process.once(signal, () => interruption.abort(new Interrupted(signal)));
}

// By default Node opens its inspector on SIGUSR1. On the host's network anyone on the node could then run code in this
// process. The image's entry point prevents it from the first moment on, with --disable-sigusr1.
process.on('SIGUSR1', () => undefined);

// The code cache of Node's modules is valid only with V8's default flags. Any request to etcd needs these large ones.
for (const name of ['assert', 'crypto', 'fs/promises', 'http2', 'https', 'worker_threads'])
  process.getBuiltinModule(name);
// Before other code is loaded, because loading would grow the young generation.
setFlagsFromString(GARBAGE_FLAGS.join(' '));

// Without a final garbage collection, `process.exit` can hang.
process.on('exit', collectGarbage);

// Nearly everything is loaded after this line, because stripping the types of a checkout takes as long as everything else
// before the first request to etcd. The image sets NODE_COMPILE_CACHE instead, and an installed package writes nothing.
if (import.meta.filename.endsWith('.ts'))
  enableCompileCache(fileURLToPath(new URL('../.cache/compile', import.meta.url)));

// Node abandons an address of a name for the next one after 500 ms, which is less than a round trip on some links.
setDefaultAutoSelectFamilyAttemptTimeout(1500);
// glibc waits 5 s for a lost query or a dead name server, which is the entire dial timeout. This keeps its total of 10 s.
if (!/^options.*\btimeout:/m.test(await readFile('/etc/resolv.conf', 'utf8').catch(() => '')))
  process.env['RES_OPTIONS'] ??= 'timeout:2 attempts:5';

const say = (text: string) => new Promise((done) => process.stderr.write(`${text}\n`, done));

/** Starts again with more variables, because Node reads NODE_EXTRA_CA_CERTS only at its start. */
function restart(args: readonly string[], env: NodeJS.ProcessEnv): void {
  const command = [process.execPath, ...process.execArgv, import.meta.filename, ...args];
  process.execve?.(process.execPath, command, { ...process.env, ...env });
}

// Under the node script, a lost terminal ends a prompt, but not work that is in progress.
const hangup = new AbortController();
const nodeState = process.env['ETCD_UPKEEP_NODE'];
if (nodeState !== undefined) process.on('SIGHUP', () => hangup.abort());
// A restore may have to stop the etcd that it has just started.
else if (process.argv.includes('restore')) {
  process.on('SIGHUP', () => interruption.abort(new Interrupted('SIGHUP')));
  process.stderr.on('error', () => undefined); // the terminal is gone
}
if (nodeState !== undefined && process.env['ETCD_UPKEEP_NODE_LOADED'] === undefined) {
  const { loadNodeEnvironment } = await import('./node/environment.ts');
  const { inheritsSinks } = await import('./cli.ts');
  try {
    const given = process.argv.slice(2);
    const { env, args, cwd, notes } = await loadNodeEnvironment(
      nodeState,
      given,
      '/host',
      inheritsSinks(given),
    );
    await say(notes.join('\n'));
    process.chdir(cwd);
    restart(args, { ...env, ETCD_UPKEEP_NODE_LOADED: 'true' });
  } catch (error) {
    if (!isFailure(error, 'configuration')) throw error;
    await say(`etcd-upkeep: ${formatDiagnostic(toDiagnostic(error))}`);
    process.exit(EXIT.configuration);
  }
}

const { main } = await import('./cli.ts');

// Node prints its warnings as plain text, which is not a log line.
process.removeAllListeners('warning');

// What a library prints becomes a warning. Otherwise it would not be a log line, and could control a terminal.
const emitAsWarning = (...parts: unknown[]): void =>
  process.emitWarning(format(...parts).replaceAll(/\s+/g, ' '));
for (const method of ['debug', 'error', 'info', 'log', 'trace', 'warn'] as const)
  Object.assign(console, { [method]: emitAsWarning });

async function readLine(): Promise<string | undefined> {
  const { createInterface } = await import('node:readline');
  // The input can have ended at an earlier prompt. A new reader would wait for that end forever.
  if (process.stdin.readableEnded) return undefined;
  const signal = AbortSignal.any([interruption.signal, hangup.signal]);
  for await (const line of createInterface({ input: process.stdin, signal })) return line;
  return undefined;
}

function exportSettings(settings: NodeJS.ProcessEnv): void {
  const { NODE_EXTRA_CA_CERTS } = settings;
  if (NODE_EXTRA_CA_CERTS && process.env['NODE_EXTRA_CA_CERTS'] === undefined)
    restart(process.argv.slice(2), { NODE_EXTRA_CA_CERTS });
  for (const [name, value] of Object.entries(settings)) process.env[name] ??= value;
}

// A reader such as `head` closes the pipe early, and a terminal can be closed too. Without a listener Node prints a stack trace.
process.stdout.on('error', (error) => {
  if (getErrorCode(error) !== (process.stdout.isTTY ? 'EIO' : 'EPIPE')) throw error;
});

const exitCode = await main({
  args: process.argv.slice(2),
  env: process.env,
  exportSettings,
  version: packageJson.version,
  holder: `${hostname()}/${process.pid}`,
  stdoutIsTTY: process.stdout.isTTY,
  columns: process.stdout.columns || undefined, // A terminal without a size reports 0.
  stderrIsTTY: process.stderr.isTTY,
  readLine: process.stdin.isTTY ? readLine : undefined,
  print: (text) => process.stdout.write(text),
  note: (text) => process.stderr.write(text),
  signal: interruption.signal,
  onWarning: (listen) =>
    process.on('warning', ({ name, message }) => listen(withCode('runtime-warning', `${name}: ${message}`))),
  // Without a listener Node prints the error with everything in it.
  onCrash: (listen) =>
    process.on('uncaughtException', (error) => {
      listen(error);
      process.exit(EXIT.bug);
    }),
});
// A pipe takes 64 KiB at a time. Without waiting, the rest would be lost.
await Promise.all(
  [process.stdout, process.stderr].map((stream) => new Promise((done) => stream.write('', done))),
);

// `process.exit` waits for Node's worker threads, and one can be stuck in a file system that does not respond. Replacing the
// process ends them, and unlike a signal it keeps the exit code.
const isInFileCall = (): boolean =>
  process.getActiveResourcesInfo().some((type) => /^FSReq|CloseReq$/.test(type));
for (let attempt = 0; attempt < 100 && isInFileCall(); attempt += 1) await sleep(10);
if (isInFileCall())
  process.execve?.(
    process.execPath,
    [process.execPath, '--disable-sigusr1', '--eval', `process.exit(${exitCode})`],
    {},
  );

// An abandoned request may keep the event loop busy, and the job would not end by itself.
process.exit(exitCode);
