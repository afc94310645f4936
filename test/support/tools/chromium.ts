import { spawn } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { Duplex } from 'node:stream';
import { installMissing } from './debian.ts';
import { endProcess, guardProcess } from '../process/process-guard.ts';
import { plainEnv, PREPARE_TIMEOUT_MS, runProgram } from '../process/run-program.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { awaitOrTimeOut, waitUntil } from '../util/wait.ts';

const INSTALLED = '/usr/bin/chromium';

/** Flags that turn off the browser's own network traffic, so that only the requests of the page are seen. */
const FLAGS = [
  '--headless=new',
  '--no-sandbox',
  '--no-first-run',
  '--disable-gpu',
  '--disable-dev-shm-usage',
  '--disable-extensions',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--host-resolver-rules=MAP * ~NOTFOUND',
  '--remote-debugging-pipe',
];

/** One message of the DevTools protocol. */
interface Message {
  id?: number;
  method?: string;
  params?: Record<string, unknown>;
  result?: Record<string, unknown>;
  error?: { message: string };
}

/** A page of a headless browser, by the DevTools protocol. */
export interface Page extends AsyncDisposable {
  send(method: string, params?: object): Promise<Record<string, unknown>>;
  /** Loads a URL, and waits for its load event. */
  navigate(url: string): Promise<void>;
  /** All such events since the last navigation started. */
  events(method: string): Record<string, unknown>[];
}

/** Finds Chromium at `CHROMIUM_BIN`, then on the PATH, and otherwise installs Debian's package. */
export async function chromium(): Promise<string> {
  const wanted = process.env['CHROMIUM_BIN'] || 'chromium';
  const options = { env: plainEnv(), timeoutMs: PREPARE_TIMEOUT_MS };
  const version = await runProgram(wanted, ['--version'], options).catch(() => undefined);
  if (version !== undefined) return wanted;
  if (wanted !== 'chromium') throw new Error(`CHROMIUM_BIN=${wanted} does not run`);
  await installMissing('the test of the history page', { chromium: INSTALLED });
  return INSTALLED;
}

/** An empty page in a browser of its own. */
export async function openPage(): Promise<Page> {
  const scratch = await scratchFolder('chromium');
  const child = spawn(await chromium(), [...FLAGS, `--user-data-dir=${scratch.path}`, 'about:blank'], {
    cwd: scratch.path,
    env: { ...plainEnv(), HOME: scratch.path },
    stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'],
  });
  guardProcess(child);
  const [, , , to, from] = child.stdio;
  // Every pipe of a child is a socket, but Node's types say so only for the first three.
  if (!(to instanceof Duplex) || !(from instanceof Duplex)) throw new Error('the browser has no pipes');
  const pipe = connectDevTools(to, from);
  const dispose = async (): Promise<void> => {
    await endProcess(child, 'SIGKILL');
    // Its own children end a moment later, and write until then.
    await rm(scratch.path, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
    await scratch[Symbol.asyncDispose]();
  };
  try {
    const { targetId } = await pipe.send('Target.createTarget', { url: 'about:blank' });
    const attached = await pipe.send('Target.attachToTarget', { targetId, flatten: true });
    const sessionId = String(attached['sessionId']);
    const send: Page['send'] = (method, params) => pipe.send(method, params, sessionId);
    for (const domain of ['Page', 'Runtime', 'Log', 'Network']) await send(`${domain}.enable`);
    const navigate = async (url: string): Promise<void> => {
      pipe.past.length = 0;
      await send('Page.navigate', { url });
      await waitUntil('the load event', () => pipe.events('Page.loadEventFired').length > 0);
    };
    return { send, navigate, events: pipe.events, [Symbol.asyncDispose]: dispose };
  } catch (error) {
    await dispose();
    throw error;
  }
}

/** Messages are JSON strings that end with a zero byte. */
function connectDevTools(to: Duplex, from: Duplex) {
  const waiting = new Map<number, (message: Message) => void>();
  const past: Message[] = [];
  let count = 0;
  let unfinished = '';
  from.setEncoding('utf8').on('data', (text: string) => {
    const parts = (unfinished + text).split('\0');
    unfinished = parts.pop() ?? '';
    for (const part of parts) {
      const message: Message = JSON.parse(part);
      if (message.id === undefined) past.push(message);
      else waiting.get(message.id)?.(message);
    }
  });

  async function send(method: string, params: object = {}, sessionId?: string) {
    const id = (count += 1);
    const response = new Promise<Message>((resolve) => waiting.set(id, resolve));
    to.write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    const { result = {}, error } = await awaitOrTimeOut(response, method);
    if (error) throw new Error(`${method}: ${error.message}`);
    return result;
  }

  const events = (method: string): Record<string, unknown>[] =>
    past.flatMap((message) => (message.method === method ? [message.params ?? {}] : []));

  return { send, events, past };
}
