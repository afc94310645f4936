import type { Database, Revision } from '../../bolt/database.ts';
import { createKeyIds, createMemoryBudget, isIgnoredKey } from '../../bolt/keys.ts';
import { Failure } from '../../errors.ts';
import { parseResource } from '../../util/etcd-keys.ts';
import { getString, tryParseJson } from '../../util/json.ts';
import { readBytesField, readFields } from '../../util/protobuf.ts';
import { createSampler, type EncryptedValue } from './encrypted-values.ts';

/** What the restore does to an object: it disappears, comes back, or returns to an older state. */
type Fate = 'gone' | 'back' | 'older';

interface ResourceCounts extends Record<Fate, number> {
  resource: string;
}

/** How the backup differs from the current data. */
export interface ContentDifference {
  /** The resources that differ, sorted by name. */
  resources: ResourceCounts[];
  /** For each resource in `NAMED`, the names of the objects that disappear or come back, with their namespaces. */
  named: Map<string, Record<'gone' | 'back', string[]>>;
}

export interface Compared {
  /** Undefined if there is no current data to compare with. */
  difference?: ContentDifference;
  /** Admission webhooks in the backup with `failurePolicy: Fail`. */
  requiredWebhooks: string[];
  /** One value of the backup for each resource and each encryption key that its objects use. */
  encrypted: EncryptedValue[];
  /** The service account tokens in the backup, by the names of their Secrets. */
  tokens: Map<string, string>;
  /** Whether the backup has objects of Kubernetes. */
  isKubernetes: boolean;
  /** The backup's keys in which k3s keeps its certificates. */
  bootstrapKeys: string[];
  /** Whether both sides have the same namespace kube-system. Undefined if that does not tell. */
  isSameCluster?: boolean;
  /** Whether the current data has workloads or Secrets. A control plane alone writes only its own objects. */
  isInUse: boolean;
  /** The newest revision in the current data. */
  currentRevision: number;
}

/** Resources whose objects are listed by name, because they can need work outside of the cluster. */
const NAMED = ['nodes', 'persistentvolumes', 'namespaces', 'secrets'];
const WEBHOOKS = ['validatingwebhookconfigurations', 'mutatingwebhookconfigurations'];
/** Resources that every cluster in use has. A control plane that starts on an empty etcd creates none. */
const IN_USE = ['daemonsets', 'deployments', 'secrets', 'statefulsets'];
/** Stands for the resource of the keys that match `STATE_KEY`. */
const STATE = '(state)';
/** Resources that change all the time, and so are not compared. */
const SHORT_LIVED = ['events', 'leases', 'masterleases', 'peerserverleases', STATE];
/** Stands for the resource of all keys that are no objects. */
const OTHER_KEYS = '(keys)';
/** Keys in which the API server and k3s keep their current state. */
const STATE_KEY = /^(?:compact_rev_key$|(?:k3s|rke2)\/)/;
const MAX_BYTES = 256 * 2 ** 20;
/** The bytes per key in the arrays of `createKeyIndex`. */
const COLUMN_BYTES = 2 * 8 + 2 + 2;

const BACKUP = 0;
const CURRENT = 1;
type Side = typeof BACKUP | typeof CURRENT;

