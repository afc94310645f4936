import { getAt, getList, getString } from '../util/json.ts';
import { type Api, type ApiResponse, TooLong } from './api.ts';

/** A resource that can be listed. */
export interface Resource {
  /** The API group. Empty for the core group. */
  group: string;
  version: string;
  /** The plural name, as in the path: `secrets`. */
  name: string;
  namespaced: boolean;
}

/** An API that another server provides, behind a Service of the cluster. */
interface AggregatedApi {
  /** The name of the APIService, such as `v1beta1.metrics.k8s.io`. */
  name: string;
  service: string;
}

export interface Discovery {
  resources: readonly Resource[];
  aggregated: readonly AggregatedApi[];
  /** Maps a group and version to the reason why its resources could not be listed. */
  unavailable: ReadonlyMap<string, string>;
}

/** Limits that no real cluster reaches. */
const MAX_GROUPS = 2000;
const MAX_RESOURCES = 1000;

const API_SERVICES = '/apis/apiregistration.k8s.io/v1/apiservices?limit=1000';
/** Resources whose objects the API server generates for each request. */
const NOT_STORED: ReadonlySet<string> = new Set(['componentstatuses']);

const formatApiPath = (group: string, version: string): string =>
  group === '' ? `/api/${version}` : `/apis/${group}/${version}`;

/**
 * Finds every resource that can be listed, once for each group: in the group's preferred version, otherwise in the first
 * that has it. Aggregated APIs are reported, but not requested.
 * @throws NoResponse; Error if the server does not respond like Kubernetes
 */
export async function discoverResources(api: Api): Promise<Discovery> {
  const aggregated = await listAggregatedApis(api);
  const others = new Set(aggregated.map(({ name }) => name));
  const unavailable = new Map<string, string>();
  const found = new Map<string, Resource>();
  for (const { group, version } of await listGroupVersions(api)) {
    if (others.has(`${version}.${group}`)) continue;
    const path = formatApiPath(group, version);
    const response = await api.get(path);
    // Every Kubernetes has the core group. A missing group is reported.
    const problem = findProblem(response, 'APIResourceList');
    if (problem !== undefined && group === '') throw new Refused(path, problem);
    if (problem !== undefined) unavailable.set(`${group}/${version}`, problem);
    for (const resource of parseResources(response.body, group, version)) {
      const key = `${resource.name}.${group}`;
      if (!found.has(key)) found.set(key, resource);
    }
  }
  // Otherwise a server without any resources would pass for a Kubernetes without a fault.
  if (!found.has('secrets.')) throw new Refused(formatApiPath('', 'v1'), 'a list without Secrets');
  return { resources: [...found.values()], aggregated, unavailable };
}

async function listAggregatedApis(api: Api): Promise<AggregatedApi[]> {
  const { body } = await getKind(api, API_SERVICES, 'APIServiceList');
  return getList(body, 'items').flatMap((item) => {
    const service = getAt(item, 'spec', 'service');
    if (typeof service !== 'object' || service === null) return [];
    const name = getString(item, 'metadata', 'name');
    return [{ name, service: `${getString(service, 'namespace')}/${getString(service, 'name')}` }];
  });
}

/** Lists the versions of each group, the preferred one first. */
async function listGroupVersions(api: Api): Promise<{ group: string; version: string }[]> {
  const { body } = await getKind(api, '/apis', 'APIGroupList');
  const groups = getList(body, 'groups').slice(0, MAX_GROUPS);
  const named = groups.flatMap((one) => {
    const preferred = getString(one, 'preferredVersion', 'version');
    const versions = getList(one, 'versions').map((version) => getString(version, 'version'));
    const inOrder = new Set([preferred, ...versions].filter((version) => version !== ''));
    return [...inOrder].map((version) => ({ group: getString(one, 'name'), version }));
  });
  return [{ group: '', version: 'v1' }, ...named];
}

function parseResources(body: unknown, group: string, version: string): Resource[] {
  return getList(body, 'resources')
    .slice(0, MAX_RESOURCES)
    .map((item) => ({
      name: getString(item, 'name'),
      namespaced: getAt(item, 'namespaced') === true,
      listed: getList(item, 'verbs').includes('list'),
    }))
    .filter(({ name, listed }) => listed && name !== '' && !name.includes('/') && !NOT_STORED.has(name))
    .map(({ name, namespaced }) => ({ group, version, name, namespaced }));
}

async function getKind(api: Api, path: string, kind: string): Promise<ApiResponse> {
  const response = await api.get(path);
  const problem = findProblem(response, kind);
  if (problem === undefined) return response;
  throw new Refused(path, problem);
}

/** Describes what is wrong with a response; undefined if it succeeded and has that kind. */
function findProblem({ status, body, message }: ApiResponse, kind: string): string | undefined {
  if (status !== 200) return message || `status ${status}`;
  return getString(body, 'kind') === kind ? undefined : `something that is not a ${kind}`;
}

/** The server refused a request that every API server serves. */
class Refused extends Error {
  constructor(path: string, message: string) {
    super(`it responds to ${path} with: ${message}`);
  }
}

/**
 * The sizes of pages: that of kubectl first, and smaller ones if a response is too long. The columns of a custom resource may
 * be as long as the object.
 */
const PAGE_SIZES = [500, 50, 5, 1] as const;
/** Ten million objects in full pages. */
const MAX_PAGES = 20_000;

/** The number of objects, or why they cannot be listed. */
export type Listing = { kind: 'count'; count: number } | { kind: 'refused'; message: string };

/**
 * Lists all objects at a revision, for which the server has to read, decrypt and decode each of them. With
 * `resourceVersionMatch=Exact` it does not use its cache, with which a server with a wrong key only reports that it is busy.
 * @throws NoResponse; the signal's reason
 */
export async function countServed(api: Api, resource: Resource, revision: number): Promise<Listing> {
  const path = `${formatApiPath(resource.group, resource.version)}/${resource.name}`;
  let count = 0;
  let next = '';
  const limits = [...PAGE_SIZES];
  for (let pages = 0; pages < MAX_PAGES; pages += 1) {
    const query = new URLSearchParams({ limit: String(limits[0]), includeObject: 'None' });
    // The later pages have the same revision by themselves.
    if (next === '') {
      query.set('resourceVersion', String(revision));
      query.set('resourceVersionMatch', 'Exact');
    } else query.set('continue', next);
    const response = await api.get(`${path}?${query.toString()}`, 'rows').catch((error: unknown) => {
      if (!(error instanceof TooLong) || limits.length === 1) throw error;
      limits.shift();
    });
    if (response === undefined) continue;
    const { status, body, message } = response;
    if (status !== 200) return { kind: 'refused', message };
    if (getString(body, 'kind') !== 'Table')
      return { kind: 'refused', message: 'the response is not a list' };
    count += getList(body, 'rows').length;
    next = getString(body, 'metadata', 'continue');
    if (next === '') return { kind: 'count', count };
  }
  return { kind: 'refused', message: `more than ${MAX_PAGES} pages of objects` };
}

/** Reads the metadata of one object. */
export function readMetadata(
  api: Api,
  resource: Resource,
  name: string,
  namespace?: string,
): Promise<ApiResponse> {
  const base = formatApiPath(resource.group, resource.version);
  const within = namespace === undefined ? '' : `/namespaces/${encodeURIComponent(namespace)}`;
  return api.get(`${base}${within}/${resource.name}/${encodeURIComponent(name)}`, 'metadata');
}
