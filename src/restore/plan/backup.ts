import { createDecipheriv } from 'node:crypto';
import { xsalsa20poly1305 } from '@noble/ciphers/salsa.js';
import { parse } from 'yaml';
import type { ArchivedFile } from '../../backup/files.ts';
import type { ClusterMember } from '../../etcd/admin.ts';
import { detectEncryption } from '../../kubernetes/encryption.ts';
import { getAt, getList, getString } from '../../util/json.ts';
import type { RestoreArguments } from '../arguments.ts';
import type { LocalMember } from '../host/member.ts';
import type { Compared, EncryptedSecrets, EncryptedValue } from '../preflight/compare.ts';
import type { Snapshot } from '../source.ts';
import { argumentError, refusalError } from './errors.ts';
import {
  findSelf,
  formatInitialCluster,
  listVoters,
  parseInitialCluster,
  type Peer,
  toPeer,
} from './members.ts';

/** What the restore of a backup would do on this node. */
export interface RestorePlan {
  snapshot: Snapshot;
  /** The path of the verified snapshot. */
  file: string;
  /** The snapshot's revision. */
  revision: number;
  hasAlarms: boolean;
  compared: Compared;
  /** Why the backup could not be compared with the current data. */
  notCompared?: string;
  /** Secrets with tokens that the API server will refuse. */
  foreignTokens: string[];
  /** When the first certificate of the control plane expires. */
  validUntil?: Date;
  /** The members of the restored cluster, once all have joined. */
  members: Peer[];
  /** The backup's members, unless they belong to a cluster that this node does not replace. */
  backupMembers: Peer[];
  /** Every member that the backup or the current data lists, also as removed. */
  knownIds: { id: string }[];
  /** Files of the backup that this node gets. */
  files: ArchivedFile[];
  /** Whether etcd on this node lost its data, and then started a new cluster by itself. */
  lostData: boolean;
}

/** The members and the contents of the backup and of the current data. */
export interface BackupFacts {
  member: LocalMember;
  inBackup: ClusterMember[];
  inCurrent: ClusterMember[];
  compared: Pick<Compared, 'isSameCluster' | 'isInUse' | 'currentRevision'>;
  notCompared: string | undefined;
}

/** Compares the first two numbers of a version. */
export function isAtLeast(version: string, major: number, minor: number): boolean {
  const [, first, second] = /^v?(\d+)\.(\d+)/.exec(version) ?? [];
  return Number(first) > major || (Number(first) === major && Number(second) >= minor);
}

export function refuseOldEtcd(name: string, version: string | undefined, local: string | undefined): void {
  const [, major, minor] = /^(\d+)\.(\d+)/.exec(version ?? '') ?? [];
  if (local === undefined || major === undefined || isAtLeast(local, Number(major), Number(minor))) return;
  throw refusalError(
    'restore-version-mismatch',
    `etcd on this node is ${local}, and ${name} was taken from ${version}: an older etcd does not start on newer ` +
      `data. Nothing was changed. Upgrade it to ${major}.${minor}, and run the same command again`,
  );
}

/** Whether the current data is a cluster that a member of the backup started alone, and that nobody uses. */
export const hasLostData = ({ member, inBackup, inCurrent, compared, notCompared }: BackupFacts): boolean =>
  notCompared === undefined &&
  inCurrent.length === 1 &&
  [inBackup, inCurrent].every((members) => findSelf(member, members)) &&
  (compared.currentRevision === 0 || (compared.isSameCluster === false && !compared.isInUse));

export function refuseOtherCluster(facts: BackupFacts, name: string, directory: string): void {
  if (facts.compared.isSameCluster === false && !hasLostData(facts))
    throw refusalError(
      'restore-other-cluster',
      `${name} is a backup of another cluster: it does not have the same kube-system namespace as ` +
        `${directory}. Nothing was changed. If this node should run that cluster, add --another-cluster`,
    );
}

/** @throws Failure `configuration` if --initial-cluster lacks this node */
export function chooseMembers(facts: BackupFacts, { initialCluster, anotherCluster }: RestoreArguments) {
  const { member, inBackup, inCurrent } = facts;
  // The current data knows the members best. kubeadm's --initial-cluster has only those that existed when the node joined.
  const known = listVoters(hasLostData(facts) || inCurrent.length === 0 ? inBackup : inCurrent);
  const members: Peer[] =
    initialCluster === undefined
      ? known.filter(({ name }) => name !== '')
      : parseInitialCluster(initialCluster);
  const isOwn =
    findSelf(member, inBackup) || (inBackup.length > 1 && !anotherCluster && !member.isUnprovisioned);
  const backupMembers = isOwn ? inBackup : [];
  if (findSelf(member, members)) return { members, backupMembers };
  // The node has a new address, or is a new machine. The others can join it all the same.
  if (initialCluster === undefined) return { members: [toPeer(member)], backupMembers };
  throw argumentError(
    `this node is ${member.name} at ${member.peerUrls}, which is not one of the members ${formatInitialCluster(members)}. ` +
      'Nothing was changed. Add it to --initial-cluster, or omit that flag',
  );
}

/** etcd preallocates two WAL files of 64 MiB each. */
const WAL_BYTES = 128 * 2 ** 20;

/** The disk space for a member whose database has this size. */
export const estimateNewDataBytes = (databaseBytes: number): number => databaseBytes + WAL_BYTES;

