import { formatError } from '../errors.ts';
import { poll, retry, withTimeout } from '../util/async.ts';
import { readBounded, TooManyBytes } from '../util/bounded.ts';
import { formatServerText } from '../util/format.ts';
import { type Agents, createAgents, sendRequest } from '../util/http.ts';
import { getString, stripObjects, tryParseJson } from '../util/json.ts';
import { type ApiAccess, readConfigFile } from './files.ts';

/** The format of a response: complete objects, a table's rows without the objects, or only the metadata of objects. */
type Shape = 'object' | 'rows' | 'metadata';

export interface ApiResponse {
  status: number;
  /** The parsed body. Undefined if it is not JSON. */
  body: unknown;
  /** The reason for a refusal, in one line. Empty if the request succeeded. */
  message: string;
}

/** A connection to an API server. It only sends reads. */
export interface Api extends Disposable {
  /** Sends a request once. The response may have any status. @throws NoResponse; the signal's reason */
  getOnce(path: string, shape?: Shape): Promise<ApiResponse>;
  /** Like `getOnce`, but retries if there was no response or the server was too busy. */
  get(path: string, shape?: Shape): Promise<ApiResponse>;
}

/** The server sent no complete response. The message says why. */
export class NoResponse extends Error {}

/** The response is longer than the limit. A retry would not help, a smaller page may. */
export class TooLong extends NoResponse {}

const ACCEPT: Record<Shape, string> = {
  object: 'application/json',
  rows: 'application/json;as=Table;g=meta.k8s.io;v=v1',
  metadata: 'application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1',
};

const TIMEOUT_MS = 60_000;
/** Far more than a page of five hundred rows normally has. */
const MAX_BYTES = 8 * 2 ** 20;
const MAX_MESSAGE = 400;
const ATTEMPTS = 4;
const PAUSE_MS = 500;

/** Opens an API. It connects with the first request: the server writes the file of its CA only when it starts. */
export function openApi({ server, caFile, token }: ApiAccess, signal: AbortSignal): Api {
  let agents: Agents | undefined;
  const getOnce = async (path: string, shape: Shape = 'object'): Promise<ApiResponse> => {
    const headers = { accept: ACCEPT[shape], authorization: `Bearer ${token}` };
    try {
      agents ??= createAgents(undefined, {
        keepAlive: true,
        ca: (await readConfigFile(caFile, signal)).toString(),
      });
      const current = agents;
      const work = async (limited: AbortSignal): Promise<ApiResponse> => {
        const response = await sendRequest(new URL(path, server), { headers, signal: limited }, current);
        return parseResponse(response.statusCode ?? 0, await readBounded(response, MAX_BYTES, limited));
      };
      return await withTimeout(TIMEOUT_MS, timeoutError, work, signal);
    } catch (error) {
      signal.throwIfAborted();
      const Kind = error instanceof TooManyBytes ? TooLong : NoResponse;
      throw new Kind(formatError(error), { cause: error });
    }
  };
  return {
    getOnce,
    get: (path, shape) => retryRequest(() => getOnce(path, shape), signal),
    [Symbol.dispose]: () => agents?.httpsAgent.destroy(),
  };
}

const timeoutError = (): Error => new Error(`no response within ${TIMEOUT_MS / 1000} s`);

const shouldRetry = (error: Error): boolean => error instanceof NoResponse && !(error instanceof TooLong);

function retryRequest(getOnce: () => Promise<ApiResponse>, signal: AbortSignal): Promise<ApiResponse> {
  const send = async (attempt: number): Promise<ApiResponse> => {
    const response = await getOnce();
    // The server has too many requests, or its cache is not filled yet.
    if (response.status === 429 && attempt < ATTEMPTS) throw new NoResponse(response.message);
    return response;
  };
  return retry(send, { attempts: ATTEMPTS, pauseMs: PAUSE_MS, shouldRetry, signal });
}

function parseResponse(status: number, bytes: Buffer): ApiResponse {
  const text = bytes.toString();
  // `/readyz` and proxies send plain text.
  const body = tryParseJson(text);
  const reason = getString(body, 'message') || (body === undefined ? text : '');
  const line = formatServerText(stripObjects(reason), MAX_MESSAGE);
  return { status, body, message: status < 400 ? '' : line || `status ${status}` };
}

/** The API server did not get ready in time. The message says why not. */
export class NeverReady extends Error {}

const POLL_MS = 250;

/**
 * All checks of `/readyz` except the two that never succeed with a wrong encryption key: a drill must find out which
 * objects that key makes unreadable. Older servers ignore the name of the second one.
 */
const READY = '/readyz?exclude=informer-sync&exclude=poststarthook/storage-readiness';
/** How long the APIs of custom resources may take after the first response. */
const SETTLE_MS = 30_000;

/**
 * Waits until the API server responds, and then a while until it is ready. It is no failure if it does not get ready: what
 * is missing then shows in what it serves.
 * @throws NeverReady if it does not respond in time; the signal's reason
 */
export async function waitForApi(api: Api, timeoutMs: number, signal: AbortSignal): Promise<void> {
  await waitForCheck(api, '/readyz/ping', timeoutMs, signal);
  await waitForCheck(api, READY, SETTLE_MS, signal).catch((error: unknown) => {
    if (!(error instanceof NeverReady)) throw error;
  });
}

async function waitForCheck(api: Api, path: string, timeoutMs: number, signal: AbortSignal): Promise<void> {
  let last = 'it does not respond';
  const wait = async (limited: AbortSignal): Promise<void> => {
    for await (const _ of poll({ pauseMs: POLL_MS, signal: limited })) {
      const { status, message } = await api.getOnce(path).catch((error: unknown) => {
        if (!(error instanceof NoResponse)) throw error;
        return { status: 0, message: error.message };
      });
      if (status === 200) return;
      last = message;
    }
  };
  await withTimeout(timeoutMs, () => new NeverReady(last), wait, signal);
}
