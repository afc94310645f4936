import type { Manifest } from '../backup/manifest.ts';
import type { Connection } from '../etcd/client/connection.ts';
import { readValue } from '../etcd/client/keys.ts';
import { listKeys } from '../etcd/client/objects.ts';
import type { Api } from '../kubernetes/api.ts';
import { detectEncryption, type ValueEncryption } from '../kubernetes/encryption.ts';
import { countServed, type Listing, readMetadata, type Resource } from '../kubernetes/resources.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently } from '../util/async.ts';
import { quote } from '../util/format.ts';
import { getAt, getList, getString } from '../util/json.ts';

/** A restored member and the API server on it. */
export interface RestoredCluster {
  api: Api;
  connection: Connection;
  /** The prefix of the keys of Kubernetes objects. */
  prefix: string;
  manifest: Manifest;
  signal: AbortSignal;
}

/** How the objects of one resource in etcd compare with those that the API server serves. */
export interface ResourceCheck {
  /** The resource's name as `usage` shows it, for example `secrets` or `widgets.example.com`. */
  resource: string;
  /** The number of keys in etcd. */
  stored: number;
  /** The number of objects in the API server's list, if it has one. */
  served?: number;
  result: 'same' | 'differs' | 'not compared';
  /** Why the result is not `same`. */
  reason?: string;
  unreadable?: Unreadable;
}

export interface KubernetesReport {
  /** The API server's version. */
  version: string;
  resources: ResourceCheck[];
  /** The number of Secrets that were read by name. */
  secretsRead: number;
}

/** Objects in etcd that the API server cannot read. */
interface Unreadable {
  count: number;
  /** At most `MAX_NAMES` objects, each as `namespace/name` or only a name. */
  names: string[];
  /** Why the first object cannot be read. */
  reason: string;
}

export interface StoredResource extends Resource {
  /** The resource's name in the report. */
  label: string;
  /** The part of the resource's keys between the prefix and the objects' names. */
  keyPath: string;
  /** True if a CustomResourceDefinition defines the resource. */
  custom: boolean;
}

/** The result of a list request. With `webhook`, the list needs a conversion, but objects can be read in `version`. */
export type ResourceListing = Listing | { kind: 'webhook'; version: string };

const DEFINITIONS_PATH = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';

/**
 * Counts the objects that the API server lists. The pod must not call a webhook, so a custom resource with a conversion
 * webhook is listed in the version that it is stored in. That fails if an object was stored in an older version.
 * @throws NoResponse
 */
export async function listResource(
  { api, manifest }: Pick<RestoredCluster, 'api' | 'manifest'>,
  resource: StoredResource,
): Promise<ResourceListing> {
  const first = await countServed(api, resource, manifest.revision);
  if (first.kind === 'count' || !resource.custom) return first;
  const stored = await readStoredVersion(api, `${resource.name}.${resource.group}`);
  if (stored === undefined) return first;
  const version = stored || resource.version;
  if (version !== resource.version) {
    const second = await countServed(api, { ...resource, version }, manifest.revision);
    if (second.kind === 'count') return second;
  }
  return { kind: 'webhook', version };
}

/** Reads the version that objects are stored in, or '' if it is not served. Undefined without a conversion webhook. */
async function readStoredVersion(api: Api, name: string): Promise<string | undefined> {
  const definition = await readDefinition(api, name);
  if (getString(definition, 'spec', 'conversion', 'strategy') !== 'Webhook') return undefined;
  const stored = getList(definition, 'spec', 'versions').find(
    (version) => getAt(version, 'storage') === true && getAt(version, 'served') === true,
  );
  return getString(stored, 'name');
}

/** Checks whether a CustomResourceDefinition is established and has a served version. */
export async function shouldBeServed(api: Api, name: string): Promise<boolean> {
  const definition = await readDefinition(api, name);
  const established = getList(definition, 'status', 'conditions').some(
    (condition) =>
      getString(condition, 'type') === 'Established' && getString(condition, 'status') === 'True',
  );
  return established && getList(definition, 'spec', 'versions').some((one) => getAt(one, 'served') === true);
}

