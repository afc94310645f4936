import { type AuthClient, gaxios, IdentityPoolClient, JWT, UserRefreshClient } from 'google-auth-library';
import type { FederationKey, SourceKey } from '../../config/stores/gcs-store.ts';
import { tryParseJson } from '../../util/json.ts';
import { readTokenFile, type SendTokenRequest, tokenFileError } from '../rest/tokens.ts';

/** Makes google-auth-library request a token. Not with its `GoogleAuth`, which searches the environment and the network. */
export const runGoogleAuth = (key: SourceKey, scope: string, send: SendTokenRequest): Promise<unknown> =>
  createAuthClient(key, scope, send).getAccessToken();

function createAuthClient(key: SourceKey, scope: string, send: SendTokenRequest): AuthClient {
  const { tokenUrl } = key;
  if (key.type === 'service_account') {
    return new JWT({
      email: key.email,
      key: key.privateKey.export({ type: 'pkcs8', format: 'pem' }),
      scopes: scope,
      // The library ignores the `token_uri` of the file.
      additionalClaims: { aud: tokenUrl },
      transporter: createTransporter((request) => send({ ...request, url: new URL(tokenUrl) })),
    });
  }
  const transporter = createTransporter(send);
  if (key.type === 'authorized_user') {
    const { clientId, clientSecret, refreshToken } = key;
    const endpoints = { oauth2TokenUrl: tokenUrl };
    return new UserRefreshClient({ clientId, clientSecret, refreshToken, endpoints, transporter });
  }
  const client = new IdentityPoolClient({
    audience: key.audience,
    subject_token_type: key.subjectTokenType,
    token_url: tokenUrl,
    subject_token_supplier: { getSubjectToken: () => readSubjectToken(key) },
    ...(key.impersonationUrl !== undefined && { service_account_impersonation_url: key.impersonationUrl }),
    scopes: [scope],
    transporter,
  });
  // The library does not pass the transporter on to its client for STS.
  client['stsCredential']['transporter'] = transporter;
  return client;
}

/** Replaces the library's HTTP client, including its retries and its debug log, which would show tokens. */
function createTransporter(send: SendTokenRequest): gaxios.Gaxios {
  const transporter = new gaxios.Gaxios();
  transporter.request = async ({ url: address = '', headers, data } = {}) => {
    const config = { url: new URL(address), headers: new Headers(headers) };
    const isForm = data instanceof URLSearchParams;
    config.headers.set('content-type', isForm ? 'application/x-www-form-urlencoded' : 'application/json');
    const body = isForm ? data.toString() : JSON.stringify(data);
    const json = await send({
      method: 'POST',
      url: config.url,
      headers: Object.fromEntries(config.headers),
      body,
    });
    return Object.assign(new Response(), { config, data: JSON.parse(json.toString()) });
  };
  return transporter;
}

async function readSubjectToken({ tokenFile, tokenField }: FederationKey): Promise<string> {
  const variable = 'the file of GOOGLE_APPLICATION_CREDENTIALS';
  const text = await readTokenFile(tokenFile, variable);
  if (tokenField === undefined) return text;
  const token: unknown = Object(tryParseJson(text))[tokenField];
  if (typeof token === 'string' && token !== '') return token;
  throw tokenFileError(tokenFile, variable, `has no field ${tokenField}. Check what writes it`);
}
