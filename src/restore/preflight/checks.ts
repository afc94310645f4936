import { createPublicKey, type KeyObject, verify } from 'node:crypto';
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { parseBackupName } from '../../backup/catalog.ts';
import { type Database, openDatabase } from '../../bolt/database.ts';
import type { CommandContext } from '../../cli/output.ts';
import { isTls } from '../../config/etcd.ts';
import { loadIdentities } from '../../config/settings.ts';
import { Failure, formatError } from '../../errors.ts';
import type { ClusterMember } from '../../etcd/admin.ts';
import { GrpcSession } from '../../etcd/grpc/session.ts';
import { readSnapshotChunks } from '../../etcd/snapshot/chunks.ts';
import { AGE_KEY } from '../../repository/node-directory.ts';
import { checkFree, exists, readFreeBytes, readIfExists, writeNewFile } from '../../util/fs.ts';
import type { RestoreArguments } from '../arguments.ts';
import { tryWithClient } from '../cluster/client.ts';
import { findEtcdutlProblem } from '../data/etcdutl.ts';
import {
  readLiveDatabase,
  readRemovedMembers,
  readStoredAlarms,
  readStoredMembers,
} from '../data/member-data.ts';
import { chooseAccess } from '../host/access.ts';
import { findLockHolder } from '../host/processes.ts';
import { planToken } from '../k3s.ts';
import * as plan from '../plan/backup.ts';
import { estimateNewDataBytes } from '../plan/backup.ts';
import { checkEncryptionKeys } from '../plan/encryption-keys.ts';
import type { Snapshot } from '../source.ts';
import type { Target } from '../target.ts';
import { checkCertificates } from './certificates.ts';
import { compareContents, type Compared } from './compare.ts';

/** Fetches the backup, and compares it with the current data. @throws Failure if it must not be restored here */
export async function planRestore(
  target: Target,
  snapshot: Snapshot,
  given: RestoreArguments,
  startedAt: Date,
): Promise<plan.RestorePlan> {
  const { data, work, member, pods, k3s, signal, node } = target;
  const validUntil = await checkCertificates(target, startedAt);
  await checkFree(data, plan.estimatePeakBytes(snapshot, Boolean(k3s)));
  const file = await snapshot.fetch(`${work}/snapshot.db`, signal);
  const currentFile = await locateCurrentDatabase(target);
  const server = pods.get('kube-apiserver');
  const prefix = `${server?.getFlag('etcd-prefix') ?? '/registry'}/`;
  await using backup = await openDatabase(file);
  // The data's format follows the cluster's version. During an upgrade, the member in the manifest is newer.
  const version = (await backup.readBucket('cluster')).get('clusterVersion')?.toString();
  plan.refuseOldEtcd(snapshot.name, version ?? snapshot.backup?.etcdVersion, member.version);
  const inBackup = await readStoredMembers(backup);
  const knownIds = [...inBackup, ...(await readRemovedMembers(backup))];
  let notCompared: string | undefined;
  let compared: Compared | undefined;
  let inCurrent: ClusterMember[] = [];
  if (currentFile !== undefined) {
    const compare = async (current: Database): Promise<Compared> => {
      inCurrent = await readStoredMembers(current);
      knownIds.push(...inCurrent, ...(await readRemovedMembers(current)));
      return compareContents(backup, current, prefix, signal);
    };
    try {
      compared = await readLiveDatabase(currentFile, compare, 1);
    } catch (error) {
      signal.throwIfAborted();
      // Damaged data is a reason for a restore, and must not prevent it.
      notCompared = formatError(error);
    }
    if (currentFile.startsWith(work)) await rm(currentFile, { force: true }); // frees space for the new data
  }
  compared ??= await compareContents(backup, undefined, prefix, signal);
  const files = k3s ? await planToken(node, k3s, snapshot, compared.bootstrapKeys) : [];
  const facts = { member, inBackup, inCurrent, compared, notCompared };
  if (!given.anotherCluster) plan.refuseOtherCluster(facts, snapshot.name, node.toHostPath(data));
  const keyWarning = await checkKeys(target, compared);
  return {
    snapshot,
    file,
    revision: await backup.readRevision(),
    hasAlarms: (await readStoredAlarms(backup)).length > 0,
    compared,
    ...(notCompared !== undefined && { notCompared }),
    ...(validUntil !== undefined && { validUntil }),
    ...(keyWarning !== undefined && { keyWarning }),
    foreignTokens: await findForeignTokens(target, compared.tokens),
    ...plan.chooseMembers(facts, given),
    knownIds,
    files,
    lostData: plan.hasLostData(facts),
  };
}

/** Applies `checkEncryptionKeys` to this node's API server. A file that cannot be read has no keys. */
async function checkKeys({ node, pods }: Target, { encrypted }: Compared): Promise<string | undefined> {
  const server = pods.get('kube-apiserver');
  if (server === undefined || encrypted.length === 0) return undefined;
  const path = server.getFlag('encryption-provider-config');
  const config =
    path && (await readIfExists(node.toLocalPath(server.toHostPath(path))).catch(() => undefined));
  return checkEncryptionKeys(encrypted, path, config ?? '');
}

