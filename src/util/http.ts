import {
  type ClientRequest,
  Agent as HttpAgent,
  request as httpRequest,
  type IncomingMessage,
} from 'node:http';
import {
  type AgentOptions,
  Agent as HttpsAgent,
  request as httpsRequest,
  type RequestOptions,
} from 'node:https';
import { isIP, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { callbackify } from 'node:util';
import { getErrorCode } from '../errors.ts';
import { extendNoProxy } from './node-workarounds/no-proxy.ts';
import { PENDING_SOCKET, tieToRequest } from './node-workarounds/pending-socket.ts';
import { findSameNameCas, createTrust, toServerName, trustSystemCas, withTrust } from './trust.ts';

interface HttpRequest {
  /** Defaults to `GET`. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** Aborts the request, and the reading of its response. */
  readonly signal: AbortSignal;
  readonly limits?: SilenceLimits;
}

/** How long a server may be silent, in milliseconds. By default only the signal ends a request. */
export interface SilenceLimits {
  readonly connectMs: number;
  /** The idle timeout of an open connection. */
  readonly silenceMs: number;
}

/** Node's HTTP agents, one for each scheme. */
export interface Agents {
  readonly httpAgent: HttpAgent;
  readonly httpsAgent: HttpsAgent;
}

/**
 * Sends one HTTP request. The response may have any status; no redirect is followed and nothing is decompressed.
 * `fetch` would need a library to use a proxy.
 */
export function sendRequest(url: URL, fullOptions: HttpRequest, agents: Agents): Promise<IncomingMessage> {
  const { body, limits, ...options } = fullOptions;
  const { httpAgent, httpsAgent } = agents;
  return new Promise((resolve, reject) => {
    let hasResponse = false;
    const request =
      url.protocol === 'https:'
        ? httpsRequest(url, { ...options, agent: httpsAgent })
        : httpRequest(url, { ...options, agent: httpAgent });
    request.on('error', (error) => {
      // A server may close an idle connection at the moment at which it is used again.
      // https://nodejs.org/api/http.html#requestreusedsocket
      const isStale = !hasResponse && request.reusedSocket && getErrorCode(error) === 'ECONNRESET';
      if (isStale) resolve(sendRequest(url, fullOptions, agents));
      else reject(error);
    });
    request.on('response', (response) => {
      hasResponse = true;
      resolve(response);
    });
    limitInterimResponses(request);
    if (limits !== undefined) limitSilence(request, limits);
    request.end(body);
  });
}

function limitSilence(request: ClientRequest, { connectMs, silenceMs }: SilenceLimits): void {
  const end = (what: string): void => {
    request.destroy(Object.assign(new Error(what), { code: 'ETIMEDOUT' }));
  };
  const endSilence = (): void => end(`no data for ${silenceMs / 1000} s`);
  const limitConnect = (socket: Socket): void => {
    if (!socket.connecting) return;
    const timer = setTimeout(() => end(`no connection within ${connectMs / 1000} s`), connectMs);
    socket.once('connect', () => clearTimeout(timer));
    request.once('close', () => clearTimeout(timer));
  };
  request.setTimeout(silenceMs, endSilence).once('socket', limitConnect);
  request.on(PENDING_SOCKET, limitConnect).once(PENDING_SOCKET, () => {
    // Node's own timeout begins only when the request has the socket.
    const timer = setTimeout(endSilence, silenceMs);
    for (const event of ['socket', 'close']) request.once(event, () => clearTimeout(timer));
  });
}

/** Real servers send one or two interim responses. */
const MAX_INTERIM_RESPONSES = 16;

/** Aborts a request whose server sends endless interim responses (1xx). Node would read them all, at full speed. */
export function limitInterimResponses(request: ClientRequest): void {
  let count = 0;
  request.on('information', () => {
    count += 1;
    if (count > MAX_INTERIM_RESPONSES)
      request.destroy(new Error('it sends interim responses (1xx) endlessly'));
  });
}

/** One proxy, as a variable of the environment names it. */
export interface Proxy {
  /** The variable's name, for messages. They never show the URL, which may contain a password. */
  readonly variable: string;
  readonly url: string;
}

/** The proxies for requests to stores and sinks. Requests to etcd never use one. */
export interface Proxies {
  /** The proxy for http:// URLs. */
  readonly http?: Proxy | undefined;
  /** The proxy for https:// URLs. */
  readonly https?: Proxy | undefined;
  /** The hosts that are reached without a proxy: Node's format of `NO_PROXY`, and networks. */
  readonly direct: string;
}

/**
 * Creates agents that use these proxies. The options may include TLS settings.
 *
 * The agents never queue a request, so callers limit their own concurrency. Node keeps an aborted request in the queue, and
 * would open sockets for it endlessly, because `tieToRequest` destroys each one.
 */
export function createAgents(proxies: Proxies | undefined, options: AgentOptions = {}): Agents {
  const proxyEnv = proxies && {
    HTTP_PROXY: proxies.http?.url,
    HTTPS_PROXY: proxies.https?.url,
    NO_PROXY: proxies.direct,
  };
  const all = { ...options, maxSockets: Infinity, ...createTrust(options.ca), ...(proxyEnv && { proxyEnv }) };
  // Node connects to a proxy without the agent's CAs.
  if ([proxies?.http, proxies?.https].some((proxy) => proxy?.url.startsWith('https:'))) trustSystemCas();
  const agents = { httpAgent: new HttpAgent(all), httpsAgent: new TlsAgent(all) };
  for (const agent of Object.values(agents)) extendNoProxy(agent);
  return agents;
}

type ConnectionArguments = Parameters<HttpsAgent['createConnection']>;

/** Node's own agent, with `withTrust` and `tieToRequest`. */
class TlsAgent extends HttpsAgent {
  private readonly hasSameNameCas = findSameNameCas(this.options.ca).length > 0;
  /** The request for which Node is calling `createConnection`. */
  private request: ClientRequest | undefined;

  override createSocket(request: ClientRequest, ...rest: unknown[]): void {
    this.request = request;
    super.createSocket(request, ...rest);
    this.request = undefined;
  }

  override createConnection(...[options, callback]: ConnectionArguments) {
    const { request } = this;
    if (options.ca === undefined) trustSystemCas();
    if (callback === undefined || !this.hasSameNameCas) return this.open(request, options, callback);
    const { ca } = this.options;
    callbackify(() => withTrust(ca, (trust) => this.openVerified(request, { ...options, ...trust })))(
      callback,
    );
    return undefined;
  }

  private open(request: ClientRequest | undefined, ...[options, callback]: ConnectionArguments) {
    const servername = options.servername && toServerName(options.servername);
    const socket = super.createConnection({ ...options, servername }, callback);
    if (request && socket instanceof Socket) tieToRequest(socket, request);
    return socket;
  }

  /** Opens a connection, and resolves when the server's certificate is verified. */
  private openVerified(request: ClientRequest | undefined, options: RequestOptions): Promise<Duplex> {
    return new Promise((resolve, reject) => {
      // Node calls back only if there is a proxy. Then it also listens for its own TLS connection to the proxy.
      const socket = this.open(request, options, (error, tunnel) =>
        error ? reject(error) : resolve(tunnel),
      );
      if (socket?.listenerCount('secureConnect') !== 0) return;
      socket.once('error', reject).once('secureConnect', () => resolve(socket));
    });
  }
}

/** Whether a name did not resolve, or no server accepted the connection. No server has received the request then. */
export function isConnectError(error: unknown): boolean {
  // Node's error for a host whose addresses all fail.
  if (error instanceof AggregateError) return error.errors.some(isConnectError);
  return (
    error instanceof Error && 'syscall' in error && /^(connect|getaddrinfo)$/.test(String(error.syscall))
  );
}

/** What status 407 means, as the end of a sentence about the proxy. */
export const WANTS_PASSWORD = 'requires a user and a password, or refused them';

/** Describes what a proxy did wrong; undefined if the error is not about a proxy. */
export function describeProxyFault(error: unknown, proxies: Proxies | undefined): string | undefined {
  if (!(error instanceof Error) || proxies === undefined) return undefined;
  const code = getErrorCode(error);
  if (code === 'ERR_PROXY_TUNNEL' && proxies.https !== undefined) {
    return `the proxy in ${proxies.https.variable} refused the connection${describeTunnelStatus(error)}`;
  }
  const proxy = [proxies.https, proxies.http].find(
    (one) => one !== undefined && isConnectErrorFor(error, one.url),
  );
  const fault = proxy && `the proxy in ${proxy.variable} could not be reached (${code ?? error.name})`;
  const advice = adviseOnServiceName(error);
  return fault && advice ? `${fault}. ${advice}` : fault;
}

/** `NAME`, `NAME.NAMESPACE`, or a name in the cluster's domain. */
const SERVICE_NAME = /^[^.]+(\.[^.]+)?$|\.(svc|cluster\.local)\.?$/;

/** The next step if a name that can be a Kubernetes Service did not resolve. It does not repeat the name, which can be secret. */
export const adviseOnServiceName = (error: Error): string | undefined =>
  'hostname' in error && SERVICE_NAME.test(String(error.hostname))
    ? "Check the name. On the host network, a Service's name needs dnsPolicy: ClusterFirstWithHostNet; outside a pod, use its IP address"
    : undefined;

function describeTunnelStatus(error: Error): string {
  if (!('statusCode' in error) || typeof error.statusCode !== 'number') return '';
  return error.statusCode === 407
    ? `: it ${WANTS_PASSWORD} (407)`
    : `: it responded with ${error.statusCode}`;
}

/** Whether Node could not connect to the address of this URL, or not look up its name. */
function isConnectErrorFor(error: Error, url: string): boolean {
  if (error instanceof AggregateError) {
    return error.errors.some((one) => one instanceof Error && isConnectErrorFor(one, url));
  }
  const { hostname, port, protocol } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, '');
  if ('hostname' in error) return error.hostname === host;
  if (!('port' in error) || !('address' in error)) return false;
  const sameHost = isIP(host) === 0 || error.address === host;
  return sameHost && error.port === Number(port || (protocol === 'https:' ? 443 : 80));
}
