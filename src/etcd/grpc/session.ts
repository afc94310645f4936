import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type IncomingHttpHeaders,
} from 'node:http2';
import type { ConnectionOptions } from 'node:tls';
import { isTls } from '../../config/etcd.ts';
import { tryDecodeUri } from '../../config/stores/parsers.ts';
import { formatError } from '../../errors.ts';
import { withTimeout } from '../../util/async.ts';
import { readBounded, TooManyBytes } from '../../util/bounded.ts';
import { withTrust } from '../../util/trust.ts';
import { type MemberTarget, parseMemberStatus } from '../client/status.ts';
import { buildTlsOptions } from '../client/tls.ts';
import {
  connectError,
  DialTimeout,
  EtcdError,
  ignoreDisabledAuth,
  statusError,
  toEtcdError,
} from '../errors.ts';
import type { ListedMember, MemberStatus } from '../types.ts';
import { encodeMessage, Message, STATUS_METHOD } from './message.ts';
import { Wire } from './wire.ts';

// A gRPC client on Node's own HTTP/2, for snapshots and probes. It must not import etcd3 or grpc-js:
// loading them takes more time and memory than an entire probe.

/** The prefix of a gRPC message: a flag for compression, and the length. */
export const GRPC_HEADER_BYTES = 5;
/** Thousands of times the size of a status or a member list. */
const MAX_RESPONSE_BYTES = 4 << 20;
/** The HTTP/2 flow control window. With the default of 64 KiB a snapshot has to wait; more than 1 MiB only costs memory. */
const WINDOW_BYTES = 1 << 20;

interface GrpcCall {
  stream: ClientHttp2Stream;
  /** Settles with the call's gRPC status. It rejects with an `EtcdError`. */
  ended: Promise<void>;
}

/** A connection to one member. Its methods throw an `EtcdError`, or the reason of the target's signal. */
export class GrpcSession implements Disposable {
  readonly target: MemberTarget;
  readonly wire: Wire;
  private readonly http2: ClientHttp2Session;
  private token: string | undefined;

  private constructor(target: MemberTarget, wire: Wire, token: string | undefined) {
    this.target = target;
    this.wire = wire;
    this.token = token;
    this.http2 = connect(target.endpoint, {
      createConnection: () => wire,
      settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
    });
    this.http2.on('error', () => undefined); // its streams report the error
    this.http2.setLocalWindowSize(WINDOW_BYTES);
  }

  /** Connects without authenticating. All calls send `token`, if there is one. */
  static async connect(target: MemberTarget, token?: string): Promise<GrpcSession> {
    if (!isTls(target.endpoint)) return new GrpcSession(target, await dial(target, {}), token);
    const { ca, ...options } = buildTlsOptions(target.endpoint, target.settings.tls);
    return new GrpcSession(
      target,
      await withTrust(ca, (trust) => dial(target, { ...options, ...trust })),
      token,
    );
  }

  /** Connects, and authenticates if the settings have a password. */
  static async open(target: MemberTarget): Promise<GrpcSession> {
    const session = await GrpcSession.connect(target);
    const { credentials } = target.settings;
    if (credentials === undefined) return session;
    try {
      const request = encodeMessage({ 1: credentials.username, 2: credentials.password });
      const response = await session
        .call('/etcdserverpb.Auth/Authenticate', request)
        .catch(ignoreDisabledAuth);
      session.token = response?.getString(2);
      return session;
    } catch (error) {
      session.close();
      target.signal.throwIfAborted();
      throw toEtcdError(error);
    }
  }

  /** After `open`: whether there is a password, although authentication is off. */
  get isPasswordUnused(): boolean {
    return this.target.settings.credentials !== undefined && this.token === undefined;
  }

  /** Sends a unary call to `/package.Service/Method`, within the command timeout. */
  call(
    method: string,
    request: Buffer = Buffer.alloc(0),
    toError: (error: Error) => EtcdError = toEtcdError,
  ): Promise<Message> {
    const { commandTimeoutMs: ms } = this.target.settings;
    const send = (signal: AbortSignal): Promise<Message> =>
      readResponse(this.send(method, request, signal, toError), signal);
    return withTimeout(
      ms,
      () => new EtcdError('timeout', `no response within ${ms / 1000} s`),
      send,
      this.target.signal,
    );
  }

