import type { GcsStoreConfig } from '../../config/stores/gcs-store.ts';
import type { ClusterDirectories } from '../clusters.ts';
import type { ListingPage } from '../object-store/listing.ts';
import { describeRequest, formatObjectUrl } from '../object-store/location.ts';
import {
  listObjectClusters,
  type ObjectService,
  ObjectStore,
  type ObjectStoreOptions,
} from '../object-store/store.ts';
import { sendStoreRequest } from '../rest/client.ts';
import { unexpectedResponseError } from '../rest/errors.ts';
import { type Store, StoreError } from '../store.ts';
import {
  buildObjectListUrl,
  createGcsClient,
  type GcsClient,
  type GcsDirectory,
  parseGcsResource,
} from './client.ts';
import { createGcsWriter, readGcsObject, removeGcsObject, statGcsObject } from './objects.ts';
import { beginSession } from './session.ts';

/** The service's limit for an object. https://cloud.google.com/storage/docs/uploads */
const MAX_OBJECT_BYTES = 5 * 2 ** 40;

export const SERVICE: ObjectService<GcsStoreConfig, GcsClient> = {
  createClient: createGcsClient,
  readPage,
  async checkPermissions(probe, signal) {
    await statGcsObject(probe, signal);
    const session = await beginSession(probe, '', signal);
    // A session without data costs nothing and expires, so a failed cancel is no reason to make no backup.
    await session.abort(signal).catch((error: unknown) => {
      if (!(error instanceof StoreError)) throw error;
    });
  },
  createWriter(object, expectedBytes) {
    if (expectedBytes <= MAX_OBJECT_BYTES) return createGcsWriter(object);
    throw new StoreError(
      'too-large',
      `could not write ${formatObjectUrl(object)}: the maximum object size is 5 TiB`,
      'Use a directory store (BACKUP_STORE=file:///...)',
    );
  },
  read: readGcsObject,
  remove: removeGcsObject,
};

/** Opens a store in Google Cloud Storage. @throws Failure `configuration` if the cluster's name cannot name a directory */
export const openGcsStore = (options: ObjectStoreOptions<GcsStoreConfig>): Store =>
  new ObjectStore(SERVICE, options);

/** Lists the clusters that have backups below the prefix, sorted by name. @throws StoreError */
export const listGcsClusters = (
  config: GcsStoreConfig,
  isBackup: (name: string) => boolean,
  signal: AbortSignal,
): Promise<ClusterDirectories> => listObjectClusters(SERVICE, config, isBackup, signal);

/** Reads a page of up to 1,000 entries. */
async function readPage(
  directory: GcsDirectory,
  start: string | undefined,
  signal: AbortSignal,
): Promise<ListingPage> {
  const request = describeRequest(directory, 'list', 'storage.objects.list');
  const url = buildObjectListUrl(directory, {
    prefix: directory.prefix,
    delimiter: '/',
    fields: 'kind,nextPageToken,prefixes,items(name,size)',
    ...(start !== undefined && { pageToken: start }),
  });
  const response = await sendStoreRequest(directory, request, { method: 'GET', url }, signal);
  const fields = parseGcsResource(directory, request, response, 'storage#objects');
  const { items = [], prefixes = [], nextPageToken: next = '' } = fields;
  if (!Array.isArray(items) || !isStringArray(prefixes) || typeof next !== 'string')
    throw unexpectedResponseError(
      directory.client.explainer,
      request,
      'its listing has an unexpected format',
    );
  return {
    objects: items.map((item: unknown) => {
      const { name, size } = Object(item);
      return { name: String(name), size: typeof size === 'string' ? Number(size) : Number.NaN };
    }),
    prefixes,
    next: next === '' ? undefined : next,
  };
}

const isStringArray = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((one) => typeof one === 'string');
