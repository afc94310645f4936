import { getFips, hash, randomBytes } from 'node:crypto';
import type { AzureStoreConfig } from '../../config/stores/azure-store.ts';
import { formatTime } from '../../util/format.ts';
import { createAgents } from '../../util/http.ts';
import type { BorrowedChunk } from '../../util/streams.ts';
import { ignoreNotFound } from '../object-store/errors.ts';
import {
  type BucketDirectory,
  type BucketLocation,
  type BucketObject,
  describeRequest,
  formatObjectUrl,
  type ListingPage,
  type ObjectMetadata,
  type ObjectService,
  type PartsUpload,
  type StoredObject,
  type StoreRequest,
  toObjectKey,
} from '../object-store/service.ts';
import { BucketRoot } from '../object-store/store.ts';
import { choosePartSize, type PartLimits } from '../object-store/upload.ts';
import {
  downloadRestObject,
  type OpenAt,
  REST_UPLOAD_ID_KEY,
  type RestStoreClient,
  sendStoreRequest,
  withStoreErrors,
} from '../rest/client.ts';
import { unexpectedResponseError } from '../rest/errors.ts';
import {
  formatQuery,
  HttpStatusError,
  openResponse,
  requestWithRetries,
  type RestResponse,
} from '../rest/requests.ts';
import { type ArchiveState, isStoreError, RetainedError, StoreError } from '../store.ts';
import { createAzureAuthorizer } from './credentials.ts';
import {
  AZURE_ERROR_CODES,
  AZURE_REHYDRATE_ADVICE,
  createAzureExplainer,
  parseAzureError,
} from './errors.ts';
import { findXmlElements, findXmlText } from './xml.ts';

type AzureDirectory = BucketDirectory<AzureClient>;
type AzureBlob = BucketObject<AzureClient>;

interface AzureClient extends RestStoreClient {
  readonly endpoint: string;
  /** The SAS token, which is a part of each URL. Empty if there is none. */
  readonly sasToken: string;
}

function createAzureClient({ bucket, access }: AzureStoreConfig): AzureClient {
  if (access === undefined) throw new TypeError('the configuration of the container has no access');
  const { endpoint, credentials, proxies } = access;
  const agents = createAgents(proxies, { keepAlive: true });
  return {
    agents,
    authorizer: createAzureAuthorizer(access, agents),
    parseError: parseAzureError,
    endpoint,
    sasToken: credentials.kind === 'sas' ? credentials.query : '',
    scheme: 'azblob',
    service: 'Azure Blob Storage',
    addressVariables: 'AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_CONNECTION_STRING',
    proxies,
    explain: createAzureExplainer(bucket, credentials),
  };
}

const ACTIONS = 'Microsoft.Storage/storageAccounts/blobServices/containers/blobs';

/** Describes a request, for messages. */
const describeBlobRequest = (
  location: BucketLocation,
  action: string,
  permission: 'read' | 'write' | 'delete',
): StoreRequest => describeRequest(location, action, `${ACTIONS}/${permission}`);

type Query = Readonly<Record<string, string>>;

/** Builds the URL of a blob. */
const buildBlobUrl = (blob: AzureBlob, query: Query = {}): URL =>
  buildUrl(blob, `/${toObjectKey(blob).split('/').map(encodeURIComponent).join('/')}`, query);

/** Builds the URL of the list of blobs. */
const buildBlobListUrl = (directory: AzureDirectory, query: Query): URL =>
  buildUrl(directory, '', { restype: 'container', comp: 'list', ...query });

function buildUrl({ client, bucket }: AzureDirectory, path: string, query: Query): URL {
  const url = new URL(`${client.endpoint}/${bucket}${path}`);
  url.search = [formatQuery(query), client.sasToken].filter((part) => part !== '').join('&');
  return url;
}

const SERVICE: ObjectService<AzureClient> = {
  readPage,
  async checkPermissions(probe, signal) {
    await statBlob(probe, signal);
    await checkWritePermission(probe, signal);
  },
  choosePartSize: (url, expectedBytes) => choosePartSize(BLOCK_LIMITS, url, expectedBytes),
  putObject: putBlob,
  beginUpload: async (blob, uploadId) => new BlockUpload(blob, uploadId),
  stat: statBlob,
  read: readBlob,
  readArchiveState: readBlobArchiveState,
  remove: removeBlob,
};

