import { findAzureCloud } from './azure-access.ts';
import type { AzureAccess } from './azure-store.ts';
import type { CopyVariables } from './copy-environment.ts';
import { isAws, isSameS3Server } from './s3-copy.ts';
import type { StoreConfig } from './store.ts';

/** Finds what is allowed for two stores, but is probably a mistake. */
export function findCopyWarnings(first: StoreConfig, copy: StoreConfig, { hasOwn }: CopyVariables): string[] {
  const warnings: string[] = [];
  const shared = findSharedServer(first, copy);
  if (shared !== undefined) {
    warnings.push(
      `both stores are ${shared}, so one outage can affect both the backups and their copies. Put BACKUP_COPY_STORE elsewhere`,
    );
  }
  if (first.kind === 's3' && copy.kind === 's3' && copy.access?.own?.credentials === undefined) {
    const [from, to] = [first.access?.endpoint, copy.access?.endpoint];
    if (!isSameS3Server(from, to))
      warnings.push(
        describeInherited(
          from,
          to,
          'BACKUP_COPY_AWS_ACCESS_KEY_ID, BACKUP_COPY_AWS_PROFILE or BACKUP_COPY_AWS_ROLE_ARN',
        ),
      );
  }
  if (first.kind === 'azure' && copy.kind === 'azure' && first.access && copy.access)
    warnings.push(...findAzureWarnings(first.access, copy.access, hasOwn));
  return warnings;
}

function findSharedServer(first: StoreConfig, copy: StoreConfig): string | undefined {
  if (first.kind === 'file' || copy.kind === 'file' || first.kind !== copy.kind) return undefined;
  const [one, other] = [first.access?.endpoint, copy.access?.endpoint];
  if (first.kind === 'azure')
    return one === other ? `in the storage account at ${formatHost(one)}` : undefined;
  if (!isSameS3Server(one, other)) return undefined;
  if (first.kind === 's3' && !isAws(one)) return `on the server ${formatHost(one)}`;
  return first.bucket === copy.bucket ? `in the bucket ${first.bucket}` : undefined;
}

function findAzureWarnings(first: AzureAccess, copy: AzureAccess, hasOwn: CopyVariables['hasOwn']): string[] {
  const { credentials } = copy;
  if (credentials.kind === 'key' || credentials.kind === 'sas') return [];
  if (findAzureCloud(first.endpoint) === findAzureCloud(copy.endpoint)) return [];
  if (hasOwn('AZURE_CLIENT_ID')) return [];
  return [
    describeInherited(
      first.endpoint,
      copy.endpoint,
      'BACKUP_COPY_AZURE_CLIENT_ID or BACKUP_COPY_AZURE_STORAGE_KEY',
    ),
  ];
}

const describeInherited = (from: string | undefined, to: string | undefined, variables: string): string =>
  `the second store at ${formatHost(to)} inherits the credentials of the first store at ${formatHost(from)}. ` +
  `Give it its own: set ${variables}`;

const formatHost = (endpoint: string | undefined): string => URL.parse(endpoint ?? '')?.host ?? 'AWS';
