// The names of keys in etcd. kube-apiserver keeps an object at `/registry/RESOURCE/...`, or at `/registry/GROUP/RESOURCE/...`
// for custom resources and the like.

/**
 * Resources that kube-apiserver keeps under another name (SpecialDefaultResourcePrefixes in
 * pkg/kubeapiserver/default_storage_factory_builder.go).
 */
const RENAMED: ReadonlyMap<string, string> = new Map([
  ['controllers', 'replicationcontrollers'],
  ['ingress', 'ingresses'],
  ['minions', 'nodes'],
  ['services/endpoints', 'endpoints'],
  ['services/specs', 'services'],
]);

/**
 * Returns the part of an object's key after `/registry/` that belongs to its resource: the reverse of `parseResource`.
 * @param group of a custom resource, or of one that is kept like those; undefined for Kubernetes' own
 */
export function toRegistryPath(resource: string, group: string | undefined): string {
  if (group !== undefined) return `${group}/${resource}/`;
  const renamed = [...RENAMED].find(([, name]) => name === resource);
  return `${renamed?.[0] ?? resource}/`;
}

/** Like `toRegistryPath`, by the name that reports use: `events`, or `certificates.cert-manager.io`. */
export function toResourcePath(name: string): string {
  const dot = name.indexOf('.');
  return dot < 0 ? toRegistryPath(name, undefined) : toRegistryPath(name.slice(0, dot), name.slice(dot + 1));
}

/** What people create to run an application, and what lasts as long as it does. Every backup counts these. */
export const APPLICATION_RESOURCES: readonly string[] = [
  'deployments',
  'statefulsets',
  'virtualmachines.kubevirt.io',
  'rollouts.argoproj.io',
  'replicasets',
  'services',
  'ingresses',
  'persistentvolumeclaims',
  'secrets',
  'configmaps',
  'namespaces',
];

const SLASH = 0x2f;
const DOT = 0x2e;
/** The key of a service has one more part: `services/specs/...`. */
const SERVICES = 'services/';
const MAX_NAME = 120;

/**
 * Returns the resource that a key belongs to.
 * @param key without `/registry/`. If its first part has a dot, it is a group
 * @returns the name, and how many bytes of the key belong to the resource, with the slash
 */
export function parseResource(key: Buffer): { name: string; length: number } {
  const first = findSegmentEnd(key, 0, key.length);
  const head = key.subarray(0, first).toString();
  if (!hasTwoParts(key, 0, first)) return { name: toPrintableName(head), length: first };
  const length = findSegmentEnd(key, first, key.length);
  const resource = key.subarray(first, length).toString();
  const name = toPrintableName(
    head === SERVICES ? `${head}${resource}` : `${trimSlash(resource)}.${trimSlash(head)}`,
  );
  return { name, length };
}

/** Returns where the resource's part of a key ends. Like `parseResource`, but without creating a string. */
export function findResourceEnd(bytes: Buffer, from: number, to: number): number {
  const first = findSegmentEnd(bytes, from, to);
  return hasTwoParts(bytes, from, first) ? findSegmentEnd(bytes, first, to) : first;
}

/** Returns the position after the next slash, or the end. */
export function findSegmentEnd(bytes: Buffer, from: number, to: number): number {
  for (let at = from; at < to; at += 1) if (bytes[at] === SLASH) return at + 1;
  return to;
}

function hasTwoParts(bytes: Buffer, from: number, to: number): boolean {
  for (let at = from; at < to; at += 1) if (bytes[at] === DOT) return true;
  return to - from === SERVICES.length && bytes.toString('latin1', from, to) === SERVICES;
}

const trimSlash = (text: string): string => text.replace(/\/$/, '');

/** Returns a name that is safe in a table, a log and a label. A key may contain anything. */
function toPrintableName(text: string): string {
  const name = trimSlash(text);
  const plain = name.replaceAll(/[^\p{L}\p{N}\p{P}\p{S}]/gu, '?').slice(0, MAX_NAME);
  return RENAMED.get(name) ?? (plain === '' ? '(no name)' : plain);
}

