import { once } from 'node:events';
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect as connectHttp2,
  constants,
  createServer as createHttp2Server,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../util/free-port.ts';

/** A gRPC status that the proxy returns instead of forwarding the call. */
export interface GrpcStatus {
  code: number;
  message: string;
}

/**
 * The ways to lose the response to a call that reaches the member: cut the connection, cancel the call, or send GOAWAY,
 * as etcd's gRPC server does to a client that pings too often.
 */
export type LostResponse = 'cut' | 'cancel' | 'goaway';

/** Responds to a call instead of the member. */
export type Responder = (stream: ServerHttp2Stream) => void;

/** Runs when a call has arrived, before it is forwarded. Its return value decides the response. */
export type CallHook = (
  request: Buffer,
  headers: IncomingHttpHeaders,
) => Promise<Instead | void> | Instead | void;

type Instead = GrpcStatus | LostResponse | Responder;

/**
 * A plaintext proxy in front of one member that recognizes gRPC calls. Use it to act at the moment when a certain call
 * arrives, which no log line reports in time. `/metrics` passes through untouched.
 */
export interface CallProxy extends AsyncDisposable {
  readonly url: string;
  /** Method names in the order in which they arrived, such as `Maintenance/Defragment`. */
  readonly calls: readonly string[];
  /** Gets the complete response of every later call of that method. */
  after(method: string, listener: (response: Buffer) => void): void;
  /**
   * Sets the hook for every later call of that method, replacing the previous hook. The hook does not see the streamed
   * requests of a lease renewal.
   */
  before(method: string, hook: CallHook): void;
  /** Removes all hooks and clears the recorded calls. */
  reset(): void;
}

const METHOD = /^\/etcdserverpb\.(.+)$/;
const KEEP_ALIVE = 'Lease/LeaseKeepAlive';
const PREFACE = 'PRI * HTTP/2';

/** Longer than a call takes to reach a local member. */
const ARRIVAL_MS = 50;

export async function startCallProxy(targetUrl: string): Promise<CallProxy> {
  const target = new URL(targetUrl);
  const port = await freePort();
  const calls: string[] = [];
  const hooks = new Map<string, CallHook>();
  const listeners = new Map<string, (response: Buffer) => void>();
  const sockets = new Set<Socket>();

  const grpc = createHttp2Server();
  grpc.on('session', (session) => {
    const upstream = connectHttp2(targetUrl);
    upstream.on('error', () => session.destroy()); // the member is gone, so its proxy disconnects too
    upstream.on('close', () => session.destroy());
    session.on('error', () => upstream.destroy());
    session.on('close', () => upstream.destroy());
    session.on('stream', (stream, headers) => void forward(stream, headers, upstream));
  });

  async function forward(
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    upstream: ClientHttp2Session,
  ): Promise<void> {
    const method = METHOD.exec(String(headers[':path']))?.[1] ?? '';
    stream.on('error', () => {}); // the client gave up; the close that follows is passed on
    calls.push(method);
    const hook = hooks.get(method);
    const streams = method === KEEP_ALIVE;
    const request = hook && !streams ? await readBody(stream) : undefined;
    const response = await hook?.(request ?? Buffer.alloc(0), headers);
    if (stream.destroyed || upstream.destroyed) {
      stream.destroy();
      return;
    }
    if (typeof response === 'function') return response(stream);
    if (typeof response === 'object') return respondWith(stream, response);
    const call = upstream.request(withoutConnection(headers));
    if (request) call.end(request);
    else stream.pipe(call);
    if (typeof response === 'string') return loseResponse(call, stream, response);
    passResponse(call, stream);
    const listener = listeners.get(method);
    if (listener) call.on('response', () => void readBody(call).then(listener, () => {}));
  }

  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
    socket.on('error', () => socket.destroy());
    socket.once('data', (first: Buffer) => {
      socket.pause();
      socket.unshift(first);
      if (first.toString('latin1').startsWith(PREFACE)) grpc.emit('connection', socket);
      else passThrough(socket, target);
    });
  });
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${port}`,
    calls,
    before: (method, hook) => void hooks.set(method, hook),
    after: (method, listener) => void listeners.set(method, listener),
    reset: () => {
      hooks.clear();
      listeners.clear();
      calls.length = 0;
    },
    [Symbol.asyncDispose]: async () => {
      const closed = once(server, 'close');
      server.close();
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

async function readBody(stream: ServerHttp2Stream | ClientHttp2Stream): Promise<Buffer> {
  const parts: Buffer[] = [];
  stream.on('data', (part: Buffer) => parts.push(part));
  await once(stream, 'end');
  return Buffer.concat(parts);
}

function respondWith(stream: ServerHttp2Stream, { code, message }: GrpcStatus): void {
  const status = { 'grpc-status': String(code), 'grpc-message': encodeURI(message) };
  stream.respond({ ':status': 200, 'content-type': 'application/grpc', ...status }, { endStream: true });
}

/** Loses the response, but only after the member has received the call. */
async function loseResponse(
  call: ClientHttp2Stream,
  stream: ServerHttp2Stream,
  how: LostResponse,
): Promise<void> {
  call.on('error', () => {}); // it ends with its connection
  call.resume();
  await sleep(ARRIVAL_MS);
  if (how === 'cancel') return stream.close(constants.NGHTTP2_CANCEL);
  if (how === 'goaway')
    stream.session?.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM, 0, Buffer.from('too_many_pings'));
  stream.session?.destroy();
}

function passResponse(call: ClientHttp2Stream, stream: ServerHttp2Stream): void {
  let trailers: OutgoingHttpHeaders = {};
  call.on('response', (headers, flags) => {
    if (stream.destroyed) return;
    const endStream = (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0;
    stream.respond(withoutConnection(headers), { endStream, waitForTrailers: !endStream });
    if (!endStream) call.pipe(stream);
  });
  call.on('trailers', (headers) => {
    trailers = withoutConnection(headers);
  });
  stream.on('wantTrailers', () => stream.sendTrailers(trailers));
  call.on('error', () => stream.close(constants.NGHTTP2_INTERNAL_ERROR));
  stream.on('close', () => call.close(constants.NGHTTP2_CANCEL));
}

/** Returns the headers of the call without those of the connection. The symbol is Node's list of sensitive headers. */
function withoutConnection(headers: IncomingHttpHeaders): OutgoingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => name !== 'connection'));
}

function passThrough(socket: Socket, target: URL): void {
  const upstream = connect(Number(target.port), target.hostname);
  upstream.on('error', () => socket.destroy());
  socket.on('close', () => upstream.destroy());
  socket.pipe(upstream).pipe(socket);
}
