import { createPrivateKey, type KeyObject } from 'node:crypto';
import { warnAboutValidity } from '../certificates.ts';
import type { EnvironmentReader } from '../environment.ts';
import { readProxies } from '../sinks.ts';
import type { AzureAccess, AzureCredentials, ClientCertificate } from './azure-store.ts';
import type { CopyVariables } from './copy-environment.ts';
import { refuseUnsupportedCredentials } from './unsupported-credentials.ts';

/**
 * Reads how to reach Azure Blob Storage: by what is given for the storage account itself, otherwise by an identity. The
 * variables are those of Azure's own tools.
 */
export function readAzureAccess(env: EnvironmentReader): AzureAccess {
  const { read, report, formatName } = env;
  const proxies = readProxies(env);
  const connection = read('AZURE_STORAGE_CONNECTION_STRING');
  if (connection !== undefined)
    return { ...connection, credentialsFrom: 'AZURE_STORAGE_CONNECTION_STRING', proxies };
  const account = read('AZURE_STORAGE_ACCOUNT') ?? '';
  const endpoint = read('AZURE_STORAGE_SERVICE_ENDPOINT') ?? `https://${account}.blob.core.windows.net`;
  // A wrong connection string is reported, too.
  if (account === '' && env.getRaw('AZURE_STORAGE_CONNECTION_STRING') === undefined) {
    report(
      'AZURE_STORAGE_ACCOUNT',
      `is not set; it should be the storage account, unless ${formatName('AZURE_STORAGE_CONNECTION_STRING')} is set`,
    );
  }
  const credentials = readCredentials(env, account);
  return { endpoint, credentials, credentialsFrom: SOURCES[credentials.kind], proxies };
}

const SOURCES = {
  key: 'AZURE_STORAGE_KEY',
  sas: 'AZURE_STORAGE_SAS_TOKEN',
  secret: 'AZURE_CLIENT_SECRET',
  certificate: 'AZURE_CLIENT_CERTIFICATE_PATH',
  federated: 'AZURE_FEDERATED_TOKEN_FILE',
  'managed-identity': 'the identity of this machine',
} as const satisfies Record<AzureCredentials['kind'], string>;

function readCredentials(env: EnvironmentReader, account: string): AzureCredentials {
  const { read, report, formatName } = env;
  const key = read('AZURE_STORAGE_KEY');
  if (key !== undefined) return { kind: 'key', account, key };
  const sasToken = read('AZURE_STORAGE_SAS_TOKEN');
  if (sasToken !== undefined) return { kind: 'sas', query: sasToken };
  const [clientId, tenantId] = [read('AZURE_CLIENT_ID'), read('AZURE_TENANT_ID')];
  const [secret, tokenFile] = [read('AZURE_CLIENT_SECRET'), read('AZURE_FEDERATED_TOKEN_FILE')];
  const certificate = secret === undefined ? readClientCertificate(env) : undefined;
  if ((secret ?? certificate ?? tokenFile) === undefined) {
    refuseUnsupportedCredentials(env, 'azure');
    return { kind: 'managed-identity', host: read('AZURE_POD_IDENTITY_AUTHORITY_HOST'), clientId };
  }
  for (const [variable, value] of [
    ['AZURE_CLIENT_ID', clientId],
    ['AZURE_TENANT_ID', tenantId],
  ] as const) {
    if (value !== undefined) continue;
    report(
      variable,
      `is not set; it should be set with ${formatName('AZURE_FEDERATED_TOKEN_FILE')}, ${formatName('AZURE_CLIENT_SECRET')} or ${formatName('AZURE_CLIENT_CERTIFICATE_PATH')}`,
    );
  }
  const application = {
    clientId: clientId ?? '',
    tenantId: tenantId ?? '',
    authority: read('AZURE_AUTHORITY_HOST'),
  };
  if (certificate !== undefined) return { kind: 'certificate', ...application, ...certificate };
  return secret === undefined
    ? { kind: 'federated', ...application, tokenFile: tokenFile ?? '' }
    : { kind: 'secret', ...application, secret };
}

/** Returns the certificate of an application with its key; undefined if none is set, or a problem was reported. */
function readClientCertificate(env: EnvironmentReader): ClientCertificate | undefined {
  const variable = 'AZURE_CLIENT_CERTIFICATE_PATH';
  const { formatName } = env;
  const file = env.read(variable);
  if (file === undefined) return undefined;
  const key = parseKey(file.pem, env.read('AZURE_CLIENT_CERTIFICATE_PASSWORD'));
  const own =
    key?.asymmetricKeyType === 'rsa' ? file.certificates.find((one) => one.checkPrivateKey(key)) : undefined;
  if (key === undefined || own === undefined) {
    env.report(
      variable,
      `should contain a certificate and its RSA private key; an encrypted key needs the correct ${formatName('AZURE_CLIENT_CERTIFICATE_PASSWORD')}`,
    );
    return undefined;
  }
  warnAboutValidity(env, variable, [own]);
  const sendsChain = /^(?:1|true)$/i.test(env.read('AZURE_CLIENT_SEND_CERTIFICATE_CHAIN') ?? '');
  const chain = sendsChain ? [own, ...file.certificates.filter((one) => one !== own)] : undefined;
  return { certificate: own, key, chain };
}

function parseKey(pem: Buffer, passphrase = ''): KeyObject | undefined {
  try {
    return createPrivateKey({ key: pem, passphrase });
  } catch {
    return undefined;
  }
}

/** Returns the domain that the storage accounts of one Azure cloud share, or the host of another server. */
export function findAzureCloud(endpoint: string): string {
  const host = URL.parse(endpoint)?.host ?? '';
  return /\.blob\.(.+)$/.exec(host)?.[1] ?? host;
}

/** The authority of each cloud that Microsoft operates, by the domain of its storage accounts. */
const AUTHORITIES = new Map([
  ['core.windows.net', 'https://login.microsoftonline.com'],
  ['core.usgovcloudapi.net', 'https://login.microsoftonline.us'],
  ['core.chinacloudapi.cn', 'https://login.chinacloudapi.cn'],
]);

/** Keeps the own credentials of a second store in another cloud away from the authority of the first store. */
export function withOwnAuthority(
  { getRaw, warn }: EnvironmentReader,
  { hasOwn }: CopyVariables,
  access: AzureAccess,
  first: AzureAccess,
): AzureAccess {
  const { credentials, endpoint } = access;
  const cloud = findAzureCloud(endpoint);
  if (!('authority' in credentials) || cloud === findAzureCloud(first.endpoint)) return access;
  if (!hasOwn('AZURE_CLIENT_ID') || hasOwn('AZURE_AUTHORITY_HOST')) return access;
  const authority = AUTHORITIES.get(cloud);
  if (authority !== undefined) return { ...access, credentials: { ...credentials, authority } };
  if (getRaw('AZURE_AUTHORITY_HOST') !== undefined)
    warn(
      'the second store is in another Azure cloud, but its credentials go to the AZURE_AUTHORITY_HOST of the first store. ' +
        'Set BACKUP_COPY_AZURE_AUTHORITY_HOST',
    );
  return access;
}
