import { readFile, rm } from 'node:fs/promises';
import { openDatabase } from '../../bolt/database.ts';
import { formatError } from '../../errors.ts';
import type { ClusterMember } from '../../etcd/admin.ts';
import type { RestoreArguments } from '../arguments.ts';
import { readRemovedMembers, readStoredAlarms, readStoredMembers } from '../data/member-data.ts';
import type { Snapshot } from '../data/snapshot.ts';
import { checkFree } from '../host/files.ts';
import { planToken } from '../k3s/token.ts';
import type { Target } from '../target.ts';
import { checkCertificates } from './certificates.ts';
import { compareContents, type Compared } from './compare.ts';
import { locateCurrentDatabase } from './current-database.ts';
import { findForeignTokens } from './service-accounts.ts';
import { refuseMissingKeys } from '../plan/encryption-keys.ts';
import * as plan from '../plan/backup.ts';

/** Fetches the backup, and compares it with the current data. @throws Failure if it must not be restored here */
export async function planRestore(
  target: Target,
  snapshot: Snapshot,
  given: RestoreArguments,
  startedAt: Date,
): Promise<plan.RestorePlan> {
  const { data, work, member, pods, k3s, signal, node } = target;
  plan.refuseOldEtcd(snapshot.name, snapshot.backup?.etcdVersion, member.version);
  const validUntil = await checkCertificates(node, target, startedAt);
  await checkFree(data, plan.estimatePeakBytes(snapshot, k3s));
  const file = await snapshot.fetch(`${work}/snapshot.db`, signal);
  const currentFile = await locateCurrentDatabase(target);
  const server = pods.get('kube-apiserver');
  const prefix = `${server?.getFlag('etcd-prefix') ?? '/registry'}/`;
  await using backup = await openDatabase(file);
  // A file has no manifest, so its version is known only now.
  const version = (await backup.readBucket('cluster')).get('clusterVersion')?.toString();
  plan.refuseOldEtcd(snapshot.name, version, member.version);
  const inBackup = await readStoredMembers(backup);
  const knownIds = [...inBackup, ...(await readRemovedMembers(backup))];
  let notCompared: string | undefined;
  let compared: Compared | undefined;
  let inCurrent: ClusterMember[] = [];
  if (currentFile !== undefined) {
    try {
      await using current = await openDatabase(currentFile);
      inCurrent = await readStoredMembers(current);
      knownIds.push(...inCurrent, ...(await readRemovedMembers(current)));
      compared = await compareContents(backup, current, prefix, signal);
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
  if (server !== undefined && compared.encryptedSecrets.size > 0) {
    const path = server.getFlag('encryption-provider-config');
    const config =
      path === undefined ? '' : await readFile(node.toLocalPath(server.toHostPath(path)), 'utf8');
    refuseMissingKeys(compared.encryptedSecrets, path, config);
  }
  return {
    snapshot,
    file,
    revision: await backup.readRevision(),
    hasAlarms: (await readStoredAlarms(backup)).length > 0,
    compared,
    ...(notCompared !== undefined && { notCompared }),
    ...(validUntil !== undefined && { validUntil }),
    foreignTokens: await findForeignTokens(node, target, compared.tokens),
    ...plan.chooseMembers(facts, given),
    knownIds,
    files,
    lostData: plan.hasLostData(facts),
  };
}
