import type { IncomingMessage } from 'node:http';
import { findWebhookSecrets } from '../config/secrets.ts';
import { type Diagnostic, formatError, getErrorCode, withCode } from '../errors.ts';
import { pause, retry } from '../util/async.ts';
import { readHead } from '../util/bounded.ts';
import { formatServerText } from '../util/format.ts';
import {
  adviseOnServiceName,
  createAgents,
  describeProxyFault,
  isConnectError,
  type Proxies,
  sendRequest,
  WANTS_PASSWORD,
} from '../util/http.ts';
import { getAt, getString, tryParseJson } from '../util/json.ts';
import { createRedactor } from '../util/redact.ts';
import { ADD_CA, UNKNOWN_ISSUER } from '../util/trust.ts';
import packageJson from '../../package.json' with { type: 'json' };

interface Message {
  url: URL;
  /** The default is POST. */
  method?: 'GET' | 'PUT';
  body?: string;
  contentType?: string;
}

export interface PostOptions {
  /** Ends the request and the pauses between attempts. */
  signal: AbortSignal;
  proxies?: Proxies | undefined;
  /** The limit for all pauses together. The default is SINK_TIMEOUT_MS. */
  maxWaitMs?: number;
  /** Keeps the host, and whatever the server may have quoted from the URL, out of errors. A success can contain an error. */
  isChat?: boolean;
  /** The configured URL, if its path is secret. It is redacted from what the server responds. */
  secretUrl?: URL;
  /** Says what the server did instead, if the beginning of a successful response shows that it has refused the request. */
  findRefusal?: (body: string) => string | undefined;
}

/**
 * The limit for one attempt, including the wait for a connection, and for all attempts of the metrics and the heartbeat. A sink that
 * hangs must not keep a run from ending.
 */
export const SINK_TIMEOUT_MS = 10_000;
const MAX_ATTEMPTS = 3;
const PAUSE_MS = 500;
const CONNECT_POLICY = {
  attempts: Infinity,
  pauseMs: PAUSE_MS,
  maxPauseMs: PAUSE_MS,
  shouldRetry: isConnectError,
};
/** Node's codes for a rejected certificate, or a server without TLS. Another attempt would fail in the same way. */
const TLS_ERROR = /CERT|SELF_SIGNED|^(INVALID_|UNABLE_TO_|ERR_TLS|ERR_SSL|EPROTO)/;
const MAX_REASON = 200;
/** How much of a response is read: enough for what is shown of it. */
const MAX_READ_BYTES = 4096;

class PostError extends Error {
  readonly isRetryable: boolean;
  /** The pause that the server asks for. */
  readonly retryAfterMs: number;

  constructor(message: string, { isRetryable = false, retryAfterMs = 0 } = {}) {
    super(message);
    this.isRetryable = isRetryable;
    this.retryAfterMs = retryAfterMs;
  }
}

/**
 * Sends a request; up to three times if the connection breaks, or after a status of 408, 429 or 5xx. Keeps trying to
 * connect until the timeout. Never follows a redirect: the content is for this server alone. Only the beginning of a
 * response is read.
 * @throws an Error that contains neither the path nor the password of the URL
 */
export async function post(message: Message, options: PostOptions): Promise<void> {
  let { maxWaitMs: leftMs = SINK_TIMEOUT_MS } = options;
  for (let attempt = 1; ; attempt += 1) {
    const signal = AbortSignal.any([options.signal, AbortSignal.timeout(SINK_TIMEOUT_MS)]);
    try {
      return await send(message, { ...options, signal });
    } catch (error) {
      if (!(error instanceof PostError && error.isRetryable) || attempt === MAX_ATTEMPTS) throw error;
      const pauseMs = error.retryAfterMs || PAUSE_MS * attempt;
      leftMs -= pauseMs;
      if (leftMs < 0) throw error;
      // If the time is over during the pause, the failure before it says more.
      await pause(pauseMs, options.signal).catch(() => Promise.reject(error));
    }
  }
}

/** Sends to a sink, if it is configured. @returns a warning if that failed */
export async function trySink<Sink>(
  action: string,
  variable: string,
  sink: Sink | undefined,
  sendTo: (sink: Sink) => Promise<void>,
): Promise<Diagnostic[]> {
  try {
    if (sink !== undefined) await sendTo(sink);
    return [];
  } catch (error) {
    return [withCode('sink-failed', `could not ${action} to ${variable}: ${formatError(error)}`)];
  }
}

