import { isUtf8 } from 'node:buffer';
import { findPrefixEnds, findResourceEnd, MAX_PREFIX_DEPTH } from '../../util/etcd-keys.ts';
import type { MemoryBudget } from '../keys.ts';

/** The limit applies to each depth, so that deep prefixes leave room for short ones. */
const MAX_PER_DEPTH = 2 ** 12;
export const MAX_PREFIXES = 1 + MAX_PREFIX_DEPTH * MAX_PER_DEPTH;
/** Beyond this many children of a prefix, only heavy ones are added. */
const MAX_CHILDREN = 256;
/** The room at each depth that only heavy prefixes get. */
const RESERVED_FOR_HEAVY = 512;
/** The memory for a prefix of the maximum length, with its node and its figures. */
const NODE_BYTES = 800;
/** What a revision takes in the database besides its value, roughly. */
export const REVISION_BYTES = 100;

/** A prefix with more children than this lists names or IDs. Its children are merged into it, unless they are heavy. */
export const MAX_LISTED_CHILDREN = 32;
const HEAVY_SHARE = 0.02;

/** The prefixes of OpenShift's kube-apiserver and of its own API servers. */
export const OPENSHIFT_KUBERNETES_PREFIX = '/kubernetes.io/';
export const OPENSHIFT_PREFIX = '/openshift.io/';
/** A prefix that has two of these directories belongs to a kube-apiserver. APISIX has `secrets/`, too. */
const KUBERNETES_DIRECTORIES = new Set(
  'clusterroles configmaps deployments masterleases minions namespaces pods secrets serviceaccounts'
    .split(' ')
    .map((name) => `${name}/`),
);

interface Node {
  number: number;
  prefix: string;
  bytes: Buffer;
  /** By the hash of their prefix, so that a lookup creates no string. */
  children: Map<number, Node>;
  /** Whether a kube-apiserver seems to keep its objects below it. */
  isKubernetesRoot?: boolean;
  /** Set if there was no room for a child, or at first for the node itself. */
  isPartial?: boolean | undefined;
}

/**
 * Groups keys by prefix, in bounded memory. `add` gives each key the number of its longest prefix for which there is
 * room. `group` then decides which of these prefixes are reported.
 */
export function createPrefixTree(budget: Pick<MemoryBudget, 'reserve'>) {
  const root: Node = { number: 0, prefix: '', bytes: Buffer.alloc(0), children: new Map() };
  const nodes = [root];
  const countByDepth = new Uint32Array(MAX_PREFIX_DEPTH);
  const ends = new Uint32Array(MAX_PREFIX_DEPTH);
  const isHeavy = createHeavyDetector();

  function addChild(parent: Node, depth: number, hash: number, prefix: Buffer): Node | undefined {
    if (!isUtf8(prefix) || !budget.reserve(NODE_BYTES)) return undefined;
    const bytes = Buffer.alloc(prefix.length, prefix);
    const node: Node = {
      number: nodes.length,
      prefix: bytes.toString(),
      bytes,
      children: new Map(),
      isPartial: parent.isPartial,
    };
    nodes.push(node);
    parent.children.set(hash, node);
    node.isKubernetesRoot = [OPENSHIFT_KUBERNETES_PREFIX, OPENSHIFT_PREFIX].includes(node.prefix);
    if (KUBERNETES_DIRECTORIES.has(getSegment(node, parent)))
      parent.isKubernetesRoot ||= hasKubernetesDirectories(parent);
    countByDepth[depth] = (countByDepth[depth] ?? 0) + 1;
    return node;
  }

  function hasRoom(parent: Node, depth: number, hash: number, weight: number): boolean {
    const room = MAX_PER_DEPTH - (countByDepth[depth] ?? 0);
    if (room > RESERVED_FOR_HEAVY && parent.children.size < MAX_CHILDREN) return true;
    return room > 0 && isHeavy(hash, weight);
  }

  return {
    /** Call this once for each key. @returns the number of its prefix; 0 if it has none */
    add(bytes: Buffer, from: number, to: number, valueBytes = 0): number {
      const count = findPrefixEnds(bytes, from, to, ends);
      let node = root;
      let hash = FNV_OFFSET;
      // Kubernetes' keys are reported by resource, so their namespaces need not take room.
      let limit = to;
      for (let depth = 0, at = from; depth < count && at < limit; depth += 1) {
        const start = at;
        if (node.isKubernetesRoot) limit = findResourceEnd(bytes, at, to);
        for (const end = ends[depth] ?? 0; at < end; at += 1)
          hash = Math.imul(hash ^ (bytes[at] ?? 0), FNV_PRIME);
        const id = hash >>> 2;
        let child = node.children.get(id);
        if (child === undefined && hasRoom(node, depth, id, valueBytes + REVISION_BYTES))
          child = addChild(node, depth, id, bytes.subarray(from, at));
        if (child === undefined || !isSamePrefix(child.bytes, bytes, from, start, at)) {
          node.isPartial = true;
          break;
        }
        node = child;
      }
      return node.number;
    },
    getCount: (): number => nodes.length,
    /** Lists the prefixes by their number. */
    listAll: (): string[] => nodes.map(({ prefix }) => prefix),
    /** Lists the prefixes below which a kube-apiserver seems to keep its objects, and whether a resource may have got no number. */
    listKubernetesRoots: (): { prefix: string; isPartial: boolean }[] =>
      findKubernetesRoots(root)
        .map((node) => ({ prefix: node.prefix, isPartial: lacksResources(node) }))
        .toSorted((a, b) => (a.prefix < b.prefix ? -1 : 1)),
    /**
     * Decides under which prefix each number is reported. An empty string means none.
     * @param getWeight the weight of the keys that got a number
     */
    group: (getWeight: (number: number) => number): string[] => groupNodes(nodes, getWeight),
  };
}

