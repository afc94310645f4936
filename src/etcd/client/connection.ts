import { randomUUID } from 'node:crypto';
import type { Client } from '@grpc/grpc-js';
import { noop } from 'cockatiel';
import { Etcd3 } from 'etcd3';
import type { Config } from '../../config/config.ts';
import { isTls, lowersProtection } from '../../config/etcd.ts';
import { withAbort, withTimeout } from '../../util/async.ts';
import { DialTimeout, EtcdError, ignoreDisabledAuth, toEtcdError } from '../errors.ts';
import { encodeMessage, Message, STATUS_METHOD } from '../grpc/message.ts';
import type { ClusterStatus } from '../types.ts';
import { retryRepeatable } from './responses.ts';
import {
  type CallOptions,
  CHANNEL_OPTIONS,
  buildCallOptions,
  keepChannel,
  createTlsChannelFactory,
  type TokenCache,
  createTokenCache,
  callUnary,
} from './transport.ts';
import { bindUnguardedCalls, type UnguardedCalls } from './unguarded.ts';

/** How many tokens one call tries. A renewal of the lock at NOSPACE changes roles twice, and each change invalidates them. */
const MAX_TOKENS = 3;

/** The part of the configuration that every connection to etcd needs. */
export type EtcdSettings = Config['etcd'];

/**
 * An etcd3 client that never repeats a call. By default etcd3 retries a failed call, which must never happen to a
 * defragmentation. It is a subclass because etcd3's connection pool is protected.
 */
class RawClient extends Etcd3 {
  declare readonly pool: Etcd3['pool'];

  constructor(endpoint: string, { tls }: EtcdSettings) {
    super({
      hosts: toGrpcTarget(endpoint),
      grpcOptions: {
        ...CHANNEL_OPTIONS,
        // Channels with equal options share a socket, so a new client would inherit the backoff of a closed one.
        'etcd-upkeep.client': randomUUID(),
        ...(isTls(endpoint) && { channelFactoryOverride: createTlsChannelFactory(endpoint, tls) }),
      },
      faultHandling: { global: noop, host: () => keepChannel },
    });
    this.pool.markFailed = () => undefined; // does for streams what keepChannel does for calls
    // etcd3's own function repeats a call with an invalid token forever, without a pause.
    this.pool.exec = (service, method, request, options = {}) =>
      this.pool.withConnection(service, ({ client, metadata }) =>
        callUnary((done) => Reflect.get(client, method).call(client, request, metadata, options, done)),
      );
  }
}

/** A connection to one endpoint. Its etcd3 client is private: only `change` hands it out, and only for a permit. */
export class Connection {
  readonly endpoint: string;
  readonly settings: EtcdSettings;
  readonly signal: AbortSignal;
  /** The calls that need no permit. Use them inside `call`, which supplies their options. */
  readonly rpc: UnguardedCalls;
  /** Whether there is a password, and the last sign-in found that authentication is off. */
  isPasswordUnused = false;
  readonly #client: RawClient;
  readonly #tokens: TokenCache | undefined;
  /** Ends a pending `dial` and its timer, because gRPC does not always do that for a closed client. */
  readonly #closed = new AbortController();

