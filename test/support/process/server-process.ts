import { connect } from 'node:net';
import { type Command, startComponent } from './component.ts';
import { request } from '../util/http-request.ts';
import { scratchFolder } from '../util/scratch-folder.ts';

export interface ServerOptions {
  /** The URL that the server listens on. */
  url: string;
  /** A path that responds with 200 once the server is ready. Without it, an open port is enough. */
  readyPath?: string;
  env?: Record<string, string>;
}

export interface ServerProcess extends AsyncDisposable {
  /** Undefined after disposal. */
  readonly pid: number | undefined;
}

/** Starts a server in a scratch directory, and waits until it is ready. Throws with its log if it exits first. */
export async function startServerProcess(
  name: string,
  command: Command,
  { url, readyPath, env = {} }: ServerOptions,
): Promise<ServerProcess> {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await scratchFolder(name));
  const server = stack.use(startComponent(name, command, path, env, path));
  await server.waitUntil('ready', async () =>
    readyPath === undefined
      ? isListening(new URL(url))
      : (await request(`${url}${readyPath}`, { tls: undefined })).status === 200,
  );
  const owned = stack.move();
  return {
    get pid() {
      return owned.disposed ? undefined : server.pid;
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

function isListening({ hostname, port }: URL): Promise<boolean> {
  const socket = connect(Number(port), hostname);
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
  }).finally(() => socket.destroy());
}
