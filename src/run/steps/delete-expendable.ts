import type { Manifest } from '../../backup/manifest.ts';
import type { VerifiedBackup } from '../../backup/verify.ts';
import { Failure } from '../../errors.ts';
import type { Connection } from '../../etcd/client/connection.ts';
import { type AgedKey, listAgedKeys } from '../../etcd/client/keys.ts';
import { deleteKeys } from '../../etcd/cluster/changes.ts';
import { toEtcdError } from '../../etcd/errors.ts';
import { toResourcePath } from '../../util/etcd-keys.ts';
import type { Run } from '../context.ts';
import type { Gate } from '../gate.ts';
import { filterAlarms } from '../plan/health.ts';
import { computeExcessBytes } from '../plan/nospace.ts';
import type { DeletedObjects } from '../state.ts';

const isMostlyHistory = ({ usage }: Manifest): boolean =>
  usage !== undefined && usage.total.historyBytes > usage.total.liveBytes;

/** Limits the rounds of deletion. Each round deletes the excess that the previous one left. */
const MAX_ROUNDS = 10;

/**
 * If live data fills the quota and GUARD_EXPENDABLE names resources, deletes their oldest objects until the rest leaves room
 * to disarm NOSPACE. To be called after a compaction: only then the sizes in use are those of live data.
 * @param compact compacts every member to a revision
 * @throws Failure `refused`, `step`
 */
export async function deleteExpendable(
  run: Run,
  gate: Gate,
  compact: (run: Run, gate: Gate, target: number) => Promise<unknown>,
): Promise<void> {
  const { recorder } = run;
  const { guarantee } = gate;
  const { guard, compaction, defrag, alarmDisarm } = run.config;
  const isUseful = compaction.enabled && defrag.enabled && alarmDisarm;
  if (!run.isRescue || guard.expendable.length === 0 || !isUseful || guarantee.kind !== 'verified') return;
  // The cluster was unhealthy. If it has recovered since, what fills it may still be history.
  if (recorder.state.steps.compact?.status === 'refused') return;
  // If the database filled up only after the backup, that has neither the newest objects nor their history.
  if (filterAlarms(run.cluster, 'NOSPACE').length === 0) return;
  // COMPACTION_SHORTEN_WHEN_FULL=false has kept history that deleting objects would not free.
  if (!compaction.shortenWhenFull && isMostlyHistory(guarantee.manifest)) return;
  const deleted = new Map<string, number>();
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    await run.lock.refreshSizes();
    const excess = computeExcessBytes(await gate.waitUntilSafe(), run.config);
    const now = excess === 0 ? [] : await deleteOldest(run, guarantee, gate, excess).catch(throwStepFailure);
    if (now.length === 0) break;
    for (const { resource, count } of now) deleted.set(resource, (deleted.get(resource) ?? 0) + count);
    recorder.record({ deleted: [...deleted].map(([resource, count]) => ({ resource, count })) });
    // Nothing but deletions is newer than the backup, because etcd refuses writes.
    const { members } = await gate.waitUntilSafe();
    await compact(run, gate, Math.max(...members.map(({ status }) => status?.revision ?? 0)));
  }
  for (const [resource, count] of deleted)
    recorder.warn(
      `${count} ${resource} were deleted to free space (GUARD_EXPENDABLE); ${guarantee.manifest.name} contains them`,
    );
}

function throwStepFailure(error: unknown): never {
  const { message } = toEtcdError(error); // throws a Failure again
  throw new Failure('step', `not enough objects of GUARD_EXPENDABLE were deleted: ${message}`, {
    cause: error,
  });
}

/** etcd allows 128 operations in a transaction. */
const KEYS_PER_TRANSACTION = 100;
/** The size of an object if the backup does not say what it holds. */
const DEFAULT_OBJECT_BYTES = 2048;

/**
 * Deletes the oldest objects of the resources in GUARD_EXPENDABLE, so many that `bytes` become free after a compaction.
 * Only at NOSPACE, when etcd refuses writes and so nothing is newer than the backup.
 */
async function deleteOldest(
  { client, cluster, config, log }: Run,
  backup: VerifiedBackup,
  gate: Gate,
  bytes: number,
): Promise<DeletedObjects[]> {
  const connection = client.connections.get(cluster.leaderId ?? '') ?? [...client.connections.values()][0];
  if (connection === undefined) throw new Failure('step', 'no member can be reached to delete objects');
  const { expendable } = config.guard;
  const toPrefix = (resource: string): string => `${config.objectPrefix}${toResourcePath(resource)}`;
  const count = Math.ceil(bytes / estimateObjectBytes(backup, expendable));
  const newest = await findCutoffRevision(connection, expendable.map(toPrefix), count);
  const deleted: DeletedObjects[] = [];
  for (const resource of expendable) {
    let deletedKeys = 0;
    for await (const page of listAgedKeys(connection, toPrefix(resource))) {
      const old = page.filter(
        // The alarm may have been off for a while since the backup.
        ({ createRevision, modRevision }) =>
          createRevision <= newest && modRevision <= backup.manifest.revision,
      );
      if (old.length === 0) continue;
      await deletePage(connection, gate, old);
      deletedKeys += old.length;
    }
    if (deletedKeys > 0) deleted.push({ resource, count: deletedKeys });
  }
  for (const one of deleted) log.warn({ ...one, backupName: backup.manifest.name }, 'oldest objects deleted');
  return deleted;
}

async function deletePage(connection: Connection, gate: Gate, page: readonly AgedKey[]): Promise<void> {
  const permit = await gate.requestPermit();
  if (filterAlarms(permit.cluster, 'NOSPACE').length === 0)
    throw new Failure('refused', 'NOSPACE has been disarmed, so no more objects were deleted');
  for (let at = 0; at < page.length; at += KEYS_PER_TRANSACTION) {
    const keys = page.slice(at, at + KEYS_PER_TRANSACTION).map(({ key }) => key);
    await deleteKeys(permit, connection, keys);
  }
}

/** The create revision of the newest among the `count` oldest keys; 0 if there are none. */
async function findCutoffRevision(
  connection: Connection,
  prefixes: readonly string[],
  count: number,
): Promise<number> {
  const revisions: number[] = [];
  for (const prefix of prefixes)
    for await (const page of listAgedKeys(connection, prefix))
      for (const { createRevision } of page) revisions.push(createRevision);
  revisions.sort((a, b) => a - b);
  return revisions[Math.min(count, revisions.length) - 1] ?? 0;
}

/** What one object takes in the file, as this run's backup has it. */
function estimateObjectBytes({ manifest }: VerifiedBackup, names: readonly string[]): number {
  const { usage, database } = manifest;
  const figures = usage?.resources.filter(({ resource }) => names.includes(resource)) ?? [];
  const keys = figures.reduce((sum, one) => sum + one.keys, 0);
  if (usage === undefined || keys === 0) return DEFAULT_OBJECT_BYTES;
  const values = usage.total.liveBytes + usage.total.historyBytes;
  const perByte = Math.max(1, (database?.inUse ?? 0) / Math.max(1, values));
  return (figures.reduce((sum, one) => sum + one.liveBytes, 0) / keys) * perByte;
}
