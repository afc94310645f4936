import { parseNodeRecord, type NodeRecord } from '../../backup/loss/formats.ts';
import { isOlder } from '../../backup/loss/knowledge.ts';
import type { CommandContext } from '../../cli/output.ts';
import type { Failure } from '../../errors.ts';
import {
  explainNewerBackup,
  explainUndecided,
  isNodeDisk,
  listOddMembers,
} from '../../repository/other-nodes.ts';
import { isStoreError } from '../../storage/store.ts';
import { NODES_PREFIX } from '../../util/etcd-keys.ts';
import type { RestoreArguments } from '../arguments.ts';
import { type ListedBackup, listRestorableBackups, type RestorableBackup } from '../backups.ts';
import { tryWithClient } from '../cluster/client.ts';
import { READ_TIMEOUT_MS } from '../cluster/records.ts';
import { describeLosses, type Diagnosis } from '../plan/diagnosis.ts';
import { refusalError } from '../plan/errors.ts';
import { listClientUrls } from '../plan/members.ts';
import type { Target } from '../target.ts';

// A restore chooses no source by itself if better data is or may be elsewhere.

/** Reads the nodes' records from any running member. Unlike `readRecords`, it needs no settings of a release. */
async function readRecords(
  target: Target,
  { clusters }: Diagnosis,
  own?: ListedBackup,
): Promise<NodeRecord[]> {
  const urls = [...target.member.clientUrls, ...clusters.flatMap(listClientUrls)];
  // Without CLUSTER_NAME, the name is the cluster's ID, which a restore changes.
  const name = own?.facts.cluster.name;
  const prefix = NODES_PREFIX + (name === own?.clusterId ? '' : `${name}/`);
  const values = await tryWithClient(target, urls, (client) => client.list(prefix), READ_TIMEOUT_MS);
  return (values ?? []).flatMap((value) => parseNodeRecord(value) ?? []);
}

/** @returns the IDs of the members whose data the last run has found to differ from the majority's */
export async function findOddMembers(target: Target, diagnosis: Diagnosis, backups: readonly ListedBackup[]) {
  const own = backups.map(({ facts }) => facts);
  return listOddMembers(own, await readRecords(target, diagnosis, backups[0]));
}

/** Whether no majority agreed in this node's last run, and no later run is known to have found one. */
export async function isUndecided(target: Target, diagnosis: Diagnosis, newest: ListedBackup | undefined) {
  if (newest === undefined || !explainUndecided(newest.facts)) return false;
  const records = await readRecords(target, diagnosis, newest);
  return !records.some(
    (record) => isOlder(newest.name, record.newest.name) && !explainUndecided(record.newest),
  );
}

/** Says why this node's newest backup must not be the default. */
export async function doubtNewest(
  target: Target,
  diagnosis: Diagnosis,
  newest: RestorableBackup | undefined,
  context: CommandContext,
): Promise<string | undefined> {
  if (newest?.isBeforeLoss && newest.isProposed) return undefined;
  const undecided = newest && explainUndecided(newest.facts);
  if (!isNodeDisk(target.node.root, context)) return undecided;
  const records = await readRecords(target, diagnosis, newest);
  const hasPeers = diagnosis.peers.length > 0;
  const view = { newest, records, node: context.env.NODE_NAME, hasPeers, now: new Date() };
  return explainNewerBackup(view) ?? undecided;
}

/** @throws Failure `refused` if another node may have a newer backup than `latest`; like `listRestorableBackups` */
export async function refuseOlderBackup(
  target: Target,
  diagnosis: Diagnosis,
  given: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  if (!isNodeDisk(target.node.root, context)) return;
  const quiet = { ...context, note: () => undefined };
  const backups = await listRestorableBackups(quiet, diagnosis.own.data?.clusterId).catch(
    (error: unknown) => {
      // A node that had no run has no directory. Any other failure hides backups that may be the newest.
      if (!isStoreError(error, 'no-store')) throw error;
      return [];
    },
  );
  const doubt = await doubtNewest(target, diagnosis, backups[0], context);
  if (doubt === undefined) return;
  context.print(describeLosses(backups, new Date()));
  throw doubtfulBackupError(doubt, backups[0]?.name, given);
}

export function doubtfulBackupError(
  doubt: string,
  name: string | undefined,
  given: RestoreArguments,
): Failure {
  const flags = { ' --replace-healthy': given.replaceHealthy, ' --yes': given.yes, ' --start': given.start };
  const rest = Object.entries(flags).flatMap(([flag, isGiven]) => (isGiven ? flag : []));
  const anyway =
    name && `. To use this node's backup anyway, run etcd-upkeep restore ${name}${rest.join('')}`;
  return refusalError('restore-newer-data', `${doubt}. Nothing was changed${anyway ?? ''}`);
}
