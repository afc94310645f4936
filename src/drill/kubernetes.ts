import { Failure, formatError, isBug } from '../errors.ts';
import { createPageReader } from '../etcd/client/keys.ts';
import { countObjects, listKeys, type ObjectCounts } from '../etcd/client/objects.ts';
import { EtcdError } from '../etcd/errors.ts';
import type { Api } from '../kubernetes/api.ts';
import { discoverResources, type Discovery, type Resource } from '../kubernetes/resources.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently, poll } from '../util/async.ts';
import { parseResource, toRegistryPath } from '../util/etcd-keys.ts';
import { getString } from '../util/json.ts';
import {
  type KubernetesReport,
  listResource,
  readEach,
  type ResourceCheck,
  type ResourceListing,
  type RestoredCluster,
  shouldBeServed,
  type StoredResource,
} from './objects.ts';
import { type ApiServer, openReadyApi, readLastLogLines } from './scratch.ts';

/**
 * Waits for the API server, and compares the objects that it serves with those in etcd.
 * @throws Failure `configuration` if the kubeconfig cannot be used, `backup` if the server does not respond
 */
export async function compareKubernetes(
  server: ApiServer,
  scratch: Omit<RestoredCluster, 'api'>,
): Promise<KubernetesReport> {
  const { signal, manifest } = scratch;
  using api = await openReadyApi(server, signal, manifest.name);
  try {
    return await compareServed({ ...scratch, api });
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof Failure || isBug(error)) throw error;
    const who = error instanceof EtcdError ? 'the restored member' : 'its API server';
    const message = `could not finish comparing ${who}: ${formatError(error)}${await readLastLogLines(server, signal)}`;
    throw new Failure('backup', 'drill-not-ready', message, { cause: error });
  }
}

/**
 * Lists every resource at the manifest's revision, compares the number of objects with the number of keys in etcd, and
 * reads each Secret by its name.
 * @throws NoResponse, Refused, EtcdError
 */
async function compareServed(scratch: RestoredCluster): Promise<KubernetesReport> {
  const { api, connection, prefix, manifest } = scratch;
  const version = getString((await api.get('/version')).body, 'gitVersion');
  const counts = await countObjects(createPageReader(connection, manifest.revision), prefix);
  const definitions = await listDefinitions(scratch);
  const discovery = await discoverAll(scratch, definitions);
  const checks = new Map<string, ResourceCheck>();
  let secretsRead = 0;
  for (const resource of discovery.resources) {
    const stored = toStoredResource(resource, definitions);
    // Events are in two groups, and stored once.
    if (checks.has(stored.label)) continue;
    const { check, read } = await checkResource(scratch, stored, counts.byResource.get(stored.label) ?? 0);
    if (stored.label === 'secrets') secretsRead = read;
    checks.set(stored.label, check);
  }
  refuseOtherPrefix([...checks.values()], prefix);
  const others = listNotServed(counts, checks, discovery, definitions);
  const resources = [
    ...checks.values(),
    ...(await mapConcurrently(others, DEFAULT_CONCURRENCY, (one) =>
      failIfEstablished(api, one, definitions),
    )),
  ];
  return {
    version,
    resources: resources.toSorted((a, b) => (a.resource < b.resource ? -1 : 1)),
    secretsRead,
  };
}

/** Refuses a wrong OBJECT_PREFIX. With it, every resource would be "not compared", and the drill would succeed. */
function refuseOtherPrefix(checks: readonly ResourceCheck[], prefix: string): void {
  const served = checks.filter((check) => (check.served ?? 0) > 0);
  if (served.length === 0 || served.some(({ stored }) => stored > 0)) return;
  throw new Failure(
    'configuration',
    'object-prefix-wrong',
    `etcd has no objects below ${prefix}: set OBJECT_PREFIX to the value of kube-apiserver's --etcd-prefix`,
  );
}

const DEFINITION_KEYS = 'apiextensions.k8s.io/customresourcedefinitions/';

/** Lists the names of all CustomResourceDefinitions, for example `widgets.example.com`. */
async function listDefinitions({ connection, prefix }: RestoredCluster): Promise<ReadonlySet<string>> {
  const names = new Set<string>();
  for await (const page of listKeys(connection, `${prefix}${DEFINITION_KEYS}`))
    for (const name of page) names.add(name);
  return names;
}

const DISCOVERY_ATTEMPTS = 15;
const DISCOVERY_PAUSE_MS = 1000;

/** Waits until custom resources are served, which is a moment after the API server is ready. */
async function discoverAll(
  { api, signal }: RestoredCluster,
  definitions: ReadonlySet<string>,
): Promise<Discovery> {
  let discovery = await discoverResources(api);
  for await (const { attempt } of poll({ pauseMs: DISCOVERY_PAUSE_MS, signal })) {
    if (attempt > 1) discovery = await discoverResources(api);
    const shown = new Set(discovery.resources.map(({ name, group }) => `${name}.${group}`));
    if ([...definitions].every((name) => shown.has(name)) || attempt === DISCOVERY_ATTEMPTS) break;
  }
  return discovery;
}

