import type { GcsAccess, GoogleKey } from '../../config/stores/gcs-store.ts';
import type { Agents } from '../../util/http.ts';
import { tryParseJson } from '../../util/json.ts';
import type { Authorizer, RestRequest } from '../rest/requests.ts';
import {
  type AccessToken,
  createTokenAuthorizer,
  NO_AUTHORIZATION,
  requestMetadataToken,
  requestToken,
  requestTokenWithLibrary,
  type TokenServer,
} from '../rest/tokens.ts';
import { explainGoogleTokenError, explainMetadataError, parseGoogleError } from './errors.ts';

// https://cloud.google.com/docs/authentication/application-default-credentials

const SCOPE = 'https://www.googleapis.com/auth/devstorage.read_write';
/** A token needs this scope to impersonate a service account. */
const PLATFORM_SCOPE = 'https://www.googleapis.com/auth/cloud-platform';

/** Creates the authorizer for the requests to a bucket. */
export function createGcsAuthorizer({ credentials, proxies }: GcsAccess, agents: Agents): Authorizer {
  if (credentials.kind === 'none') return NO_AUTHORIZATION;
  const server: TokenServer = {
    agents,
    proxies,
    variables: 'GOOGLE_APPLICATION_CREDENTIALS and GCE_METADATA_HOST',
    parseError: parseGoogleError,
    unreachableAdvice: 'Outside Google Cloud, set GOOGLE_APPLICATION_CREDENTIALS',
    explain: credentials.kind === 'key' ? explainGoogleTokenError : explainMetadataError,
    parseToken,
  };
  if (credentials.kind === 'key')
    return createTokenAuthorizer(() => fetchToken(server, credentials.key, SCOPE));
  // Not with the library, which takes the host from `process.env` and sends this request through HTTPS_PROXY.
  const url = new URL(
    `http://${credentials.host}/computeMetadata/v1/instance/service-accounts/default/token`,
  );
  const request: RestRequest = { method: 'GET', url, headers: { 'metadata-flavor': 'Google' } };
  return createTokenAuthorizer(() => requestMetadataToken(server, request));
}

async function fetchToken(server: TokenServer, key: GoogleKey, scope: string): Promise<AccessToken> {
  if (key.type !== 'impersonated_service_account') {
    const { runGoogleAuth } = await import('./google-auth.ts');
    return requestTokenWithLibrary(server, new URL(key.tokenUrl), (send) => runGoogleAuth(key, scope, send));
  }
  // Not with the library's `Impersonated`, which always prints a warning to the console.
  const { value } = await fetchToken(server, key.source, PLATFORM_SCOPE);
  const delegates = key.delegates.map((one) =>
    one.includes('/') ? one : `projects/-/serviceAccounts/${one}`,
  );
  return requestToken(server, {
    method: 'POST',
    url: new URL(key.impersonationUrl),
    headers: { 'content-type': 'application/json', authorization: `Bearer ${value}` },
    body: JSON.stringify({ scope: [scope], delegates }),
  });
}

/** Parses a token. The API that impersonates accounts has other field names, and an expiry time instead of a lifetime. */
function parseToken(body: Buffer): AccessToken | undefined {
  const { access_token: token, expires_in: seconds, accessToken, expireTime } = Object(tryParseJson(body));
  if (typeof token === 'string' && token !== '')
    return { value: token, lifetimeSeconds: typeof seconds === 'number' ? seconds : 0 };
  if (typeof accessToken !== 'string' || accessToken === '') return undefined;
  return { value: accessToken, lifetimeSeconds: (Date.parse(String(expireTime)) - Date.now()) / 1000 || 0 };
}
