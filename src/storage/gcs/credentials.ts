import type { GcsAccess } from '../../config/stores/gcs-store.ts';
import type { GoogleKey } from '../../config/stores/google-key.ts';
import { type Agents, createAgents } from '../../util/http.ts';
import { tryParseJson } from '../../util/json.ts';
import type { Authorizer, RestRequest } from '../rest/requests.ts';
import {
  type AccessToken,
  createTokenAuthorizer,
  NO_AUTHORIZATION,
  readTokenFile,
  requestToken,
  signJwt,
  tokenFileError,
  type TokenServer,
} from '../rest/tokens.ts';
import { explainGoogleTokenError, explainMetadataError, parseGoogleError } from './errors.ts';

// Gets access tokens as Google's own libraries do. https://cloud.google.com/docs/authentication/application-default-credentials

const SCOPE = 'https://www.googleapis.com/auth/devstorage.read_write';
/** A token needs this scope to impersonate a service account. */
const PLATFORM_SCOPE = 'https://www.googleapis.com/auth/cloud-platform';
const EXCHANGE = 'urn:ietf:params:oauth:grant-type:token-exchange';

/** Creates the authorizer for the requests to a bucket. */
export function createGcsAuthorizer({ credentials, proxies }: GcsAccess, agents: Agents): Authorizer {
  switch (credentials.kind) {
    case 'none':
      return NO_AUTHORIZATION;
    case 'metadata': {
      const { host } = credentials;
      // Never through a proxy: it would respond with its own identity.
      const server = describeTokenServer(`the metadata server ${host}`, createAgents(undefined), undefined);
      const url = new URL(`http://${host}/computeMetadata/v1/instance/service-accounts/default/token`);
      const request: RestRequest = { method: 'GET', url, headers: { 'metadata-flavor': 'Google' } };
      return createTokenAuthorizer(() => requestToken({ ...server, explain: explainMetadataError }, request));
    }
    case 'key': {
      const { key } = credentials;
      return createTokenAuthorizer(() =>
        fetchToken(key, (url) => describeTokenServer(url.host, agents, proxies)),
      );
    }
    default:
      return credentials satisfies never;
  }
}

const describeTokenServer = (name: string, agents: Agents, proxies: GcsAccess['proxies']): TokenServer => ({
  name,
  agents,
  proxies,
  variables: 'GOOGLE_APPLICATION_CREDENTIALS and GCE_METADATA_HOST',
  parseError: parseGoogleError,
  unreachableAdvice: 'Outside Google Cloud, set GOOGLE_APPLICATION_CREDENTIALS',
  explain: explainGoogleTokenError,
  parseToken,
});

type DescribeServer = (url: URL) => TokenServer;

async function fetchToken(
  key: GoogleKey,
  describeServer: DescribeServer,
  scope = SCOPE,
): Promise<AccessToken> {
  const post = (address: string, fields: Record<string, string>): Promise<AccessToken> => {
    const url = new URL(address);
    const headers = { 'content-type': 'application/x-www-form-urlencoded' };
    const body = new URLSearchParams(fields).toString();
    return requestToken(describeServer(url), { method: 'POST', url, headers, body });
  };
  switch (key.type) {
    case 'service_account':
      return post(key.tokenUrl, {
        grant_type: 'urn:ietf:params:oauth:grant-type:jwt-bearer',
        assertion: signAssertion(key, scope),
      });
    case 'authorized_user':
      return post(key.tokenUrl, {
        grant_type: 'refresh_token',
        client_id: key.clientId,
        client_secret: key.clientSecret,
        refresh_token: key.refreshToken,
      });
    case 'external_account': {
      const federated = await post(key.tokenUrl, {
        grant_type: EXCHANGE,
        audience: key.audience,
        scope: key.impersonationUrl === undefined ? scope : PLATFORM_SCOPE,
        requested_token_type: 'urn:ietf:params:oauth:token-type:access_token',
        subject_token_type: key.subjectTokenType,
        subject_token: await readSubjectToken(key),
      });
      return key.impersonationUrl === undefined
        ? federated
        : impersonate(key.impersonationUrl, federated, describeServer, { scope: [scope] });
    }
    case 'impersonated_service_account': {
      const source = await fetchToken(key.source, describeServer, PLATFORM_SCOPE);
      const delegates = key.delegates.map((one) =>
        one.includes('/') ? one : `projects/-/serviceAccounts/${one}`,
      );
      return impersonate(key.impersonationUrl, source, describeServer, { scope: [scope], delegates });
    }
    default:
      return key satisfies never;
  }
}

/** https://developers.google.com/identity/protocols/oauth2/service-account */
function signAssertion(key: Extract<GoogleKey, { type: 'service_account' }>, scope: string): string {
  const now = Math.floor(Date.now() / 1000);
  const claims = { iss: key.email, scope, aud: key.tokenUrl, iat: now, exp: now + 3600 };
  return signJwt({ kid: key.keyId }, claims, key.privateKey);
}

async function impersonate(
  address: string,
  { value }: AccessToken,
  describeServer: DescribeServer,
  fields: object,
): Promise<AccessToken> {
  const url = new URL(address);
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${value}` };
  const body = JSON.stringify(fields);
  return requestToken(describeServer(url), { method: 'POST', url, headers, body });
}

type FederationKey = Extract<GoogleKey, { type: 'external_account' }>;

async function readSubjectToken({ tokenFile, tokenField }: FederationKey): Promise<string> {
  const variable = 'the file of GOOGLE_APPLICATION_CREDENTIALS';
  const text = await readTokenFile(tokenFile, variable);
  if (tokenField === undefined) return text;
  const token: unknown = Object(tryParseJson(text))[tokenField];
  if (typeof token === 'string' && token !== '') return token;
  throw tokenFileError(tokenFile, variable, `has no field ${tokenField}. Check what writes it`);
}

/** Parses a token. The API that impersonates accounts has other field names, and an expiry time instead of a lifetime. */
function parseToken(body: Buffer): AccessToken | undefined {
  const { access_token: token, expires_in: seconds, accessToken, expireTime } = Object(tryParseJson(body));
  if (typeof token === 'string' && token !== '')
    return { value: token, lifetimeSeconds: typeof seconds === 'number' ? seconds : 0 };
  if (typeof accessToken !== 'string' || accessToken === '') return undefined;
  return { value: accessToken, lifetimeSeconds: (Date.parse(String(expireTime)) - Date.now()) / 1000 || 0 };
}
