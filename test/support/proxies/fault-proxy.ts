import { once } from 'node:events';
import {
  Agent,
  type ClientRequest,
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request,
  type ServerResponse,
} from 'node:http';
import type { Socket } from 'node:net';
import { Readable, Transform, type TransformCallback } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../util/free-port.ts';
import { resetSocket } from '../util/reset-socket.ts';

/** The differences between the HTTP APIs of stores. */
export interface Dialect<Request> {
  describe(incoming: IncomingMessage, before: readonly Request[]): Request;
  error(code: string, message: string, status: number): ErrorBody;
}

interface ErrorBody {
  readonly type: string;
  readonly text: string;
  /** Additional headers of each error response. */
  readonly headers?: Record<string, string>;
}

/** What the proxy does with a request instead of forwarding it unchanged. */
export type Fault =
  | ErrorResponse
  /** The connection is reset, before or after the server has got the request. */
  | { kind: 'reset' }
  | { kind: 'lose-answer' }
  /** The response body is cut, or one bit is flipped, at that byte. */
  | { kind: 'cut'; at: number; headers?: Headers }
  | { kind: 'flip'; at: number }
  | { kind: 'delay'; ms: number }
  /** The server gets the request that much later, also if the client has gone by then. */
  | { kind: 'late'; ms: number; onReceived(): void }
  /** The request is neither forwarded nor responded to. */
  | { kind: 'hang' }
  /** That header is not passed on. */
  | { kind: 'without'; header: string }
  /** The server gets the request with that method. */
  | { kind: 'method'; method: string }
  /** A response that is not the store's, such as a web page. HEAD gets only its headers. */
  | { kind: 'page'; status?: number; body?: string; headers?: Record<string, string> }
  /** The server's response with another body or other headers. */
  | { kind: 'change'; body?: (text: string) => string; headers?: Headers };

interface ErrorResponse {
  kind: 'answer';
  status: number;
  code: string;
  message?: string;
  headers?: Record<string, string>;
}

/** Header overrides; undefined removes a header. A body without a length is sent in chunks. */
type Headers = Record<string, string | undefined>;

export type FaultRule<Request> = (request: Request) => Fault | undefined | Promise<Fault | undefined>;

/** An HTTP proxy in front of a store's server that recognizes requests, to inject a fault at a certain one. */
export interface FaultProxy<Request> extends AsyncDisposable {
  readonly url: string;
  readonly requests: readonly Request[];
  /** The requests that reached the server. */
  readonly forwarded: readonly Request[];
  /** Sets the fault rule, replacing the previous one. */
  fail(rule: FaultRule<Request>): void;
  /** Removes the fault rule and clears the recorded requests. */
  reset(): void;
}

