import type { KeyObject, X509Certificate } from 'node:crypto';
import type { Proxies } from '../../util/http.ts';
import { type BucketConfig, keepName, parseBucketUrl } from './parsers.ts';
import { type CertificateFile, readCertificates, readSmallFile } from '../files.ts';

/** A container in Azure Blob Storage or a part of one. How blobs are stored (tier, key, retention) is the container's own setting. */
export interface AzureStoreConfig extends BucketConfig {
  readonly kind: 'azure';
  /** Undefined only while the configuration is read. */
  readonly access?: AzureAccess | undefined;
}

export interface AzureAccess {
  /** The address of the account's blobs, without a slash at its end. */
  readonly endpoint: string;
  readonly credentials: AzureCredentials;
  /** The variable with the credentials, or a description of the identity. For the log. */
  readonly credentialsFrom?: string;
  readonly proxies?: Proxies | undefined;
}

export type AzureCredentials =
  /** The key of the storage account. */
  | { readonly kind: 'key'; readonly account: string; readonly key: Buffer }
  /** A SAS token: the query of a URL, without the question mark. */
  | { readonly kind: 'sas'; readonly query: string }
  | AzureIdentity;

/** An identity that gets a token from Microsoft Entra ID. */
export type AzureIdentity =
  /** Workload Identity: the cluster's token is exchanged. */
  | (Application & { readonly kind: 'federated'; readonly tokenFile: string })
  | (Application & { readonly kind: 'secret'; readonly secret: string })
  | (Application & ClientCertificate & { readonly kind: 'certificate' })
  /** The identity of the machine. `clientId` chooses one of several. */
  | { readonly kind: 'managed-identity'; readonly host: string; readonly clientId?: string | undefined };

export interface ClientCertificate {
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
  /** Sent if the application trusts a subject name and an issuer, and not one certificate. */
  readonly chain?: readonly X509Certificate[] | undefined;
}

interface Application {
  readonly clientId: string;
  readonly tenantId: string;
  /** The server's URL, without a slash at its end. */
  readonly authority: string;
}

const ALLOWED = 'should be azblob://container/prefix';
/** https://learn.microsoft.com/rest/api/storageservices/naming-and-referencing-containers--blobs--and-metadata */
const CONTAINER = /^(?=.{3,63}$)[a-z0-9]+(?:-[a-z0-9]+)*$/;

/** Reads the URL of a store in Azure Blob Storage. No error repeats a value that may be a secret. */
export function parseAzureStore(text: string, formatName = keepName): AzureStoreConfig {
  const { bucket, prefix } = parseBucketUrl(text, {
    scheme: 'azblob',
    allowed: ALLOWED,
    credentials: `${formatName('AZURE_STORAGE_CONNECTION_STRING')} or the other variables for Azure`,
  });
  if (!CONTAINER.test(bucket)) {
    throw new Error(
      `${ALLOWED}; a container name consists of lowercase letters, digits and single hyphens, and ${formatName('AZURE_STORAGE_ACCOUNT')} specifies the account`,
    );
  }
  return { kind: 'azure', bucket, prefix };
}

// Parsers for the variables of Azure's own tools. No error shows a value: most of them are secret.

/** The account and the key that every emulator has. https://learn.microsoft.com/azure/storage/common/storage-connect-azurite */
const EMULATOR =
  'DefaultEndpointsProtocol=http;AccountName=devstoreaccount1;AccountKey=Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==;BlobEndpoint=http://127.0.0.1:10000/devstoreaccount1';

/** Reads a connection string: `AccountName=...;AccountKey=...` or with a SAS token. */
export function parseConnectionString(input: string): Pick<AzureAccess, 'endpoint' | 'credentials'> {
  const fields = parseFields(input);
  if (/^true$/i.test(fields.get('usedevelopmentstorage') ?? '')) return parseConnectionString(EMULATOR);
  const account = fields.get('accountname');
  const protocol = fields.get('defaultendpointsprotocol') ?? 'https';
  const suffix = fields.get('endpointsuffix') ?? 'core.windows.net';
  const blobs = fields.get('blobendpoint') ?? (account && `${protocol}://${account}.blob.${suffix}`);
  if (blobs === undefined) throw new Error('should have AccountName or BlobEndpoint, as Azure shows it');
  const endpoint = parseServerUrl(blobs);
  const [key, sasToken] = [fields.get('accountkey'), fields.get('sharedaccesssignature')];
  if (key !== undefined && account !== undefined)
    return { endpoint, credentials: { kind: 'key', account, key: parseAccountKey(key) } };
  if (sasToken !== undefined)
    return { endpoint, credentials: { kind: 'sas', query: parseSasToken(sasToken) } };
  throw new Error('should have AccountName and AccountKey, or SharedAccessSignature, as Azure shows it');
}

/** Splits each field at its first =, because a key ends in ==. */
function parseFields(input: string): ReadonlyMap<string, string> {
  const parts = input.split(';').map((part) => part.trim());
  return new Map(
    parts.flatMap((part) => {
      const at = part.indexOf('=');
      return at > 0 ? [[part.slice(0, at).toLowerCase(), part.slice(at + 1)] as const] : [];
    }),
  );
}

/** Refuses a secret with whitespace around it. Azure would only report a wrong secret. */
export function parseSecret(input: string): string {
  if (input === input.trim()) return input;
  throw new Error(
    'should have no line break or space at either end (a Secret made with echo ends in a line break: use printf, or ' +
      'kubectl create secret --from-literal)',
  );
}

/** Reads the ID of a tenant or of an application. */
export const parseId = (input: string): string => input.trim();

export function parseAccountKey(input: string): Buffer {
  const key = Buffer.from(parseSecret(input), 'base64');
  if (key.length === 64 && key.toString('base64') === input) return key;
  throw new Error('should be one of the two keys of the storage account: 88 characters that end in ==');
}

export function parseSasToken(input: string): string {
  const query = parseSecret(input).replace(/^\?/, '');
  if (/^[\x21-\x7e]+$/.test(query) && new URLSearchParams(query).has('sig')) return query;
  throw new Error('should be a SAS token, like sv=...&sig=...');
}

export function parseAccountName(input: string): string {
  if (/^[a-z0-9]{3,24}$/.test(input)) return input;
  throw new Error('should be the name of a storage account: 3 to 24 lowercase letters and digits');
}

/** Reads the address of a server, without a slash at its end. */
export function parseServerUrl(input: string): string {
  const url = /^https?:\/\/(?!\/)\S+\s*$/i.test(input) ? URL.parse(input) : null;
  if (url !== null && url.search === '' && url.hash === '' && url.username === '' && url.password === '')
    return url.href.replace(/\/+$/, '');
  throw new Error('should be a URL that begins with http:// or https://, without a query or a space');
}

/** The first byte of a file in DER. */
const SEQUENCE = 0x30;

/** Reads the file of AZURE_CLIENT_CERTIFICATE_PATH. Node cannot extract a key from PKCS#12. */
export function readCertificateAndKey(path: string): CertificateFile {
  const bytes = readSmallFile(path, 'a PEM file');
  if (bytes[0] === SEQUENCE && !bytes.includes('-----BEGIN')) {
    throw new Error(
      'should be a PEM file; PKCS#12 is not supported (convert it: openssl pkcs12 -in client.pfx -out client.pem -nodes)',
    );
  }
  return readCertificates(path);
}
