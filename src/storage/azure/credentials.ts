import { createHmac } from 'node:crypto';
import type { AzureAccess, AzureIdentity } from '../../config/stores/azure-store.ts';
import type { Agents } from '../../util/http.ts';
import { tryParseJson } from '../../util/json.ts';
import type { Authorizer, RestRequest, RestResponse, ServerError } from '../rest/requests.ts';
import {
  type AccessToken,
  createTokenAuthorizer,
  NO_AUTHORIZATION,
  requestMetadataToken,
  requestTokenWithLibrary,
  type TokenServer,
} from '../rest/tokens.ts';
import { explainAzureTokenError, TRANSIENT_ENTRA_CODES } from './errors.ts';
import { findXmlText } from './xml.ts';

/** The API version. Emulators do not support the newest ones. */
const VERSION = '2021-12-02';
/** Azure Stack Hub refuses the newer version. This one has every request that is needed, but reports no immutability dates. */
const OLD_VERSION = '2017-11-09';
const RESOURCE = 'https://storage.azure.com/';

/** Creates the authorizer for the requests to a container. It also sets their API version. */
export function createAzureAuthorizer(access: AzureAccess, agents: Agents): Authorizer {
  const authorizer = createAuthorizer(access, agents);
  let version = VERSION;
  return {
    async getHeaders(request, signal) {
      const added = { 'x-ms-version': version };
      const headers = { ...request.headers, ...added };
      return { ...added, ...(await authorizer.getHeaders({ ...request, headers }, signal)) };
    },
    renew: (refused) => authorizer.renew(refused),
    downgrade(refused, response) {
      if (refused['x-ms-version'] === OLD_VERSION || !isVersionRefused(response)) return false;
      version = OLD_VERSION;
      return true;
    },
  };
}

/** The response to HEAD has no body that could name the header. */
function isVersionRefused({ status, headers, body }: RestResponse): boolean {
  if (status !== 400) return false;
  if (body.length === 0) return headers['x-ms-error-code'] === 'InvalidHeaderValue';
  return findXmlText(body.toString('utf8'), 'HeaderName') === 'x-ms-version';
}

function createAuthorizer({ credentials, proxies }: AzureAccess, agents: Agents): Authorizer {
  if (credentials.kind === 'key') {
    const { account, key } = credentials;
    return { ...NO_AUTHORIZATION, getHeaders: async (request) => signRequest(request, account, key) };
  }
  // A SAS token is a part of each URL.
  if (credentials.kind === 'sas') return NO_AUTHORIZATION;
  return createTokenAuthorizer(() => fetchToken(credentials, agents, proxies));
}

/** The headers that are signed by their position, not by their name. */
const POSITIONAL_HEADERS = [
  'content-encoding',
  'content-language',
  'content-length',
  'content-md5',
  'content-type',
  'date',
  'if-modified-since',
  'if-match',
  'if-none-match',
  'if-unmodified-since',
  'range',
];

/** Signs a request with the account's key. */
function signRequest({ method, url, headers, body }: RestRequest, account: string, key: Buffer) {
  const added = { 'x-ms-date': new Date().toUTCString() };
  const length = body === undefined ? 0 : Buffer.byteLength(body);
  const all: Readonly<Record<string, string>> = {
    ...headers,
    ...added,
    ...(length > 0 && { 'content-length': String(length) }),
  };
  const named = Object.entries(all)
    .filter(([name]) => name.startsWith('x-ms-'))
    .toSorted(([one], [other]) => (one < other ? -1 : 1))
    .map(([name, value]) => `${name}:${value}`);
  const query = [...url.searchParams]
    .toSorted(([one], [other]) => (one < other ? -1 : 1))
    .map(([name, value]) => `${name}:${value}`);
  const text = [
    method,
    ...POSITIONAL_HEADERS.map((name) => all[name] ?? ''),
    ...named,
    `/${account}${url.pathname}`,
    ...query,
  ].join('\n');
  const signature = createHmac('sha256', key).update(text).digest('base64');
  return { ...added, authorization: `SharedKey ${account}:${signature}` };
}

/** The statuses of a metadata server that is starting or being updated. */
const UPDATING = [404, 410];

async function fetchToken(
  identity: AzureIdentity,
  agents: Agents,
  proxies: AzureAccess['proxies'],
): Promise<AccessToken> {
  const server: TokenServer = {
    agents,
    proxies,
    variables: 'AZURE_AUTHORITY_HOST and AZURE_POD_IDENTITY_AUTHORITY_HOST',
    parseError,
    transientCodes: identity.kind === 'managed-identity' ? UPDATING : TRANSIENT_ENTRA_CODES,
    unreachableAdvice:
      'Outside Azure, set AZURE_STORAGE_CONNECTION_STRING, or AZURE_CLIENT_SECRET with AZURE_CLIENT_ID and AZURE_TENANT_ID',
    explain: (refused) => explainAzureTokenError(identity.kind, refused),
    parseToken,
  };
  if (identity.kind !== 'managed-identity') {
    const { runMsal } = await import('./msal.ts');
    return requestTokenWithLibrary(server, new URL(identity.authority), (send) =>
      runMsal(identity, `${RESOURCE}.default`, send),
    );
  }
  // Not with the library, which takes the host from `process.env`, and keeps one for both stores.
  const url = new URL(`${identity.host}/metadata/identity/oauth2/token`);
  url.searchParams.set('api-version', '2018-02-01');
  url.searchParams.set('resource', RESOURCE);
  if (identity.clientId !== undefined) url.searchParams.set('client_id', identity.clientId);
  return requestMetadataToken(server, { method: 'GET', url, headers: { metadata: 'true' } });
}

function parseError({ body }: RestResponse): ServerError {
  const { error, error_description: description } = Object(tryParseJson(body));
  return {
    name: typeof error === 'string' ? error : '',
    // The other lines are for Microsoft's support.
    message: typeof description === 'string' ? (description.split(/\r?\n/)[0] ?? '') : '',
  };
}

/** A metadata server writes the seconds as a string. */
function parseToken(body: Buffer): AccessToken | undefined {
  const { access_token: value, expires_in: seconds } = Object(tryParseJson(body));
  if (typeof value !== 'string' || value === '') return undefined;
  return { value, lifetimeSeconds: Number(seconds) || 0 };
}
