import type { GcsStoreConfig } from '../../config/stores/gcs-store.ts';
import { createAgents } from '../../util/http.ts';
import { tryParseJson } from '../../util/json.ts';
import { requestFailedError } from '../object-store/errors.ts';
import {
  type BucketDirectory,
  type BucketObject,
  describeRequest,
  type StoreRequest,
  toObjectKey,
} from '../object-store/service.ts';
import type { RestStoreClient } from '../rest/client.ts';
import { unexpectedResponseError } from '../rest/errors.ts';
import { type Authorizer, formatQuery, type RestResponse } from '../rest/requests.ts';
import type { StoreError } from '../store.ts';
import { createGcsAuthorizer } from './credentials.ts';
import { createGcsExplainer, parseGoogleError, TRANSIENT_REASONS } from './errors.ts';

// The URLs and the responses of Google's JSON API. https://cloud.google.com/storage/docs/json_api/v1/status-codes

export type GcsDirectory = BucketDirectory<GcsClient>;
export type GcsObject = BucketObject<GcsClient>;

export interface GcsClient extends RestStoreClient {
  readonly endpoint: string;
}

export function createGcsClient({ bucket, access }: GcsStoreConfig): GcsClient {
  if (access === undefined) throw new TypeError('the configuration of the bucket has no access');
  const { endpoint, proxies } = access;
  const agents = createAgents(proxies, { keepAlive: true });
  return {
    agents,
    authorizer: restrictToOrigin(createGcsAuthorizer(access, agents), new URL(endpoint).origin),
    parseError: parseGoogleError,
    transientCodes: TRANSIENT_REASONS,
    endpoint,
    scheme: 'gs',
    service: 'Google Cloud Storage',
    addressVariables: 'STORAGE_EMULATOR_HOST',
    proxies,
    explain: createGcsExplainer(bucket),
  };
}

/** The service names URLs for redirects and for upload sessions. If one is on another host, that host gets no token. */
const restrictToOrigin = (authorizer: Authorizer, origin: string): Authorizer => ({
  getHeaders: async (request, signal) =>
    request.url.origin === origin ? authorizer.getHeaders(request, signal) : {},
  renew: (refused) => 'authorization' in refused && authorizer.renew(refused),
});

/** Parses a JSON response. @throws StoreError `not-a-store` unless it has this `kind`, as every response of the service does */
export function parseGcsResource(
  { client }: GcsDirectory,
  description: StoreRequest,
  { body }: RestResponse,
  kind: string,
): GcsResource {
  const fields: GcsResource = Object(tryParseJson(body));
  if (fields['kind'] === kind) return fields;
  throw unexpectedResponseError(client, description, `its response is not a ${kind}`);
}

export type GcsResource = Readonly<Record<string, unknown>>;

export const describeGcsWrite = (object: GcsObject): StoreRequest =>
  describeRequest(object, 'write', 'storage.objects.create');

type Query = Readonly<Record<string, string>>;

/** Builds the URL of an object. */
export const buildObjectUrl = (object: GcsObject, query: Query = {}): URL =>
  buildUrl(`${buildBucketPath(object)}/${encodeURIComponent(toObjectKey(object))}`, query);

/** Builds the URL of the list of objects. */
export const buildObjectListUrl = (directory: GcsDirectory, query: Query): URL =>
  buildUrl(buildBucketPath(directory), query);

/** Builds the URL that creates an object. */
export const buildUploadUrl = (object: GcsObject, query: Query): URL =>
  buildUrl(`${object.client.endpoint}/upload/storage/v1/b/${object.bucket}/o`, {
    name: toObjectKey(object),
    // Only if there is no object of that name. https://cloud.google.com/storage/docs/request-preconditions
    ifGenerationMatch: '0',
    ...query,
  });

const buildBucketPath = ({ client, bucket }: GcsDirectory): string =>
  `${client.endpoint}/storage/v1/b/${bucket}/o`;

function buildUrl(address: string, query: Query): URL {
  const url = new URL(address);
  url.search = formatQuery(query);
  return url;
}

/** The size and the checksum of an upload. */
interface SentData {
  /** In bytes. */
  readonly size: number;
  /** The CRC32C. */
  readonly crc: number;
}

/** Compares what the service reports as stored with what was sent. @throws StoreError `damaged` */
export function checkStoredObject(
  directory: GcsDirectory,
  request: StoreRequest,
  response: RestResponse,
  sent: SentData,
): void {
  const { size, crc32c } = parseGcsResource(directory, request, response, 'storage#object');
  if (Number(size) === sent.size && crc32c === encodeCrc(sent.crc)) return;
  throw damagedObjectError(request, 'the service stored different data from what was sent');
}

export const damagedObjectError = (request: StoreRequest, why: string): StoreError =>
  requestFailedError(request, ['damaged', why, 'Check any proxies in between']);

/** Encodes a CRC32C as Google does: big-endian, in base64. https://cloud.google.com/storage/docs/hashes-etags */
export function encodeCrc(crc: number): string {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(crc);
  return bytes.toString('base64');
}