export async function startFaultProxy<Request>(
  targetUrl: string,
  dialect: Dialect<Request>,
): Promise<FaultProxy<Request>> {
  const { hostname, port: targetPort } = new URL(targetUrl);
  const port = await freePort();
  const requests: Request[] = [];
  const forwarded: Request[] = [];
  const sockets = new Set<Socket>();
  const agent = new Agent({ keepAlive: true });
  let rule: FaultRule<Request> | undefined;

  const server = createServer((incoming, outgoing) => {
    incoming.on('error', () => undefined); // the client went away; the pipeline below ends by it
    const { socket } = incoming; // a closed request no longer has its socket
    forward(incoming, outgoing).catch(() => resetSocket(socket));
  });
  server.on('connection', (socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
  });

  async function forward(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const described = dialect.describe(incoming, requests);
    requests.push(described);
    const fault = await rule?.(described);
    if (fault?.kind === 'hang') return;
    if (fault?.kind === 'reset') return resetSocket(incoming.socket);
    if (fault?.kind === 'answer') {
      const { code, message = 'as the test wants it', status } = fault;
      return respond(incoming, outgoing, fault, dialect.error(code, message, status));
    }
    if (fault?.kind === 'page') return show(incoming, outgoing, fault);
    if (fault?.kind === 'delay') await sleep(fault.ms);
    const body = fault?.kind === 'late' ? await holdBack(incoming, fault) : incoming;
    forwarded.push(described);
    const headers = { ...incoming.headers };
    if (fault?.kind === 'without') delete headers[fault.header];
    const { method } = fault?.kind === 'method' ? fault : incoming;
    const { url } = incoming;
    const upstream = request({ host: hostname, port: targetPort, method, path: url, headers, agent });
    const [response] = await Promise.all([waitForResponse(upstream), pipeline(body, upstream)]);
    if (fault?.kind === 'lose-answer') {
      response.resume();
      return resetSocket(incoming.socket);
    }
    if (fault?.kind === 'change') return change(response, outgoing, fault);
    const others = fault?.kind === 'cut' ? fault.headers : undefined;
    outgoing.writeHead(response.statusCode ?? 500, mergeHeaders(response.headers, others));
    await (fault?.kind === 'cut' || fault?.kind === 'flip'
      ? pipeline(response, damage(fault), outgoing)
      : pipeline(response, outgoing));
  }

  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${port}`,
    requests,
    forwarded,
    fail: (next) => {
      rule = next;
    },
    reset: () => {
      rule = undefined;
      requests.length = 0;
      forwarded.length = 0;
    },
    [Symbol.asyncDispose]: async () => {
      agent.destroy();
      server.close();
      for (const socket of sockets) socket.destroy();
      await once(server, 'close');
    },
  };
}

async function holdBack(
  incoming: IncomingMessage,
  fault: Extract<Fault, { kind: 'late' }>,
): Promise<Readable> {
  const body = await buffer(incoming);
  fault.onReceived();
  return Readable.from([await sleep(fault.ms, body)]);
}

function waitForResponse(upstream: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    upstream.on('response', resolve);
    upstream.on('error', reject);
  });
}

async function respond(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  { status, headers = {} }: ErrorResponse,
  { type, text, headers: more }: ErrorBody,
): Promise<void> {
  for await (const _ of incoming); // reads the complete request first, as a real server does
  outgoing.writeHead(status, { 'content-type': type, ...more, ...headers });
  outgoing.end(incoming.method === 'HEAD' ? undefined : text);
}

async function show(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  {
    status = 200,
    body = '<!DOCTYPE html><html><p>Welcome</p></html>',
    headers,
  }: Extract<Fault, { kind: 'page' }>,
): Promise<void> {
  for await (const _ of incoming);
  outgoing.writeHead(status, headers ?? { 'content-type': 'text/html; charset=utf-8' });
  outgoing.end(incoming.method === 'HEAD' ? undefined : body);
}

async function change(
  response: IncomingMessage,
  outgoing: ServerResponse,
  { body, headers }: Extract<Fault, { kind: 'change' }>,
): Promise<void> {
  const length: Headers = body === undefined ? {} : { 'content-length': undefined };
  outgoing.writeHead(response.statusCode ?? 500, mergeHeaders(response.headers, { ...length, ...headers }));
  if (body === undefined) return pipeline(response, outgoing);
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk);
  outgoing.end(body(Buffer.concat(chunks).toString()));
}

function mergeHeaders(before: IncomingHttpHeaders, headers: Headers = {}): OutgoingHttpHeaders {
  return Object.fromEntries(
    Object.entries({ ...before, ...headers }).filter(([, value]) => value !== undefined),
  );
}

/** Damages a body. To cut it, the stream fails, which resets the connection. */
function damage({ kind, at }: Extract<Fault, { kind: 'cut' | 'flip' }>): Transform {
  let seen = 0;
  return new Transform({
    transform(data: Buffer, _encoding: BufferEncoding, done: TransformCallback) {
      const here = at - seen;
      seen += data.length;
      if (here < 0 || here >= data.length) return done(null, data);
      if (kind === 'flip') {
        data.writeUInt8(data.readUInt8(here) ^ 1, here);
        return done(null, data);
      }
      this.push(data.subarray(0, here));
      setTimeout(() => done(new Error('cut')), 20); // so that the bytes before it get through
    },
  });
}
