import type { AzureIdentity } from '../../config/stores/azure-store.ts';
import type { HttpStatusError } from '../rest/requests.ts';
import { type AccessErrorPatterns, type Explanation, findAccessError } from '../store.ts';

/** Entra ID's errors by their AADSTS code. The field `error` is too general: a wrong tenant is an `invalid_request`. */
const ENTRA: AccessErrorPatterns = [
  [
    /AADSTS(90002|900021|900023)\b/,
    'Microsoft Entra ID cannot find the tenant',
    'Check AZURE_TENANT_ID. For a national cloud, also set AZURE_AUTHORITY_HOST',
  ],
  [/AADSTS700016\b/, 'the tenant has no such application', 'Check AZURE_CLIENT_ID and AZURE_TENANT_ID'],
  [
    /AADSTS7000215\b/,
    'the client secret is wrong',
    "Set AZURE_CLIENT_SECRET to the secret's value, not to its ID",
  ],
  [
    /AADSTS7000222\b/,
    'Azure does not accept the secret or the token',
    'Create a new client secret, and set it in AZURE_CLIENT_SECRET',
  ],
  [
    /AADSTS700027\b/,
    'the application does not have this certificate, or the certificate has expired',
    'Upload the certificate in AZURE_CLIENT_CERTIFICATE_PATH to the application',
  ],
  [
    /AADSTS(70021|70025|70021[1-3])\b/,
    'no federated credential of the identity matches the token of this pod',
    'Compare its issuer, subject and audience with the service account',
  ],
  [
    /AADSTS700024\b/,
    'the token or the signed assertion has expired, or is not valid yet',
    "Check this node's clock. A token file must be a projected token, which kubelet renews",
  ],
  [
    /AADSTS(50166|501661|90061)\b/,
    "Microsoft Entra ID cannot reach the cluster's issuer",
    "Check that the issuer's discovery document and its current keys are public",
  ],
  [/AADSTS7000112\b/, 'the application is disabled', 'Enable it in Microsoft Entra ID'],
  [
    /AADSTS53003\b/,
    'a Conditional Access policy blocks the application',
    "Find the policy in the application's sign-in log",
  ],
];

/** Microsoft Entra ID sometimes fails to reach an issuer that works. */
export const TRANSIENT_ENTRA_CODES = ['AADSTS50166', 'AADSTS501661', 'AADSTS90061'];

const METADATA: AccessErrorPatterns = [
  [
    /multiple user assigned identities/i,
    'this machine has several identities',
    'Set AZURE_CLIENT_ID to the client ID of one of them',
  ],
  [
    /^invalid_request/,
    'this machine has no identity, or not the one in AZURE_CLIENT_ID',
    'Assign one to it, and set AZURE_CLIENT_ID. Or use Workload Identity',
  ],
];

/** Explains why no token was issued; undefined if the fault may be transient, or the response may be a proxy's. */
export function explainAzureTokenError(
  kind: AzureIdentity['kind'],
  { response: { status }, server }: HttpStatusError,
): Explanation | undefined {
  if (status === 429 || status >= 500) return undefined;
  if (kind === 'machine') {
    return (
      findAccessError(METADATA, `${server.name} ${server.message}`) ?? [
        'access',
        'the metadata server has no token for this machine',
        'Assign an identity to it. Outside Azure, set AZURE_STORAGE_CONNECTION_STRING or AZURE_CLIENT_SECRET',
      ]
    );
  }
  if (server.name === '') return undefined;
  return (
    findAccessError(ENTRA, server.message) ?? [
      'access',
      server.name === 'invalid_client'
        ? 'Azure does not accept the secret or the token'
        : 'Azure refused the request',
      'Look up the AADSTS code. Check AZURE_CLIENT_ID, AZURE_TENANT_ID and the credentials of the application',
    ]
  );
}