const readDefinition = async (api: Api, name: string): Promise<unknown> =>
  (await api.get(`${DEFINITIONS_PATH}/${encodeURIComponent(name)}`)).body;

const MAX_NAMES = 50;

/**
 * Reads every object of a resource by its name, because one bad object fails the entire list, and the error names at most one.
 * @returns how many were read, and whether KMS providers have the keys of all that are unreadable
 */
export async function readEach(
  scratch: RestoredCluster,
  resource: StoredResource,
): Promise<{ read: number; unreadable?: Unreadable; isEncryptedByKms: boolean }> {
  const { connection, prefix } = scratch;
  const names: string[] = [];
  let first: Fault | undefined;
  let firstByKms: Fault | undefined;
  let all = 0;
  let read = 0;
  let count = 0;
  let byKms = 0;
  for await (const page of listKeys(connection, `${prefix}${resource.keyPath}`)) {
    const faults = await mapConcurrently(page, DEFAULT_CONCURRENCY, (name) =>
      checkObject(scratch, resource, name),
    );
    for (const fault of faults) {
      if (fault !== 'gone') all += 1;
      if (fault === undefined) read += 1;
      if (typeof fault !== 'object') continue;
      count += 1;
      if (fault.encryption?.provider === 'kms') {
        byKms += 1;
        firstByKms ??= fault;
      } else first ??= fault;
      if (names.length < MAX_NAMES) names.push(fault.name);
    }
  }
  // A missing plugin says nothing about the backup, so any other reason comes first.
  const worst = first ?? firstByKms;
  if (worst === undefined) return { read, isEncryptedByKms: false };
  const others =
    first !== undefined && byKms > 0 ? `; ${byKms} of them need the plugin of a KMS provider` : '';
  const reason = `${describeFault(worst, count, all)}${others}`;
  return { read, unreadable: { count, names, reason }, isEncryptedByKms: byKms === count };
}

interface Fault {
  name: string;
  message: string;
  encryption: ValueEncryption | undefined;
}

/** The API server's error for an object that it decoded but cannot convert. */
const UNCONVERTED = /^conversion webhook for .+ failed: /;

/**
 * Reads one object. Undefined if it can be read, `gone` if its lease ended meanwhile, `unconverted` if it was decoded and
 * then needs a webhook.
 */
async function checkObject(
  { api, connection, prefix }: RestoredCluster,
  resource: StoredResource,
  key: string,
): Promise<Fault | 'gone' | 'unconverted' | undefined> {
  // The key is `namespace/name`, or only a name.
  const slash = key.indexOf('/');
  const [namespace, name] = [slash < 0 ? undefined : key.slice(0, slash), key.slice(slash + 1)];
  const { status, body, message } = await readMetadata(api, resource, name, namespace);
  if (status === 200 && getString(body, 'metadata', 'name') === name) return undefined;
  if (resource.custom && UNCONVERTED.test(message)) return 'unconverted';
  const value = await readValue(connection, Buffer.from(`${prefix}${resource.keyPath}${key}`));
  if (value === undefined) return 'gone';
  return {
    name: key,
    message: message || 'what is served has another name',
    encryption: detectEncryption(value),
  };
}

function describeFault({ name, message, encryption }: Fault, count: number, all: number): string {
  const several = `${count} of ${all} cannot be read`;
  if (encryption === undefined) return `${several}: ${name}: ${message}`;
  if (encryption.provider === 'kms')
    return `${several}, which is not possible without the plugin of the KMS provider ${quote(encryption.key)}`;
  return `${several}: ${name}, encrypted by ${encryption.provider} with the key ${quote(encryption.key)}: ${message}`;
}