/** The beginning of all our own keys. */
export const OWN_PREFIX = 'etcd-upkeep/';
/** The key of the lock that lets one run at a time work on a cluster. The usage of a database does not count it. */
export const LOCK_KEY = 'etcd-upkeep/lock';
/** The beginning of the keys that a restore writes. The usage of a database does not count them. */
export const RESTORE_PREFIX = 'etcd-upkeep/restore';
/** How long the recent defragmentations took. */
export const PAUSES_KEY = 'etcd-upkeep/pauses';
/** Its versions show when revisions were written. */
export const TIMELINE_KEY = 'etcd-upkeep/timeline';
/** The records of the nodes that keep backups on their disks. */
export const NODES_PREFIX = 'etcd-upkeep/nodes/';
/** For each cluster name, the bucket or volume that has its backups. */
export const STORES_PREFIX = 'etcd-upkeep/stores/';

// Splits keys of any application into the prefixes by which they are grouped.

const SPACE = 0x20;
const LOWER_V = 0x76;
/** Enough for `by-dev/meta/datacoord-meta/binlog/` of Milvus. Segments such as `v3/` are not counted. */
const MAX_SEGMENTS = 4;
const MAX_PREFIX_BYTES = 200;
/** The most prefixes that one key has. */
export const MAX_PREFIX_DEPTH = 6;

const STRONG = 2;
const WEAK = 1;
/** Weak separators also occur within names, so they count only in a key that has no strong one. */
const SEPARATORS = new Uint8Array(256);
for (const byte of Buffer.from('/:|')) SEPARATORS[byte] = STRONG;
for (const byte of Buffer.from('._-#,;\\')) SEPARATORS[byte] = WEAK;

const isDigit = (byte = 0): boolean => byte >= 0x30 && byte <= 0x39;

/**
 * Finds the prefixes of a key, shortest first: the text before a number or a binary part in the first segment, as in
 * `tenant-17/` or `key0042`, and then each segment up to its separator.
 * @param ends receives the offset after each prefix
 * @returns the number of prefixes
 */
export function findPrefixEnds(bytes: Buffer, from: number, keyEnd: number, ends: Uint32Array): number {
  const to = Math.min(keyEnd, from + MAX_PREFIX_BYTES);
  if (to - from > 1 && (bytes[from] ?? 0) < SPACE) {
    ends[0] = from + 1; // a binary key often begins with a type tag
    return 1;
  }
  const first = findFirstSeparator(bytes, from, to);
  const stem = findStemEnd(bytes, from, first);
  let count = 0;
  if (stem < first && stem - from > 1) ends[count++] = stem;
  const separator = bytes[first];
  let segments = 0;
  for (let at = first, start = from; at < to; at += 1) {
    if (bytes[at] !== separator) continue;
    ends[count++] = at + 1;
    if (at - start !== 2 || bytes[start] !== LOWER_V || !isDigit(bytes[start + 1])) segments += 1;
    if (segments === MAX_SEGMENTS || count === MAX_PREFIX_DEPTH) break;
    start = at + 1;
  }
  return count;
}

/** Returns the position of the separator that ends the first segment, or `to`. */
function findFirstSeparator(bytes: Buffer, from: number, to: number): number {
  let weak = to;
  for (let at = from + 1; at < to; at += 1) {
    const byte = bytes[at] ?? 0;
    if (byte < SPACE) break;
    if (bytes[from] === SLASH ? byte === SLASH : SEPARATORS[byte] === STRONG) return at;
    if (weak === to && SEPARATORS[byte] !== 0) weak = at;
  }
  return weak;
}

function findStemEnd(bytes: Buffer, from: number, to: number): number {
  let at = from;
  while (at < to && !isDigit(bytes[at]) && (bytes[at] ?? 0) >= SPACE) at += 1;
  return at;
}