  /**
   * @param endpoint as `parseEndpoint` returns it. An http endpoint is refused if the configured ones are https.
   *   Snapshots need a connection too, so this covers everything that is sent to a member
   * @param signal aborts all calls, except those of `callForCleanup`
   */
  constructor(endpoint: string, settings: EtcdSettings, signal: AbortSignal) {
    if (lowersProtection(endpoint, settings.endpoints))
      throw new Error(`${endpoint} is less secure than the configured endpoints`);
    this.endpoint = endpoint;
    this.settings = settings;
    this.signal = signal;
    this.#client = new RawClient(endpoint, settings);
    this.rpc = bindUnguardedCalls(this.#client);
    const { credentials } = settings;
    this.#tokens = credentials && createTokenCache(() => this.#authenticate(credentials));
  }

  close(): void {
    this.#closed.abort(new EtcdError('cancelled', 'the connection was closed'));
    this.#client.close();
  }

  /** Like `call`, for a request that changes the cluster. */
  change<T>(
    _permit: Permit,
    fn: (client: Etcd3, options: CallOptions) => Promise<T>,
    timeoutMs?: number,
  ): Promise<T> {
    return this.call((options) => fn(this.#client, options), timeoutMs);
  }

  /**
   * Makes one call with a timeout. After an error etcd may still be working on the request.
   * @throws EtcdError; the reason of the signal if the run was ended
   */
  async call<T>(
    fn: (options: CallOptions) => Promise<T>,
    timeoutMs = this.settings.commandTimeoutMs,
  ): Promise<T> {
    const callUnlessAborted = (options: CallOptions): Promise<T> => {
      this.signal.throwIfAborted(); // signing in may have taken a while
      return fn(options);
    };
    this.signal.throwIfAborted();
    return withAbort(this.callForCleanup(callUnlessAborted, timeoutMs), this.signal);
  }

  /** Like `call`, with the retries of `retryRepeatable`: only for reads, and for the writes of the lock. */
  callRepeatable<T>(fn: (options: CallOptions) => Promise<T>, timeoutMs?: number): Promise<T> {
    return retryRepeatable(() => this.call(fn, timeoutMs));
  }

  /** Like `call`, but also works after the run was ended: for clean-up. */
  async callForCleanup<T>(fn: (options: CallOptions) => Promise<T>, timeoutMs: number): Promise<T> {
    return withEtcdTimeout(timeoutMs, (signal) =>
      this.withToken(async (token) => {
        signal.throwIfAborted(); // signing in took too long
        return fn(buildCallOptions(token, signal));
      }),
    );
  }

  /**
   * Does `work` with a token; undefined without authentication. If etcd refuses the token, `work` is repeated with a
   * new one, as etcd's own client does it: a token expires, is lost when a member restarts, and becomes invalid when
   * users or roles change (etcd#13300). That is safe for every call, because etcd checks the token before it executes
   * anything.
   * @throws EtcdError
   */
  async withToken<T>(work: (token: string | undefined) => Promise<T>): Promise<T> {
    try {
      for (let attempt = 1; ; attempt += 1) {
        const token = await this.#tokens?.get();
        try {
          return await work(token);
        } catch (error) {
          // Without a token, `access` means that authentication has been enabled since the sign-in.
          const refusal = token === undefined ? 'access' : 'token';
          const isLast = attempt === MAX_TOKENS;
          if (this.#tokens === undefined || isLast || toEtcdError(error).code !== refusal) throw error;
          this.#tokens.refuse(token);
        }
      }
    } catch (error) {
      throw toEtcdError(error);
    }
  }

  /** `Maintenance.HashKV`. etcd3's own function fails, because it spells the method `hashKV`. */
  hashKV(
    revision: number,
    timeoutMs: number,
  ): Promise<{ header: { revision: string }; hash: number; compact_revision: string }> {
    return this.call(
      (options) => this.#client.pool.exec('Maintenance', 'HashKV', { revision }, options),
      timeoutMs,
    );
  }

  /** `Maintenance.Status` with the fields that etcd3 does not know, such as the quota. */
  fullStatus(timeoutMs?: number): Promise<Message> {
    const send = (options: CallOptions): Promise<Message> =>
      this.#client.pool.withConnection('Maintenance', ({ client, metadata }) =>
        callUnary<Message>((done) =>
          client.makeUnaryRequest(STATUS_METHOD, encodeMessage, decodeMessage, {}, metadata, options, done),
        ),
      );
    return this.call(send, timeoutMs);
  }

  /** Resolves when connected. @throws EtcdError `timeout` after the dial timeout */
  async dial(): Promise<void> {
    const { dialTimeoutMs } = this.settings;
    this.signal.throwIfAborted();
    const connected = withTimeout(
      dialTimeoutMs,
      () => new DialTimeout(this.endpoint, dialTimeoutMs),
      () => this.#client.pool.withConnection('Maintenance', ({ client }) => waitForReady(client)),
      this.#closed.signal,
    );
    await withAbort(connected, this.signal);
  }

  /**
   * Returns a new token; undefined if authentication is off. etcd3's own function opens a second channel without our options,
   * and never closes it.
   */
  async #authenticate({
    username,
    password,
  }: NonNullable<EtcdSettings['credentials']>): Promise<string | undefined> {
    const response = await withEtcdTimeout(this.settings.commandTimeoutMs, (signal) =>
      this.#client.auth.authenticate({ name: username, password }, buildCallOptions(undefined, signal)),
    ).catch(ignoreDisabledAuth);
    const token = response?.token;
    this.isPasswordUnused = token === undefined;
    if (token === '') throw new EtcdError('other', 'the member accepted the password, but sent no token');
    return token;
  }
}

/** The endpoint for gRPC's resolver. Without `dns:` a host with the name `unix` or `ipv4` would count as a scheme. */
const toGrpcTarget = (endpoint: string): string => endpoint.replace(/^https?:\/\//, 'dns:');

const decodeMessage = (bytes: Buffer): Message => new Message(bytes);

/** Runs `work` with a timeout. @throws EtcdError */
async function withEtcdTimeout<T>(timeoutMs: number, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  try {
    return await withTimeout(timeoutMs, () => noResponseError(timeoutMs), work);
  } catch (error) {
    throw toEtcdError(error);
  }
}

/** Resolves when connected. The caller sets the timeout, because gRPC's own deadline is a wall-clock date. */
const waitForReady = (client: Client): Promise<void> =>
  new Promise((resolve, reject) => {
    client.waitForReady(Infinity, (error) => (error ? reject(error) : resolve()));
  });

const noResponseError = (timeoutMs: number): EtcdError =>
  new EtcdError('timeout', `Deadline exceeded: no response within ${(timeoutMs / 1000).toFixed(1)} s`);

/** Not exported, so that no other file can write a `Permit` without a type assertion, which the linter refuses. */
declare const PERMIT: unique symbol;

/** Proof that one change of the cluster is safe now. In a run, only `src/run/gate.ts` issues it. Do not keep it for a later change. */
export interface Permit {
  readonly [PERMIT]: true;
  /** The cluster as it was read for this permit. */
  readonly cluster: ClusterStatus;
}