/** Compares a backup with the current data by the names and revisions of keys. `prefix` ends in a slash. */
export async function compareContents(
  backup: Database,
  current: Database | undefined,
  prefix: string,
  signal: AbortSignal,
): Promise<Compared> {
  const keys = createKeyIndex(Buffer.from(prefix));
  const webhooks = new Map<number, { main: number; value: Buffer }>();
  const secrets = new Map<number, { main: number; token: string | undefined }>();
  const samples = createSampler(keys.maxKeys);
  const uids: (string | undefined)[] = [];
  const bootstrapKeys = new Map<number, string>();
  let currentRevision = 0;
  const visit = (side: Side) => (revision: Revision) => {
    if (side === CURRENT) currentRevision = Math.max(currentRevision, revision.main);
    const id = keys.add(side, revision);
    if (id < 0) return;
    const { key, value, main } = revision;
    if (side === BACKUP && WEBHOOKS.includes(keys.getResource(id)) && main >= (webhooks.get(id)?.main ?? 0))
      webhooks.set(id, { main, value: Buffer.from(value) });
    if (side === BACKUP && keys.getResource(id) === 'secrets' && main >= (secrets.get(id)?.main ?? 0))
      secrets.set(id, { main, token: readToken(value) });
    if (side === BACKUP && keys.isNewest(side, id, main)) samples.add(id, keys.getResource(id), revision);
    if (keys.getResource(id) === OTHER_KEYS && key.toString().startsWith('/bootstrap/'))
      bootstrapKeys.set(id, key.toString());
    if (keys.getResource(id) === 'namespaces' && key.toString() === `${prefix}namespaces/kube-system`)
      uids[side] = readUid(value) ?? uids[side];
  };
  await backup.visitRevisions(visit(BACKUP), signal);
  await current?.visitRevisions(visit(CURRENT), signal);
  const [inBackup, now] = uids;
  // An etcd for Events has no namespaces. An etcd that has just lost its data has no Events either.
  const [hadNamespaces, hasNamespaces] = [
    keys.has(BACKUP, ['namespaces']),
    keys.has(CURRENT, ['namespaces']),
  ];
  const isOtherKind = hasNamespaces ? !hadNamespaces : hadNamespaces && keys.has(CURRENT, ['events']);
  const live = [...secrets].filter(([id]) => keys.exists(BACKUP, id));
  return {
    ...(current !== undefined && { difference: keys.computeDifference() }),
    requiredWebhooks: [...webhooks]
      .filter(([id]) => keys.exists(BACKUP, id))
      .flatMap(([, { value }]) =>
        readFailurePolicies(value).flatMap(({ name, policy }) => (policy === 'Fail' ? [name] : [])),
      )
      .toSorted(),
    ...(inBackup !== undefined && now !== undefined && { isSameCluster: inBackup === now }),
    ...(isOtherKind && { isSameCluster: false }),
    isKubernetes: keys.hasObjects(BACKUP),
    bootstrapKeys: [...bootstrapKeys].flatMap(([id, key]) => (keys.exists(BACKUP, id) ? key : [])),
    encrypted: samples.listUsed().filter(({ resource }) => resource !== OTHER_KEYS),
    tokens: new Map(
      live.flatMap(([id, { token }]) => (token === undefined ? [] : [[keys.getName(id), token]])),
    ),
    isInUse: keys.has(CURRENT, IN_USE),
    currentRevision,
  };
}

const classify = (key: Buffer): string => (STATE_KEY.test(key.toString()) ? STATE : OTHER_KEYS);

