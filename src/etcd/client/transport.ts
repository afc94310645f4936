import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import {
  CallCredentials,
  Channel,
  ChannelCredentials,
  type ClientOptions,
  InterceptingCall,
  type Interceptor,
  logVerbosity,
  type ServiceError,
  setLogVerbosity,
  status,
} from '@grpc/grpc-js';
import { type IPolicy, noop } from 'cockatiel';
import { withTrust } from '../../util/trust.ts';
import { toEtcdError } from '../errors.ts';
import { buildTlsOptions, extractIpAddress, type TlsSettings } from './tls.ts';

// The parts of a connection: gRPC's options and credentials, single calls, and the token.

// gRPC would print lines between those of our log. What they say is also in the errors of the calls.
setLogVerbosity(logVerbosity.NONE);

export const CHANNEL_OPTIONS = {
  // The largest message is one key with its value, which etcd limits to 1.5 MiB by default.
  'grpc.max_receive_message_length': 4 << 20,
  // By default gRPC waits up to two minutes before it connects again to a member that restarted.
  'grpc.initial_reconnect_backoff_ms': 200,
  'grpc.max_reconnect_backoff_ms': 2_000,
  // Without keepalives a node that lost power is never noticed.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 20_000,
  // Otherwise a TXT record in DNS could set a retry policy, and gRPC would repeat even a defragmentation.
  'grpc.service_config_disable_resolution': 1,
  // The proxy variables in the pod's environment are not meant for etcd.
  'grpc.enable_http_proxy': 0,
};

/** Creates gRPC's channels to an https endpoint. */
export function createTlsChannelFactory(
  endpoint: string,
  tls: TlsSettings,
): ClientOptions['channelFactoryOverride'] {
  const secure = new TlsCredentials(endpoint, tls);
  return (target, _insecure, options) => new Channel(target, secure, options);
}

/**
 * Credentials that open TLS connections like all others of this program. Those of gRPC cannot trust an intermediate CA,
 * and send an IP address as the TLS server name, which Node refuses.
 */
class TlsCredentials extends ChannelCredentials {
  private readonly endpoint: URL;
  private readonly tls: TlsSettings;

  constructor(endpoint: string, tls: TlsSettings) {
    super();
    this.endpoint = new URL(endpoint);
    this.tls = tls;
  }

  override _isSecure(): boolean {
    return true;
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  override _createSecureConnector(): ReturnType<ChannelCredentials['_createSecureConnector']> {
    return {
      connect: async (socket) => ({ socket: await this.secure(socket), secure: true }),
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => undefined,
    };
  }

  /** Speaks TLS over this connection, or over another one to the same address if it has to try again. */
  private secure(first: Socket): Promise<Socket> {
    const { remoteAddress: host, remotePort: port = 0 } = first;
    const { ca, ...options } = buildTlsOptions(this.endpoint, this.tls);
    const expected = extractIpAddress(this.endpoint) ?? this.endpoint.hostname;
    let socket: Socket | undefined = first;
    return withTrust(ca, async (trust) => {
      if (socket === undefined) {
        socket = connectTcp({ host, port });
        await once(socket, 'connect');
      }
      const secured = connectTls({ ...options, ...trust, socket, host: expected, ALPNProtocols: ['h2'] });
      socket = undefined;
      // Stays registered: gRPC listens for errors only a moment later.
      secured.on('error', () => undefined);
      await once(secured, 'secureConnect');
      return secured;
    });
  }
}

/**
 * A policy for etcd3 that keeps it from closing a channel after certain errors. That would end all other calls on the
 * channel: a failed renewal of the lease would end a running defragmentation. etcd3 knows those errors by their classes,
 * so they are turned into an `EtcdError` first. The channel reconnects by itself.
 */
export const keepChannel: IPolicy = {
  _altReturn: noop._altReturn,
  onSuccess: noop.onSuccess,
  onFailure: noop.onFailure,
  execute: (fn, signal) =>
    noop.execute(fn, signal).catch((error: unknown) => {
      throw toEtcdError(error);
    }),
};

/** gRPC's options for one call. */
export interface CallOptions {
  interceptors: Interceptor[];
}

/**
 * Options for a call that sends this token, and that this signal cancels. gRPC's own deadline is not used: it is a date,
 * so a change of the system clock could end the call at once, or never.
 */
export const buildCallOptions = (token: string | undefined, signal: AbortSignal): CallOptions => ({
  interceptors: [
    (options, nextCall) => {
      const call = new InterceptingCall(nextCall(options), {
        start(metadata, listener, next) {
          if (token !== undefined) metadata.set('token', token);
          next(metadata, listener);
        },
      });
      signal.addEventListener('abort', () => call.cancelWithStatus(status.CANCELLED, 'given up'), {
        once: true,
      });
      return call;
    },
  ],
});

type UnaryCallback<T> = (error: ServiceError | null, response?: T) => void;

/** A unary call as a promise. */
export const callUnary = <T>(start: (callback: UnaryCallback<T>) => unknown): Promise<T> =>
  new Promise((resolve, reject) => {
    start((error, response) =>
      response === undefined ? reject(error ?? new Error('no response')) : resolve(response),
    );
  });

/** Keeps the token of a connection: signs in when it is first needed, and again after etcd refused the token. */
export type TokenCache = ReturnType<typeof createTokenCache>;

export function createTokenCache(authenticate: () => Promise<string | undefined>) {
  let current: Promise<string | undefined> | undefined;
  let known: string | undefined;

  async function renew(): Promise<string | undefined> {
    try {
      return (known = await authenticate());
    } catch (error) {
      current = undefined;
      throw error;
    }
  }

  return {
    /** The current token; undefined if authentication is off. Parallel calls share one sign-in, and a failed one is not kept. */
    get: (): Promise<string | undefined> => (current ??= renew()),
    /** Drops a token that etcd refused, unless another call has already replaced it. */
    refuse(token: string | undefined): void {
      if (token === known) current = known = undefined;
    },
  };
}