async function send(message: Message, options: PostOptions): Promise<void> {
  const { signal, proxies } = options;
  const { url, body, contentType, method = 'POST' } = message;
  const headers = {
    // Firewalls in front of some services refuse a request without it.
    'user-agent': `etcd-upkeep/${packageJson.version}`,
    // Not compressed: a few bytes could come out as gigabytes.
    'accept-encoding': 'identity',
    ...(contentType !== undefined && { 'content-type': contentType }),
    ...toAuthorizationHeader(url),
  };
  const request = { headers, signal, method, ...(body !== undefined && { body }) };
  let refusal: unknown;
  const connectAndSend = (): Promise<IncomingMessage> =>
    sendRequest(stripCredentials(url), request, createAgents(proxies)).catch((error: unknown) => {
      if (!signal.aborted) refusal = isConnectError(error) ? error : undefined;
      throw error;
    });
  const response = await retry(connectAndSend, { ...CONNECT_POLICY, signal }).catch((error: unknown) => {
    // If the time is over, the last refusal says more than the timeout.
    throw noResponseError(url, refusal ?? error, options);
  });
  try {
    const { statusCode = 0 } = response;
    if (statusCode < 200 || statusCode >= 300) throw await readRefusalError(url, response, options);
    if (options.isChat) checkChatResponse(url, tryParseJson(await readBeginning(response, signal)));
    const ignored = options.findRefusal?.(await readBeginning(response, signal));
    if (ignored !== undefined) throw new PostError(`${url.host} ${ignored}`);
  } finally {
    response.destroy(); // the rest is not needed
  }
}

function noResponseError(url: URL, error: unknown, { signal, proxies, isChat }: PostOptions): PostError {
  const host = isChat ? 'the server' : url.host;
  if (signal.aborted && !isConnectError(error)) return new PostError(`${host} ${explainAbort(signal)}`);
  // For a host with several addresses, the first one's error is enough.
  const first: unknown = error instanceof AggregateError ? (error.errors[0] ?? error) : error;
  const code = getErrorCode(error) ?? 'network error';
  if (UNKNOWN_ISSUER.test(code))
    return new PostError(`the certificate of ${host} is not trusted (${code}). ${ADD_CA}`);
  const fault = isChat ? code : formatError(first);
  const advice = error instanceof Error ? adviseOnServiceName(error) : undefined;
  const why = describeProxyFault(error, proxies) ?? (advice ? `${fault}. ${advice}` : fault);
  const isRetryable = !isConnectError(error) && !TLS_ERROR.test(code);
  return new PostError(`${host} could not be reached: ${why}`, { isRetryable });
}

const explainAbort = ({ reason }: AbortSignal): string =>
  reason instanceof DOMException && reason.name === 'TimeoutError'
    ? `did not respond within ${SINK_TIMEOUT_MS / 1000} s`
    : 'did not respond before the run had to end';

async function readRefusalError(
  url: URL,
  response: IncomingMessage,
  { signal, isChat, secretUrl }: PostOptions,
): Promise<PostError> {
  const host = isChat ? 'the server' : url.host;
  const { statusCode: status = 0, headers } = response;
  if (status === 407) return new PostError(`the proxy for ${host} ${WANTS_PASSWORD} (407)`);
  if (status < 300 || status >= 400) {
    const { text: redact } = createRedactor(findWebhookSecrets(secretUrl?.href ?? ''));
    const said = formatServerText(redact(await readBeginning(response, signal)), MAX_REASON);
    // Slack explains a refusal with a code such as `channel_is_archived`.
    const isCode = /^[a-z]+(?:_[a-z]+)+$/.test(said) && !url.href.includes(said);
    const isShown = isChat ? isCode : /^[^<]/.test(said);
    const retryAfterMs = parseRetryAfter(headers['retry-after']);
    const wait = retryAfterMs > 0 ? ` (retry after ${Math.ceil(retryAfterMs / 1000)} s)` : '';
    return new PostError(`${host} returned ${status}${wait}${isShown ? `: ${said}` : ''}`, {
      isRetryable: status >= 500 || status === 408 || status === 429,
      retryAfterMs,
    });
  }
  const to = (isChat ? undefined : URL.parse(headers.location ?? '', url.href)?.host) ?? 'another URL';
  return new PostError(`${host} redirects to ${to} (${status}), which is not followed: use the final URL`);
}

/** Converts seconds or a date to milliseconds from now; 0 if the header is missing or invalid. */
const parseRetryAfter = (header = ''): number =>
  Math.max(0, (/^[\d.]+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now()) || 0);

/** Feishu (`code`), DingTalk and WeCom (`errcode`) refuse a message with status 200. @throws PostError */
function checkChatResponse(url: URL, body: unknown): void {
  const code = getAt(body, 'errcode') ?? getAt(body, 'code');
  // Other receivers report a success as 1 or 200.
  if (typeof code !== 'number' || (code >= 0 && code < 300)) return;
  // Only the leading words are shown, because the rest may quote the URL.
  const said = getString(body, 'errmsg') || getString(body, 'msg');
  const [words = ''] = /^(?:[A-Za-z][a-z]{0,11}(?: |$|(?=[,;]))){1,20}/.exec(said) ?? [];
  const isShown =
    words !== '' && !words.split(' ').some((word) => word.length > 7 && url.href.includes(word));
  throw new PostError(
    `the server refused the message with error ${code}${isShown ? `: ${words.trim()}` : ''}. Check the URL, and the security settings of the bot`,
  );
}

/** Returns the beginning of a response; empty if nothing comes. */
const readBeginning = (response: IncomingMessage, signal: AbortSignal): Promise<string> =>
  readHead(response, MAX_READ_BYTES, signal).then(String, () => '');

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
