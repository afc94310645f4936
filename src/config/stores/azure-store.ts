import type { KeyObject, X509Certificate } from 'node:crypto';
import type { Proxies } from '../../util/http.ts';
import { keepName } from '../parsers.ts';
import { type BucketConfig, parseBucketUrl } from './bucket-url.ts';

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