/** The peak disk space of a restore: the fetched snapshot and the new data. k3s needs a snapshot of its own, and defragments. */
export const estimatePeakBytes = ({ bytes, isLocal }: Snapshot, isK3s = false): number =>
  (isLocal ? 0 : bytes) + estimateNewDataBytes(bytes) + (isK3s ? 2 * bytes : 0);

/** The usual revision margin: more than an API server writes between the plan and its stop, and under 3 h of the clock. */
const MARGIN = 10_000_000;
/** The margin that etcd's manual recommends. */
const LARGE_MARGIN = 1_000_000_000;

/**
 * Chooses the first revision of a restored cluster. It must be above every revision that a client remembers, also if
 * the old data is gone. So it follows the clock: 1000 for each second since 1970, which is more than a cluster writes.
 * @param known The highest revision in the snapshot and in the old data.
 */
export function chooseRevision(known: number, now: Date): number {
  const clock = now.getTime();
  return Math.max(clock, known + (known > clock + LARGE_MARGIN ? LARGE_MARGIN : MARGIN));
}

const GCM_NONCE_BYTES = 12;
const GCM_TAG_BYTES = 16;
const CBC_IV_BYTES = 16;
const SECRETBOX_NONCE_BYTES = 24;

const DECRYPTERS = new Map([
  ['aescbc', decryptCbc],
  ['aesgcm', decryptGcm],
  ['secretbox', decryptSecretbox],
]);

/**
 * Whether this secret decrypts the value. Formats: k8s.io/apiserver, pkg/storage/value/encrypt.
 * @returns undefined for `kms`, whose keys are not on the node
 */
function canDecrypt(secret: Buffer, { path, value }: EncryptedValue): boolean | undefined {
  const encryption = detectEncryption(value);
  const decrypt = DECRYPTERS.get(encryption?.provider ?? '');
  if (encryption === undefined || decrypt === undefined) return undefined;
  const bytes = value.subarray(`k8s:enc:${encryption.provider}:v1:${encryption.key}:`.length);
  try {
    const plain = decrypt(secret, bytes, path);
    // Protobuf, or the JSON of a custom resource.
    return ['k8s\0', '{'].some((start) => plain.toString('latin1', 0, start.length) === start);
  } catch {
    return false;
  }
}

function decryptCbc(secret: Buffer, bytes: Buffer): Buffer {
  const cipher = createDecipheriv(`aes-${8 * secret.length}-cbc`, secret, bytes.subarray(0, CBC_IV_BYTES));
  return Buffer.concat([cipher.update(bytes.subarray(CBC_IV_BYTES)), cipher.final()]);
}

/** Uses @noble/ciphers, because Node.js has no XSalsa20. */
function decryptSecretbox(secret: Buffer, bytes: Buffer): Buffer {
  const cipher = xsalsa20poly1305(secret, bytes.subarray(0, SECRETBOX_NONCE_BYTES));
  return Buffer.from(cipher.decrypt(bytes.subarray(SECRETBOX_NONCE_BYTES)));
}

/** Decrypts AES-GCM. The key in etcd is the additional authenticated data. */
function decryptGcm(secret: Buffer, bytes: Buffer, path: string): Buffer {
  const name = secret.length === 32 ? 'aes-256-gcm' : secret.length === 24 ? 'aes-192-gcm' : 'aes-128-gcm';
  const cipher = createDecipheriv(name, secret, bytes.subarray(0, GCM_NONCE_BYTES));
  cipher.setAAD(Buffer.from(path));
  cipher.setAuthTag(bytes.subarray(-GCM_TAG_BYTES));
  return Buffer.concat([cipher.update(bytes.subarray(GCM_NONCE_BYTES, -GCM_TAG_BYTES)), cipher.final()]);
}

/**
 * Checks that the API server has each key that the backup's Secrets are encrypted with, by decrypting one Secret per key.
 * @param config the content of its --encryption-provider-config, which is at `path`
 * @throws Failure `refused` if a key is missing, or has another secret
 */
export function refuseMissingKeys(used: EncryptedSecrets, path: string | undefined, config: string): void {
  const known = parseKeys(config);
  const missing = [...used].flatMap(([name, value]) =>
    known.get(name)?.some((secret) => canDecrypt(secret, value) !== false) ? [] : [name],
  );
  if (missing.length === 0) return;
  throw refusalError(
    'restore-keys-missing',
    `the backup has Secrets that are encrypted with the key ${missing.join(', ')}, which ` +
      `${path ?? 'the API server, without --encryption-provider-config,'} does not have, or has with a different secret: no Secret ` +
      'could be read. Nothing was changed. Add the key from the time of the backup to the file, and run the same command again',
  );
}

/** Returns all secrets for each `provider:name`: entries for other resources can have keys of the same name. */
function parseKeys(text: string): Map<string, Buffer[]> {
  const keys = new Map<string, Buffer[]>();
  const add = (name: string, secret: string): void => {
    keys.set(name, [...(keys.get(name) ?? []), Buffer.from(secret, 'base64')]);
  };
  for (const resource of getList(parse(text, { merge: true, logLevel: 'error' }), 'resources'))
    for (const provider of getList(resource, 'providers')) {
      for (const kind of DECRYPTERS.keys())
        for (const key of getList(provider, kind, 'keys'))
          add(`${kind}:${getString(key, 'name')}`, getString(key, 'secret'));
      if (getAt(provider, 'kms') !== undefined) add(`kms:${getString(provider, 'kms', 'name')}`, '');
    }
  return keys;
}
