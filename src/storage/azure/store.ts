import type { AzureStoreConfig } from '../../config/stores/azure-store.ts';
import type { ClusterDirectories } from '../clusters.ts';
import type { ListingPage } from '../object-store/listing.ts';
import {
  listObjectClusters,
  type ObjectService,
  ObjectStore,
  type ObjectStoreOptions,
} from '../object-store/store.ts';
import { sendStoreRequest } from '../rest/client.ts';
import { unexpectedResponseError } from '../rest/errors.ts';
import type { Store } from '../store.ts';
import { readBlob, readBlobArchiveState, removeBlob, statBlob } from './blobs.ts';
import {
  type AzureClient,
  type AzureDirectory,
  buildBlobListUrl,
  createAzureClient,
  describeBlobRequest,
} from './client.ts';
import { checkWritePermission, createBlobWriter } from './upload.ts';
import { findXmlElements, findXmlText } from './xml.ts';

export const SERVICE: ObjectService<AzureStoreConfig, AzureClient> = {
  createClient: createAzureClient,
  readPage,
  async checkPermissions(probe, signal) {
    await statBlob(probe, signal);
    await checkWritePermission(probe, signal);
  },
  createWriter: createBlobWriter,
  read: readBlob,
  readArchiveState: readBlobArchiveState,
  remove: removeBlob,
};

/** Opens a store in Azure Blob Storage. @throws Failure `configuration` if the cluster's name cannot name a directory */
export const openAzureStore = (options: ObjectStoreOptions<AzureStoreConfig>): Store =>
  new ObjectStore(SERVICE, options);

/** Lists the clusters that have backups below the prefix, sorted by name. @throws StoreError */
export const listAzureClusters = (
  config: AzureStoreConfig,
  isBackup: (name: string) => boolean,
  signal: AbortSignal,
): Promise<ClusterDirectories> => listObjectClusters(SERVICE, config, isBackup, signal);

/** Reads a page of up to 5,000 entries. https://learn.microsoft.com/rest/api/storageservices/enumerating-blob-resources */
async function readPage(
  directory: AzureDirectory,
  start: string | undefined,
  signal: AbortSignal,
): Promise<ListingPage> {
  const request = describeBlobRequest(directory, 'list', 'read');
  const url = buildBlobListUrl(directory, {
    prefix: directory.prefix,
    delimiter: '/',
    ...(start !== undefined && { marker: start }),
  });
  const xml = (await sendStoreRequest(directory, request, { method: 'GET', url }, signal)).body
    .toString('utf8')
    .trimEnd();
  if (!/<EnumerationResults[\s>]/.test(xml) || !xml.endsWith('</EnumerationResults>'))
    throw unexpectedResponseError(
      directory.client.explainer,
      request,
      'its response is not a complete list of blobs',
    );
  // Only NextMarker shows whether there are more pages.
  if (!/<NextMarker\s*\/>|<NextMarker>/.test(xml))
    throw unexpectedResponseError(
      directory.client.explainer,
      request,
      'its listing does not indicate whether there are more pages',
    );
  const next = findXmlText(xml, 'NextMarker') ?? '';
  return {
    objects: findXmlElements(xml, 'Blob')
      // Accounts with a hierarchical namespace list directories, too.
      .filter((blob) => findXmlText(blob, 'ResourceType') !== 'directory')
      .map((blob) => ({
        name: findXmlText(blob, 'Name') ?? '',
        size: Number(findXmlText(blob, 'Content-Length') ?? Number.NaN),
        mayBeArchived: findXmlText(blob, 'AccessTier') === 'Archive',
      })),
    prefixes: findXmlElements(xml, 'BlobPrefix').map((element) => findXmlText(element, 'Name') ?? ''),
    next: next === '' ? undefined : next,
  };
}