/** Whether a prefix is worth a row. The start of a single name, such as Kubernetes' `compact_rev_key`, is not. */
export const isGroupPrefix = (prefix: string, keys: number): boolean =>
  prefix.endsWith('/') || (prefix !== '' && keys > 1);

/** Advises to set OBJECT_PREFIX to one of the prefixes that `listKubernetesRoots` found. */
export function adviseOnObjectPrefix(found: readonly string[], objectPrefix: string): string {
  const named = `${found.slice(0, 3).join(', ')}${found.length > 3 ? ', ...' : ''}`;
  return `Found Kubernetes objects below ${named}, but OBJECT_PREFIX is ${objectPrefix}. To see them by resource and namespace, set OBJECT_PREFIX=${found[0]}`;
}

const FNV_OFFSET = 0x811c9dc5 | 0;
const FNV_PRIME = 0x01000193;

/** Compares the last segment of a prefix, from `start` to `end`, with that of the key at `from`. */
function isSamePrefix(prefix: Buffer, bytes: Buffer, from: number, start: number, end: number): boolean {
  if (prefix.length !== end - from) return false;
  for (let at = start; at < end; at += 1) if (prefix[at - from] !== bytes[at]) return false;
  return true;
}

const BUCKETS = 2 ** 12;
const MIN_HEAVY_BYTES = 2 ** 14;
const MIN_HEAVY_SHARE = 0.005;

/**
 * Detects a heavy prefix among countless light ones that have no room, by adding up weights by hash. The keys that came
 * before the detection stay with the parent, so the figures of such a prefix are slightly too low.
 */
function createHeavyDetector(): (hash: number, weight: number) => boolean {
  const weights = new Float64Array(BUCKETS);
  let total = 0;
  return (hash, weight) => {
    const bucket = (hash ^ (hash >>> 15)) % BUCKETS;
    const sum = (weights[bucket] ?? 0) + weight;
    total += weight;
    const isHeavy = sum > Math.max(MIN_HEAVY_BYTES, total * MIN_HEAVY_SHARE);
    weights[bucket] = isHeavy ? 0 : sum;
    return isHeavy;
  };
}

const getSegment = (child: Node, parent: Node): string => child.prefix.slice(parent.prefix.length);

/** Whether the resources are one level further down. */
const isApiGroup = (child: Node, parent: Node): boolean => /\.|^services\/$/.test(getSegment(child, parent));

const findKubernetesRoots = (node: Node): Node[] =>
  node.isKubernetesRoot ? [node] : [...node.children.values()].flatMap(findKubernetesRoots);

const lacksResources = (root: Node): boolean =>
  root.isPartial === true ||
  root.children.values().some((child) => isApiGroup(child, root) && child.isPartial);

function hasKubernetesDirectories(node: Node): boolean {
  const known = [...node.children.values()].filter((child) =>
    KUBERNETES_DIRECTORIES.has(getSegment(child, node)),
  );
  return node.number > 0 && known.length >= 2;
}

function groupNodes(nodes: readonly Node[], getWeight: (number: number) => number): string[] {
  const weights = nodes.map(({ number }) => getWeight(number));
  // A child has a higher number than its parent.
  for (const { number, children } of nodes.toReversed())
    for (const child of children.values())
      weights[number] = (weights[number] ?? 0) + (weights[child.number] ?? 0);
  const minHeavy = (weights[0] ?? 0) * HEAVY_SHARE;
  const names = nodes.map(() => '');

  function merge(node: Node, name: string): void {
    names[node.number] = name;
    for (const child of node.children.values()) merge(child, name);
  }

  /** Kubernetes' keys are grouped by resource, which follows the API group if there is one. */
  function visitResources(node: Node, isGroup: boolean): void {
    names[node.number] = node.prefix;
    for (const child of node.children.values())
      if (!isGroup && isApiGroup(child, node)) visitResources(child, true);
      else merge(child, child.prefix);
  }

  function visit(node: Node): void {
    if (node.isKubernetesRoot) return visitResources(node, false);
    names[node.number] = node.prefix;
    const isList = node.number > 0 && node.children.size > MAX_LISTED_CHILDREN;
    for (const child of node.children.values())
      if (isList && (weights[child.number] ?? 0) < minHeavy) merge(child, node.prefix);
      else visit(child);
  }

  for (const root of nodes.slice(0, 1)) visit(root);
  return names;
}
