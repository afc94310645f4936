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

/** The key of the lock that lets one run at a time work on a cluster. The usage of a database does not count it. */
export const LOCK_KEY = 'etcd-upkeep/lock';
/** The beginning of the keys that a restore writes. The usage of a database does not count them. */
export const RESTORE_PREFIX = 'etcd-upkeep/restore';
