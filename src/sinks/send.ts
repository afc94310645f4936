import type { IncomingMessage } from 'node:http';
import { formatError, getErrorCode } from '../errors.ts';
import { readHead } from '../util/bounded.ts';
import { createAgents, type Proxies, describeProxyFault, sendRequest, WANTS_PASSWORD } from '../util/http.ts';
import { retry } from '../util/async.ts';

interface Post {
  url: URL;
  body: string;
  contentType: string;
  /** The default is POST. */
  method?: 'PUT';
}

/** A request without a body is a GET. */
type Message = Pick<Post, 'url'> & Partial<Post>;

export interface PostOptions {
  /** Ends the request and the pauses between attempts. */
  signal: AbortSignal;
  proxies?: Proxies | undefined;
  /** Keeps hosts out of errors, too, and whatever a server may have quoted from the URL. */
  hidesUrl?: boolean;
}

/** The limit for all attempts of all sinks together. A sink that hangs must not keep a run from ending. */
export const SINK_TIMEOUT_MS = 10_000;
const MAX_ATTEMPTS = 3;
const PAUSE_MS = 500;
const MAX_REASON = 200;
/** How much of a refusal is read: enough for what is shown of it. */
const MAX_READ_BYTES = 4096;

/** The request failed. `again`: whether another attempt may succeed. */
class PostError extends Error {
  readonly isRetryable: boolean;

  constructor(message: string, { isRetryable }: { isRetryable: boolean }) {
    super(message);
    this.isRetryable = isRetryable;
  }
}

const shouldRetry = (error: Error): boolean => error instanceof PostError && error.isRetryable;

/**
 * Sends a POST request; up to three times if the network or the server (5xx) fails. Never follows a redirect: the content is
 * for this server alone. Of a response only the beginning of a refusal is read.
 * @throws an Error that contains neither the path nor the password of the URL
 */
export const post = (what: Post, options: PostOptions): Promise<void> => deliver(what, options);

/** Like `post`, but sends a GET request, whose URL says everything. */
export const get = (url: URL, options: PostOptions): Promise<void> => deliver({ url }, options);

/** Sends to a sink, if it is configured. @returns a warning if that failed */
export async function trySink<Sink>(
  action: string,
  variable: string,
  sink: Sink | undefined,
  sendTo: (sink: Sink) => Promise<void>,
): Promise<string[]> {
  try {
    if (sink !== undefined) await sendTo(sink);
    return [];
  } catch (error) {
    return [`could not ${action} to ${variable}: ${formatError(error)}`];
  }
}

async function deliver(message: Message, options: PostOptions): Promise<void> {
  let last: unknown;
  const sendOnce = (): Promise<void> =>
    send(message, options).catch((error: unknown) => {
      last = error;
      throw error;
    });
  await retry(sendOnce, {
    attempts: MAX_ATTEMPTS,
    pauseMs: PAUSE_MS,
    shouldRetry,
    signal: options.signal,
  }).catch((error: unknown) => {
    // If the time is over during a pause, the failure before it says more.
    throw last ?? error;
  });
}

async function send(message: Message, options: PostOptions): Promise<void> {
  const { signal, proxies } = options;
  const { url, body, contentType, method = 'POST' } = message;
  const headers = {
    // Not compressed: a few bytes could come out as gigabytes.
    'accept-encoding': 'identity',
    ...(contentType !== undefined && { 'content-type': contentType }),
    ...toAuthorizationHeader(url),
  };
  const request = { headers, signal, ...(body === undefined ? { method: 'GET' } : { method, body }) };
  const response = await sendRequest(stripCredentials(url), request, createAgents(proxies)).catch(
    (error: unknown) => {
      throw noResponseError(url, error, options);
    },
  );
  try {
    const { statusCode = 0 } = response;
    if (statusCode < 200 || statusCode >= 300) throw await readRefusalError(url, response, options);
  } finally {
    response.destroy(); // the rest is not needed
  }
}

function noResponseError(url: URL, error: unknown, { signal, proxies, hidesUrl }: PostOptions): PostError {
  const host = hidesUrl ? 'the server' : url.host;
  if (signal.aborted) return new PostError(`${host} ${explainAbort(signal)}`, { isRetryable: false });
  const why =
    describeProxyFault(error, proxies) ??
    (hidesUrl ? (getErrorCode(error) ?? 'network error') : explainNetworkError(error));
  return new PostError(`${host} could not be reached: ${why}`, { isRetryable: true });
}

const explainAbort = ({ reason }: AbortSignal): string =>
  reason instanceof DOMException && reason.name === 'TimeoutError'
    ? `did not respond within ${SINK_TIMEOUT_MS / 1000} s`
    : 'did not respond before the run had to end';

async function readRefusalError(
  url: URL,
  response: IncomingMessage,
  { signal, hidesUrl }: PostOptions,
): Promise<PostError> {
  const host = hidesUrl ? 'the server' : url.host;
  const { statusCode: status = 0, headers } = response;
  if (status === 407) {
    return new PostError(`the proxy for ${host} ${WANTS_PASSWORD} (407)`, { isRetryable: false });
  }
  if (status < 300 || status >= 400) {
    const said = await readReason(response, signal);
    // Slack explains a refusal with a code such as `channel_is_archived`.
    const isCode = /^: [a-z]+(?:_[a-z]+)+$/.test(said) && !url.href.includes(said.slice(2));
    const reason = hidesUrl && !isCode ? '' : said;
    return new PostError(`${host} returned ${status}${reason}`, { isRetryable: status >= 500 });
  }
  const to = (hidesUrl ? undefined : URL.parse(headers.location ?? '', url.href)?.host) ?? 'another URL';
  const why = `${host} redirects to ${to} (${status}), which is not followed: use the final URL`;
  return new PostError(why, { isRetryable: false });
}

/** Returns the beginning of what the server says about its refusal; empty if nothing comes. */
async function readReason(response: IncomingMessage, signal: AbortSignal): Promise<string> {
  const head = await readHead(response, MAX_READ_BYTES, signal).catch(() => Buffer.alloc(0));
  const text = new TextDecoder().decode(head);
  const line = text.replaceAll(/\s+/g, ' ').trim().slice(0, MAX_REASON);
  return line === '' || line.startsWith('<') ? '' : `: ${line}`;
}

function stripCredentials(url: URL): URL {
  const bare = new URL(url);
  bare.username = '';
  bare.password = '';
  return bare;
}

function toAuthorizationHeader({ username, password }: URL): Record<string, string> {
  if (username === '' && password === '') return {};
  const text = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  return { authorization: `Basic ${Buffer.from(text).toString('base64')}` };
}

/** Returns why a connection failed: for a host with several addresses, why the first one did. */
function explainNetworkError(error: unknown): string {
  if (error instanceof AggregateError && error.errors.length > 0) return formatError(error.errors[0]);
  return formatError(error);
}