export const openAzureRoot = (config: AzureStoreConfig): BucketRoot<AzureClient> =>
  new BucketRoot(SERVICE, createAzureClient(config), config);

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
    throw unexpectedResponseError(directory.client, request, 'its response is not a complete list of blobs');
  // Only NextMarker shows whether there are more pages.
  if (!/<NextMarker\s*\/>|<NextMarker>/.test(xml))
    throw unexpectedResponseError(
      directory.client,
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

/** Reads the properties of a blob; undefined if it does not exist. */
async function readProperties(
  blob: AzureBlob,
  signal: AbortSignal,
): Promise<RestResponse['headers'] | undefined> {
  const request = describeBlobRequest(blob, 'check', 'read');
  const response = await ignoreNotFound(
    sendStoreRequest(blob, request, { method: 'HEAD', url: buildBlobUrl(blob) }, signal),
  );
  if (response === undefined) return undefined;
  if (response.headers['x-ms-blob-type'] !== undefined) return response.headers;
  throw unexpectedResponseError(blob.client, request, 'its response does not describe a blob');
}

async function statBlob(blob: AzureBlob, signal: AbortSignal): Promise<StoredObject | undefined> {
  const found = await readProperties(blob, signal);
  if (found === undefined) return undefined;
  return { uploadId: found[`x-ms-meta-${REST_UPLOAD_ID_KEY}`]?.toString() ?? '', version: found.etag ?? '' };
}

const SUMMARY_HEADER = 'x-ms-meta-etcd_upkeep_summary';

async function readBlobArchiveState(blob: AzureBlob, signal: AbortSignal): Promise<ArchiveState | undefined> {
  const found = await readProperties(blob, signal);
  if (found === undefined) return undefined;
  return {
    advice: found['x-ms-access-tier'] === 'Archive' ? AZURE_REHYDRATE_ADVICE : undefined,
    summary: found[SUMMARY_HEADER]?.toString(),
  };
}

/** Compares the size of a blob with what was sent. @throws StoreError `damaged` */
async function checkStoredBlob(blob: AzureBlob, size: number, signal: AbortSignal): Promise<void> {
  const found = await readProperties(blob, signal);
  if (found !== undefined && Number(found['content-length']) === size) return;
  throw new StoreError(
    'damaged',
    `could not write ${formatObjectUrl(blob)}: the service stored ${found?.['content-length'] ?? 'none'} of ${size} bytes`,
    'Check any proxies in between',
  );
}

/** Reads a blob. @throws StoreError */
function readBlob(blob: AzureBlob, signal: AbortSignal): AsyncGenerator<BorrowedChunk, void> {
  const request = describeBlobRequest(blob, 'read', 'read');
  const openAt: OpenAt = async (offset, etag) => {
    const headers = {
      ...(offset > 0 && { range: `bytes=${offset}-` }),
      ...(etag !== undefined && { 'if-match': etag }),
    };
    const response = await openResponse(
      blob.client,
      { method: 'GET', url: buildBlobUrl(blob), headers },
      signal,
    );
    if (response.headers['x-ms-blob-type'] !== undefined) return response;
    response.destroy();
    throw unexpectedResponseError(blob.client, request, 'its response is not a blob');
  };
  return downloadRestObject(blob.client, request, 'etag', openAt, signal);
}

/**
 * Removes a blob. Succeeds if it does not exist.
 * @param etag the ETag that the blob must still have
 * @throws RetainedError if the container keeps it
 */
async function removeBlob(blob: AzureBlob, signal: AbortSignal, etag?: string): Promise<void> {
  const headers = etag === undefined ? {} : { 'if-match': etag };
  const request = { method: 'DELETE', url: buildBlobUrl(blob), headers } as const;
  try {
    await sendStoreRequest(blob, describeBlobRequest(blob, 'remove', 'delete'), request, signal);
  } catch (error) {
    if (isStoreError(error, 'not-found')) return;
    if (!isStoreError(error, 'retained')) throw error;
    throw await retainedError(blob, signal, error);
  }
}

/** Finds out until when the container keeps a blob. */
async function retainedError(blob: AzureBlob, signal: AbortSignal, cause: unknown): Promise<RetainedError> {
  const url = formatObjectUrl(blob);
  const code =
    cause instanceof StoreError && cause.cause instanceof HttpStatusError ? cause.cause.server.name : '';
  const [, why, next] = AZURE_ERROR_CODES[code] ?? [];
  // A blob does not report the legal hold of its container.
  if (next !== undefined && code !== 'BlobImmutableDueToPolicy')
    return new RetainedError(`${url} is kept by the container: ${why}`, next, { cause });
  const found = (await readProperties(blob, signal)) ?? {};
  const until = new Date(found['x-ms-immutability-policy-until-date']?.toString() ?? '');
  if (found['x-ms-legal-hold'] === 'true') {
    const advice = 'It stays until the hold is released';
    return new RetainedError(`${url} is kept by the container: it has a legal hold`, advice, { cause });
  }
  // A blob does not report the policy of its container.
  const isDated = !Number.isNaN(until.getTime());
  const when = isDated ? ` until ${formatTime(until)}` : '';
  return new RetainedError(
    `${url} is kept by the container${when} (its immutability policy)`,
    'A later run deletes it',
    { cause, ...(isDated && { until }) },
  );
}

// Writes a blob: in one request, or in blocks of which nothing can be seen before their list is written.
// https://learn.microsoft.com/rest/api/storageservices/put-block-list

const MAX_BLOCKS = 50_000;
const BLOCK_LIMITS: PartLimits = { minPartBytes: 8 * 2 ** 20, maxParts: MAX_BLOCKS, label: 'an upload' };

/** Makes a write fail if a blob of that name exists. */
const IF_FREE = { 'if-none-match': '*' };

const buildNewBlobHeaders = (uploadId: string) => ({
  ...IF_FREE,
  [`x-ms-meta-${REST_UPLOAD_ID_KEY}`]: uploadId,
});

/** Builds Content-MD5, which the service compares with the body. Some systems (FIPS) have no MD5. */
const buildChecksumHeader = (bytes: Uint8Array): Record<string, string> =>
  getFips() === 1 ? {} : { 'content-md5': hash('md5', bytes, 'base64') };

async function putBlob(
  blob: AzureBlob,
  bytes: Uint8Array,
  { uploadId, summary }: ObjectMetadata,
  signal: AbortSignal,
): Promise<void> {
  const headers = {
    ...buildNewBlobHeaders(uploadId),
    ...(summary !== undefined && { [SUMMARY_HEADER]: summary }),
    ...buildChecksumHeader(bytes),
    'x-ms-blob-type': 'BlockBlob',
  };
  const request = { method: 'PUT', url: buildBlobUrl(blob), headers, body: bytes } as const;
  await sendStoreRequest(blob, describeBlobRequest(blob, 'write', 'write'), request, signal);
  await checkStoredBlob(blob, bytes.byteLength, signal);
}

class BlockUpload implements PartsUpload {
  readonly #blob: AzureBlob;
  readonly #uploadId: string;
  /** The prefix of the block IDs. Blocks of another run have other IDs. All IDs of a blob must have the same length. */
  readonly #prefix = randomBytes(8).toString('hex');
  readonly #ids: string[] = [];
  #size = 0;

  constructor(blob: AzureBlob, uploadId: string) {
    this.#blob = blob;
    this.#uploadId = uploadId;
  }

  async sendPart(bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    const id = Buffer.from(`${this.#prefix}-${String(this.#ids.length).padStart(5, '0')}`).toString('base64');
    if (this.#ids.push(id) > MAX_BLOCKS) {
      throw new StoreError(
        'too-large',
        `${formatObjectUrl(this.#blob)} has more than ${MAX_BLOCKS} blocks, which the service does not accept`,
        'Compress backups (BACKUP_COMPRESSION=zstd), or use another store',
      );
    }
    this.#size += bytes.byteLength;
    const url = buildBlobUrl(this.#blob, { comp: 'block', blockid: id });
    const request = { method: 'PUT', url, headers: buildChecksumHeader(bytes), body: bytes } as const;
    await sendStoreRequest(this.#blob, this.#description, request, signal);
  }

  async complete(last: Uint8Array, signal: AbortSignal): Promise<void> {
    await this.sendPart(last, signal);
    const url = buildBlobUrl(this.#blob, { comp: 'blocklist' });
    const request = {
      method: 'PUT',
      url,
      headers: buildNewBlobHeaders(this.#uploadId),
      body: formatBlockList(this.#ids),
    } as const;
    await sendStoreRequest(this.#blob, this.#description, request, signal);
    await checkStoredBlob(this.#blob, this.#size, signal);
  }

  /**
   * Does nothing: the service deletes blocks that are in no list after a week. They can only be removed by a blob of that
   * name, which a retention policy would then keep.
   */
  async abort(): Promise<void> {
    return undefined;
  }

  get #description() {
    return describeBlobRequest(this.#blob, 'write', 'write');
  }
}

const formatBlockList = (ids: readonly string[]): string =>
  `<?xml version="1.0" encoding="utf-8"?><BlockList>${ids.map((id) => `<Latest>${id}</Latest>`).join('')}</BlockList>`;

/** Checks the permission to write, and writes nothing: the list has a block that does not exist. */
async function checkWritePermission(blob: AzureBlob, signal: AbortSignal): Promise<void> {
  const url = buildBlobUrl(blob, { comp: 'blocklist' });
  const body = formatBlockList([Buffer.from('none').toString('base64')]);
  await withStoreErrors(blob.client, describeBlobRequest(blob, 'write', 'write'), signal, async (timeout) => {
    try {
      await requestWithRetries(blob.client, { method: 'PUT', url, headers: IF_FREE, body }, timeout);
    } catch (error) {
      if (!(error instanceof HttpStatusError && error.server.name === 'InvalidBlockList')) throw error;
    }
  });
}