/** Groups of Kubernetes whose objects are stored like custom resources. */
const STORED_BY_GROUP: ReadonlySet<string> = new Set(['apiextensions.k8s.io', 'apiregistration.k8s.io']);

function toStoredResource(resource: Resource, definitions: ReadonlySet<string>): StoredResource {
  const { name, group } = resource;
  const custom = definitions.has(`${name}.${group}`);
  const keyPath = toRegistryPath(name, custom || STORED_BY_GROUP.has(group) ? group : undefined);
  // `countObjects` names resources in the same way, and cuts long names.
  return { ...resource, label: parseResource(Buffer.from(keyPath)).name, keyPath, custom };
}

/** Compares one resource. @returns the check, and how many objects were read by their names */
async function checkResource(
  scratch: RestoredCluster,
  target: StoredResource,
  stored: number,
): Promise<{ check: ResourceCheck; read: number }> {
  const { label: resource } = target;
  const listing = await listResource(scratch, target);
  const listed = compareListed(resource, stored, listing);
  if (listing.kind === 'count' && resource !== 'secrets') return { check: listed, read: 0 };
  const readable = listing.kind === 'webhook' ? { ...target, version: listing.version } : target;
  const { read, unreadable, isEncryptedByKms } = await readEach(scratch, readable);
  if (unreadable === undefined) return { check: listed, read };
  const result = isEncryptedByKms ? 'not compared' : 'differs';
  return { check: { ...listed, result, reason: unreadable.reason, unreadable }, read };
}

function compareListed(resource: string, stored: number, listing: ResourceListing): ResourceCheck {
  if (listing.kind === 'webhook')
    return createSkippedCheck(
      resource,
      stored,
      'it needs a conversion webhook, which this pod must not call',
    );
  if (listing.kind === 'refused')
    return { resource, stored, result: 'differs', reason: `it cannot be listed: ${listing.message}` };
  const check = { resource, stored, served: listing.count };
  if (stored === check.served) return { ...check, result: 'same' };
  if (stored > 0) return { ...check, result: 'differs', reason: `${check.served} of ${stored} are served` };
  return { ...check, result: 'not compared', reason: 'their place in etcd is unknown' };
}

/** Lists the resources that only etcd has, that did not respond, or that another API server serves. */
function listNotServed(
  { byResource, total }: ObjectCounts,
  checks: ReadonlyMap<string, ResourceCheck>,
  { aggregated, unavailable }: Discovery,
  definitions: ReadonlySet<string>,
): ResourceCheck[] {
  const counted = [...byResource.values()].reduce((sum, count) => sum + count, 0);
  const left = [...byResource].filter(([resource]) => !checks.has(resource));
  return [
    ...left.map(([resource, stored]) =>
      createSkippedCheck(resource, stored, explainNotServed(resource, definitions)),
    ),
    ...[...unavailable].map(([name, why]) => createSkippedCheck(name, 0, `it is not served: ${why}`)),
    ...aggregated.map(({ name, service }) =>
      createSkippedCheck(
        name,
        0,
        `the Service ${service} serves it (an aggregated API), which this pod must not call`,
      ),
    ),
    ...(counted < total
      ? [createSkippedCheck('(others)', total - counted, 'there are too many resources')]
      : []),
  ];
}

const createSkippedCheck = (resource: string, stored: number, reason: string): ResourceCheck => ({
  resource,
  stored,
  result: 'not compared',
  reason,
});

/** Changes the result to `differs` if etcd has objects of a custom resource that should be served. */
async function failIfEstablished(
  api: Api,
  check: ResourceCheck,
  definitions: ReadonlySet<string>,
): Promise<ResourceCheck> {
  if (check.stored === 0 || !definitions.has(check.resource) || !(await shouldBeServed(api, check.resource)))
    return check;
  return {
    ...check,
    result: 'differs',
    reason: 'its CustomResourceDefinition is established, but the API server does not serve it',
  };
}

/** Records of kube-apiserver itself, which no API serves. */
const INTERNAL_RECORDS: ReadonlySet<string> = new Set(['ranges', 'masterleases', 'peerserverleases']);

function explainNotServed(resource: string, definitions: ReadonlySet<string>): string {
  if (INTERNAL_RECORDS.has(resource)) return "the API server's own records";
  if (definitions.has(resource)) return 'its CustomResourceDefinition serves no version';
  return resource.includes('.')
    ? 'its CustomResourceDefinition is missing'
    : 'this version of Kubernetes does not know it';
}