/** Indexes each key's newest revision on both sides. Names are kept only for the resources in `NAMED`. */
function createKeyIndex(prefix: Buffer) {
  const ids = createKeyIds(createMemoryBudget(MAX_BYTES), Infinity, COLUMN_BYTES);
  const newest = [new Float64Array(ids.maxKeys), new Float64Array(ids.maxKeys)] as const;
  const isLive = [new Uint8Array(ids.maxKeys), new Uint8Array(ids.maxKeys)] as const;
  const resourceIds = new Uint16Array(ids.maxKeys);
  const resources: string[] = [];
  const numbers = new Map<string, number>();
  const names = new Map<number, string>();

  function register(id: number, key: Buffer): void {
    const rest = key.subarray(prefix.length);
    const isObject = rest.length > 0 && key.subarray(0, prefix.length).equals(prefix);
    const { name, length } = isObject ? parseResource(rest) : { name: classify(key), length: 0 };
    const number = numbers.get(name) ?? resources.push(name) - 1;
    numbers.set(name, number);
    resourceIds[id] = number;
    if (NAMED.includes(name)) names.set(id, rest.toString('utf8', length));
  }

  const getResource = (id: number): string => resources[resourceIds[id] ?? 0] ?? '';
  const exists = (side: Side, id: number): boolean => isLive[side][id] === 1;

  function hasKey(side: Side, isWanted: (resource: string) => boolean): boolean {
    for (let id = 0; id < ids.getCount(); id += 1)
      if (exists(side, id) && isWanted(getResource(id))) return true;
    return false;
  }

  return {
    maxKeys: ids.maxKeys,
    getResource,
    exists,
    isNewest: (side: Side, id: number, main: number): boolean => newest[side][id] === main,
    getName: (id: number): string => names.get(id) ?? '',
    /** @returns the key's ID, or -1 if it is not compared */
    add(side: Side, { key, main, isTombstone }: Revision): number {
      if (isIgnoredKey({ bytes: key, keyAt: 0, keyLength: key.length })) return -1;
      const known = ids.getCount();
      const id = ids.getId(key, 0, key.length);
      if (id < 0) throw new Failure('backup', 'backup-too-large', 'they have too many keys to compare');
      if (id === known) register(id, key);
      if (main < (newest[side][id] ?? 0)) return id;
      newest[side][id] = main;
      isLive[side][id] = isTombstone ? 0 : 1;
      return id;
    },
    has: (side: Side, some: readonly string[]): boolean => hasKey(side, (name) => some.includes(name)),
    hasObjects: (side: Side): boolean => hasKey(side, (name) => name !== OTHER_KEYS && name !== STATE),
    computeDifference(): ContentDifference {
      const counts = new Map<string, ResourceCounts>();
      const named: ContentDifference['named'] = new Map();
      for (let id = 0; id < ids.getCount(); id += 1) {
        const [then, now] = [exists(BACKUP, id), exists(CURRENT, id)];
        if ((!then && !now) || (then && now && newest[BACKUP][id] === newest[CURRENT][id])) continue;
        const name = getResource(id);
        if (SHORT_LIVED.includes(name)) continue;
        const fate: Fate = then && now ? 'older' : then ? 'back' : 'gone';
        counts.getOrInsert(name, { resource: name, gone: 0, back: 0, older: 0 })[fate] += 1;
        const known = names.get(id);
        if (known === undefined || fate === 'older') continue;
        named.getOrInsert(name, { gone: [], back: [] })[fate].push(known);
      }
      for (const { gone, back } of named.values()) for (const list of [gone, back]) list.sort();
      return {
        resources: [...counts.values()].toSorted((a, b) => (a.resource < b.resource ? -1 : 1)),
        named,
      };
    },
  };
}

// Parses the few Kubernetes objects that matter for a restore. kube-apiserver keeps its own resources as protobuf:
// `k8s\0`, and then a runtime.Unknown (apimachinery's pkg/runtime/generated.proto).

const MAGIC = Buffer.from('k8s\0');
const RAW = 2;
const METADATA = 1;
const UID = 5;
const SECRET_DATA = 2;
const SECRET_TYPE = 3;
const WEBHOOK_LIST = 2;
const WEBHOOK_NAME = 1;
const FAILURE_POLICY = 4;

/** Returns the object's own protobuf message; undefined if the value is encrypted or JSON. */
const unwrapMessage = (value: Buffer): Buffer | undefined =>
  value.subarray(0, MAGIC.length).equals(MAGIC)
    ? readBytesField(value.subarray(MAGIC.length), RAW)
    : undefined;

/** The object's UID; undefined if it cannot be read. */
function readUid(value: Buffer): string | undefined {
  const message = unwrapMessage(value);
  const uid =
    message === undefined
      ? getString(tryParseJson(value), 'metadata', 'uid')
      : readBytesField(readBytesField(message, METADATA), UID).toString();
  return uid === '' ? undefined : uid;
}

const TOKEN_TYPE = 'kubernetes.io/service-account-token';

/** The service account token in a Secret; undefined if it has none, or is encrypted. */
function readToken(value: Buffer): string | undefined {
  const message = unwrapMessage(value);
  if (message === undefined || readBytesField(message, SECRET_TYPE).toString() !== TOKEN_TYPE)
    return undefined;
  for (const { id, bytes } of readFields(message))
    if (id === SECRET_DATA && readBytesField(bytes, 1).toString() === 'token')
      return readBytesField(bytes, 2).toString();
  return undefined;
}

/** The webhooks of a configuration, validating or mutating: both have these fields at the same numbers. */
function readFailurePolicies(value: Buffer): { name: string; policy: string }[] {
  const message = unwrapMessage(value);
  if (message === undefined) return [];
  return [...readFields(message)]
    .filter(({ id }) => id === WEBHOOK_LIST)
    .map(({ bytes }) => ({
      name: readBytesField(bytes, WEBHOOK_NAME).toString(),
      policy: readBytesField(bytes, FAILURE_POLICY).toString(),
    }));
}