  /** @param toError converts the error of a broken stream */
  async readStatus(toError?: (error: Error) => EtcdError): Promise<MemberStatus> {
    return parseMemberStatus(await this.call(STATUS_METHOD, undefined, toError));
  }

  /** Reads the member list without validating it. A missing ID is `0`. */
  async listMembers(): Promise<ListedMember[]> {
    return (await this.call('/etcdserverpb.Cluster/MemberList')).getMessages(2).map((member) => ({
      id: member.getId(1),
      name: member.getString(2),
      learner: member.isTrue(5),
      clientUrls: member.getStrings(4),
    }));
  }

  /** Starts a call with an empty request and without a timeout. The caller reads the response. */
  startCall(method: string): GrpcCall {
    return this.send(method, Buffer.alloc(0), this.target.signal, brokenConnectionError);
  }

  close(): void {
    this.http2.destroy();
    this.wire.destroy(); // immediately, because an error from now on would have no listener
  }

  [Symbol.dispose](): void {
    this.close();
  }

  private send(
    method: string,
    request: Buffer,
    signal: AbortSignal,
    toError: (error: Error) => EtcdError,
  ): GrpcCall {
    const headers = { ':path': method, ...(this.token !== undefined && { token: this.token }) };
    return sendRequest(this.http2, headers, request, signal, toError);
  }
}

/** Starts a gRPC call with one request message. */
export function sendRequest(
  http2: ClientHttp2Session,
  headers: { ':path': string; token?: string },
  request: Buffer,
  signal: AbortSignal,
  toError: (error: Error) => EtcdError,
): GrpcCall {
  const stream = http2.request(
    { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers', ...headers },
    { signal },
  );
  const ended = waitForStatus(stream, toError);
  ended.catch(() => undefined); // the caller awaits it only after the data
  const header = Buffer.alloc(GRPC_HEADER_BYTES);
  header.writeUInt32BE(request.length, 1);
  stream.end(Buffer.concat([header, request]));
  return { stream, ended };
}

async function dial({ endpoint, settings, signal }: MemberTarget, tls: ConnectionOptions): Promise<Wire> {
  signal.throwIfAborted();
  const { dialTimeoutMs: ms } = settings;
  const wire = new Wire(endpoint, tls, WINDOW_BYTES);
  try {
    await withTimeout(
      ms,
      () => new DialTimeout(endpoint, ms),
      () => wire.waitUntilOpen(),
      signal,
    );
    return wire;
  } catch (error) {
    wire.destroy();
    signal.throwIfAborted();
    throw error instanceof Error && !(error instanceof EtcdError) ? connectError(error) : error;
  }
}

/** Reads the only message of a response. @throws EtcdError */
export async function readResponse({ stream, ended }: GrpcCall, signal: AbortSignal): Promise<Message> {
  const body = await readBounded(stream, MAX_RESPONSE_BYTES, signal).catch(async (error: unknown) => {
    if (error instanceof TooManyBytes) throw new EtcdError('other', `${error.message}: is it etcd?`);
    await ended; // rejects with the server's own reason, if it gave one
    throw toEtcdError(error);
  });
  await ended;
  return new Message(body.subarray(GRPC_HEADER_BYTES));
}

function waitForStatus(stream: ClientHttp2Stream, toError: (error: Error) => EtcdError): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const settle = (headers: IncomingHttpHeaders): void => {
    const code = headers['grpc-status'];
    // gRPC percent-encodes the message.
    const message = String(headers['grpc-message'] ?? 'no reason given');
    if (code === '0') resolve();
    else if (code !== undefined)
      reject(statusError({ code: Number(code), details: tryDecodeUri(message) ?? message }));
  };
  stream.on('response', (headers) => {
    const status = headers[':status'];
    if (status !== 200) reject(new EtcdError('other', `HTTP status ${status} instead of a gRPC response`));
    settle(headers);
  });
  stream.on('trailers', settle);
  stream.on('error', (error) => reject(error instanceof EtcdError ? error : toError(error)));
  // This has no effect if the status has arrived.
  stream.on('close', () =>
    reject(new EtcdError('unreachable', 'the connection was closed before the response was complete')),
  );
  return promise;
}

/** Adds context to Node's message, which can be as short as "Protocol error". */
export function brokenConnectionError(cause: Error): EtcdError {
  const message = `the connection failed before the response was complete: ${formatError(cause)}`;
  return new EtcdError('unreachable', message, { cause });
}
