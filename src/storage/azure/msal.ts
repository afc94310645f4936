import { hash } from 'node:crypto';
import { ConfidentialClientApplication, type INetworkModule, type NodeAuthOptions } from '@azure/msal-node';
import type { AzureIdentity } from '../../config/stores/azure-store.ts';
import { readTokenFile, type SendTokenRequest } from '../rest/tokens.ts';

type Application = Exclude<AzureIdentity, { kind: 'managed-identity' }>;

/** Makes Microsoft's authentication library request a token for an application. */
export async function runMsal(
  identity: Application,
  scope: string,
  send: SendTokenRequest,
): Promise<unknown> {
  const tenant = encodeURIComponent(identity.tenantId);
  // AD FS, as on Azure Stack Hub, has no version in its path.
  const path = tenant.toLowerCase() === 'adfs' ? 'oauth2/token' : 'oauth2/v2.0/token';
  const url = new URL(`${identity.authority}/${tenant}/${path}`);
  const networkClient: INetworkModule = {
    sendGetRequestAsync: () => Promise.reject(new Error('the library may only request a token')),
    async sendPostRequestAsync(_, { headers = {}, body = '' } = {}) {
      const lowercase = Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]);
      const json = await send({ method: 'POST', url, headers: Object.fromEntries(lowercase), body });
      return { status: 200, headers: {}, body: JSON.parse(json.toString()) };
    },
  };
  const auth: NodeAuthOptions = {
    clientId: identity.clientId,
    // Only a name, which must start with https://. With the next two options, the library sends no discovery requests.
    authority: `https://${url.host}/${tenant}`,
    knownAuthorities: [url.host],
    authorityMetadata: JSON.stringify({
      token_endpoint: url.href,
      authorization_endpoint: url.href,
      issuer: url.href,
      jwks_uri: url.href,
    }),
    ...(await readProof(identity)),
  };
  const application = new ConfidentialClientApplication({ auth, system: { networkClient } });
  // A region from the environment could make the library query the metadata server.
  return application.acquireTokenByClientCredential({
    scopes: [scope],
    azureRegion: 'DisableMsalForceRegion',
  });
}

async function readProof(identity: Application): Promise<Partial<NodeAuthOptions>> {
  if (identity.kind === 'secret') return { clientSecret: identity.secret };
  if (identity.kind === 'federated')
    return { clientAssertion: await readTokenFile(identity.tokenFile, 'AZURE_FEDERATED_TOKEN_FILE') };
  const { certificate, key, chain = [] } = identity;
  return {
    clientCertificate: {
      // SHA-1, because older versions of AD FS do not support SHA-256.
      thumbprint: hash('sha1', certificate.raw),
      privateKey: key.export({ type: 'pkcs8', format: 'pem' }),
      x5c: chain.map(String).join(''),
    },
  };
}
