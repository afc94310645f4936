import { Failure, formatError } from '../../errors.ts';
import { withAbort } from '../../util/async.ts';
import { readRegular } from '../../util/bounded.ts';
import { type Agents, createAgents, type Proxies } from '../../util/http.ts';
import { sanitizeDetail } from '../object-store/errors.ts';
import { type Explanation, StoreError } from '../store.ts';
import { type ErrorExplainer, toStoreError, unexpectedResponseError } from './errors.ts';
import {
  type Authorizer,
  type HttpStatusError,
  requestWithRetries,
  type RestClient,
  type RestRequest,
} from './requests.ts';

/** A token that a cloud issues for credentials, and that is sent with each request. */
export interface AccessToken {
  readonly value: string;
  readonly lifetimeSeconds: number;
}

/** How long before it expires a token is renewed: a request may wait, and clocks differ. */
const RENEW_BEFORE_MS = 5 * 60_000;
/** A server that refuses a token that is younger than this refuses the next one, too. */
const MIN_AGE_TO_RENEW_MS = 60_000;

/**
 * Authorises requests with a token that is cached until it expires.
 * @param fetchToken fetches the next token; the signal of one request never aborts it, because others wait for it, too
 */
export function createTokenAuthorizer(fetchToken: () => Promise<AccessToken>): Authorizer {
  let current: Promise<AccessToken> | undefined;
  let value = '';
  let fetchedAt = 0;
  let renewAt = 0;

  async function fetchNext(): Promise<AccessToken> {
    const token = await fetchToken();
    value = token.value;
    fetchedAt = performance.now();
    // Some servers return a cached token that expires soon. It is still used for a second.
    renewAt = fetchedAt + Math.max(token.lifetimeSeconds * 1000 - RENEW_BEFORE_MS, 1000);
    return token;
  }

  return {
    async getHeaders(_request, signal) {
      if (current !== undefined && renewAt > 0 && performance.now() >= renewAt) current = undefined;
      if (current === undefined) {
        renewAt = 0;
        current = fetchNext();
        current.catch(() => {
          current = undefined;
        });
      }
      const token = await withAbort(current, signal);
      return { authorization: `Bearer ${token.value}` };
    },
    renew({ authorization }) {
      // Another request has renewed it meanwhile.
      if (current === undefined || authorization !== `Bearer ${value}`) return true;
      if (performance.now() - fetchedAt < MIN_AGE_TO_RENEW_MS) return false;
      current = undefined;
      return true;
    },
  };
}

/** The authorizer for emulators, which need no credentials. */
export const NO_AUTHORIZATION: Authorizer = {
  getHeaders: async () => ({}),
  renew: () => false,
};

/** The timeout for all attempts together. A metadata server may not be ready in the first seconds of a pod. */
const TOKEN_TIMEOUT_MS = 60_000;
const MAX_TOKEN_BYTES = 2 ** 16;

/** The token servers of one cloud. */
export interface TokenServer {
  readonly agents: Agents;
  readonly proxies: Proxies | undefined;
  /** The variables that decide which server and which identity are used. */
  readonly variables: string;
  readonly parseError: RestClient['parseError'];
  readonly transientCodes?: RestClient['transientCodes'];
  /** The advice if the server does not respond. */
  readonly unreachableAdvice: string;
  /** Explains a refusal; undefined if it may be transient. */
  explain(refused: HttpStatusError): Explanation | undefined;
  /** Reads the token in a response; undefined if there is none. */
  parseToken(body: Buffer): AccessToken | undefined;
}

const ACTION = 'get credentials for the store from';

/** Requests a token from a metadata server. Never through a proxy: it would respond with its own identity. */
export function requestMetadataToken(server: TokenServer, request: RestRequest): Promise<AccessToken> {
  const direct = { ...server, agents: createAgents(undefined), proxies: undefined };
  return requestToken(direct, request, `the metadata server ${request.url.host}`);
}

/** Sends a token request that a library has built, and returns the JSON of the response. @throws StoreError */
export type SendTokenRequest = (request: RestRequest) => Promise<Buffer>;

/**
 * Lets a vendor's library build the token requests, and returns the token of the last one. This client sends them, because
 * the libraries have other rules for proxies, no size limit, and errors that can contain secrets.
 * @param url the first server, for messages
 * @throws Failure
 */
export async function requestTokenWithLibrary(
  server: TokenServer,
  url: URL,
  runLibrary: (send: SendTokenRequest) => Promise<unknown>,
): Promise<AccessToken> {
  let last: Promise<TokenResponse> | undefined;
  try {
    await runLibrary(async (request) => (await (last = requestToken(server, request))).body);
    if (last === undefined) throw new Error('the library sent no request');
    return await last;
  } catch (error) {
    await last; // throws the error of a failed request, which the library may have replaced
    if (error instanceof Failure) throw error;
    const why = `the credentials cannot be used (${sanitizeDetail(formatError(error))})`;
    throw new StoreError('access', `could not ${ACTION} ${url.host}: ${why}`, 'Check the credentials', error);
  }
}

type TokenResponse = AccessToken & { readonly body: Buffer };

/**
 * @param name the server's name, for messages
 * @throws StoreError
 */
export async function requestToken(
  server: TokenServer,
  request: RestRequest,
  name = request.url.host,
): Promise<TokenResponse> {
  const { agents, parseError, transientCodes = [] } = server;
  const client: RestClient = { agents, authorizer: NO_AUTHORIZATION, parseError, transientCodes };
  const description = { action: ACTION, target: name, permission: '' };
  const explainer: ErrorExplainer = {
    service: 'a token server',
    addressVariables: server.variables,
    proxies: server.proxies,
    explain: (_, refused) => server.explain(refused),
  };
  const timeout = AbortSignal.timeout(TOKEN_TIMEOUT_MS);
  try {
    const { body } = await requestWithRetries(client, request, timeout);
    const token = server.parseToken(body);
    if (token !== undefined) return { ...token, body };
  } catch (error) {
    if (!timeout.aborted) throw toStoreError(explainer, description, error);
    throw new StoreError(
      'unreachable',
      `could not ${ACTION} ${name}: it did not respond within ${TOKEN_TIMEOUT_MS / 1000} s`,
      server.unreachableAdvice,
      error,
    );
  }
  throw unexpectedResponseError(explainer, description, 'its response has no token');
}

/**
 * Reads the file with the cluster's token. Call it for each request, because kubelet renews it.
 * @param variable names the file, directly or in another one
 */
export async function readTokenFile(path: string, variable: string): Promise<string> {
  let token: string;
  try {
    token = (await readRegular(path, MAX_TOKEN_BYTES, AbortSignal.timeout(TOKEN_TIMEOUT_MS)))
      .toString('utf8')
      .trim();
  } catch (error) {
    throw tokenFileError(
      path,
      variable,
      `cannot be read (${formatError(error)}). Check whether it is mounted`,
      error,
    );
  }
  if (token === '') throw tokenFileError(path, variable, 'is empty. Check what writes it');
  return token;
}

export const tokenFileError = (path: string, variable: string, why: string, cause?: unknown): Failure =>
  new Failure(
    'configuration',
    'store-credentials-missing',
    `could not get credentials for the store: the file ${path}, named in ${variable}, ${why}`,
    { cause },
  );