/**
 * Reports all that this machine lacks for the restore of these backups, before the operator chooses one.
 * @throws Failure `configuration`
 */
export async function checkRequirements(names: readonly string[], context: CommandContext): Promise<void> {
  const { env, signal } = context;
  const problem = await findEtcdutlProblem(env['PATH'], signal);
  const missing = problem ? [problem] : [];
  const needsKey = names.length > 0 && names.every((name) => parseBackupName(name)?.encrypted);
  if (needsKey && loadIdentities(env).length === 0) {
    const subject = names.length > 1 ? 'every backup' : names[0];
    const message = `${subject} is encrypted, and there is no age key: save it as ${AGE_KEY}, or set BACKUP_AGE_IDENTITY_FILE`;
    missing.push(new Failure('configuration', 'backup-key-missing', message));
  }
  const [first] = missing;
  if (first !== undefined)
    throw new Failure(
      'configuration',
      first.errorCode,
      missing.map(({ message }) => message).join('. Also, '),
    );
}

const DIAL_TIMEOUT_MS = 5000;
const CALL_TIMEOUT_MS = 10_000;

/**
 * Finds the current database, to compare it with the backup. The file of a running etcd changes while it is read, so this
 * requests a snapshot, which etcd sends even without a leader.
 * @returns the path of a file; undefined if there is no data, as on a new machine
 */
async function locateCurrentDatabase(target: Target): Promise<string | undefined> {
  const path = join(target.data, 'member/snap/db');
  if (!(await exists(path))) return undefined;
  if ((await findLockHolder(target.node, path)) === undefined) return path;
  // After a start without a quorum, etcd accepts connections but does not respond. A snapshot would stall for a minute.
  if (!(await tryWithClient(target, target.member.clientUrls, async () => true, DIAL_TIMEOUT_MS))) {
    target.note(`etcd does not respond, so the backup is compared with ${target.node.toHostPath(path)}`);
    return path;
  }

  const copy = join(target.work, 'present.db');
  await rm(copy, { force: true });
  // A copy that fills the disk would stop the running etcd. The file itself is usually readable.
  const free = await readFreeBytes(target.work);
  if (free !== undefined && free < estimateNewDataBytes((await stat(path)).size)) return path;
  try {
    await saveSnapshot(target, copy);
    return copy;
  } catch {
    await rm(copy, { force: true });
    target.signal.throwIfAborted();
    // A member that cannot send a snapshot does not write either.
    return path;
  }
}

async function saveSnapshot(target: Target, copy: string): Promise<void> {
  const { member, signal } = target;
  const [endpoint = ''] = member.clientUrls;
  const settings = {
    endpoints: [endpoint],
    tls: isTls(endpoint) ? (await chooseAccess(target, [endpoint])).tls : undefined,
    dialTimeoutMs: DIAL_TIMEOUT_MS,
    commandTimeoutMs: CALL_TIMEOUT_MS,
    discoverMembers: false,
  };
  using session = await GrpcSession.connect({ endpoint, settings, signal });
  await writeNewFile(copy, async (append) => {
    for await (const { chunk } of readSnapshotChunks(session)) await append(chunk);
  });
}

/** kubeadm's service account key. It uses an existing one when it sets up a machine. */
const KUBEADM_KEY = '/etc/kubernetes/pki/sa.pub';

/**
 * Finds the tokens that the API server of this node will refuse, because none of its keys signed them.
 * @param tokens service account tokens, by the names of their Secrets
 * @returns the names of those Secrets
 */
async function findForeignTokens(
  { node, pods, member }: Target,
  tokens: ReadonlyMap<string, string>,
): Promise<string[]> {
  const server = pods.get('kube-apiserver');
  const files = server?.getFlags('service-account-key-file').map(server.toHostPath) ?? [];
  if (member.isUnprovisioned) files.push(KUBEADM_KEY);
  if (tokens.size === 0 || files.length === 0) return [];
  const keys: KeyObject[] = [];
  for (const file of files) keys.push(...parsePublicKeys((await readIfExists(node.toLocalPath(file))) ?? ''));
  return [...tokens]
    .flatMap(([name, token]) => (keys.some((key) => isSignedBy(token, key)) ? [] : [name]))
    .toSorted();
}

/** Parses a PEM file, which may have several keys, public or private, and certificates. */
const parsePublicKeys = (text: string): KeyObject[] =>
  (text.match(/-----BEGIN ([A-Z ]+)-----[^]*?-----END \1-----/g) ?? []).map((pem) => createPublicKey(pem));

/** The hash for each curve (RFC 7518, section 3.4). All other keys use SHA-256 here. */
const HASHES: Record<string, string> = { secp384r1: 'sha384', secp521r1: 'sha512' };

function isSignedBy(token: string, key: KeyObject): boolean {
  const [head, body, signature = ''] = token.split('.');
  const hash = HASHES[key.asymmetricKeyDetails?.namedCurve ?? ''] ?? 'sha256';
  const text = Buffer.from(`${head}.${body}`);
  return verify(hash, text, { key, dsaEncoding: 'ieee-p1363' }, Buffer.from(signature, 'base64url'));
}
