import type { VerifiedBackup } from '../../backup/verify.ts';
import { getTotalBytes, sumFigures, type Usage } from '../../bolt/usage/usage.ts';
import { Failure } from '../../errors.ts';
import type { Connection } from '../../etcd/client/connection.ts';
import { type AgedKey, listAgedKeys, readDataChange } from '../../etcd/client/keys.ts';
import { deleteKeys } from '../../etcd/cluster/changes.ts';
import { toEtcdError } from '../../etcd/errors.ts';
import { type ClusterStatus, getVoters } from '../../etcd/types.ts';
import { toResourcePath } from '../../util/etcd-keys.ts';
import { formatMebibytes } from '../../util/format.ts';
import type { Run } from '../context.ts';
import type { Gate } from '../gate.ts';
import { findDiskProblem } from '../plan/defragment.ts';
import { filterAlarms } from '../plan/health.ts';
import { computeExcessBytes, MAX_USAGE_TO_DISARM } from '../plan/quota.ts';
import type { DeletedObjects } from '../state.ts';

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
  const { config, plan, recorder } = run;
  const { guarantee } = gate;
  if (!run.isRescue || config.guard.expendable.length === 0) return;
  // The cluster was unhealthy. If it has recovered since, what fills it may still be history.
  if (plan.problems.length > 0 || recorder.state.steps.compact?.status === 'refused') return;
  // If the database filled up only after the backup, that has neither the newest objects nor their history.
  if (filterAlarms(run.cluster, 'NOSPACE').length === 0) return;
  const readSizes = () => run.lock.refreshSizes().then(() => gate.waitUntilSafe());
  const explain = (why: string): void =>
    recorder.warn('etcd-still-full', `nothing in GUARD_EXPENDABLE was deleted: ${why}`);
  let cluster = await readSizes();
  if (computeExcessBytes(cluster, config) === 0) return;
  if (guarantee.kind !== 'verified') return explain('there is no backup. Set BACKUP_ENABLED=true');
  const obstacle = findObstacle(run, cluster, guarantee.manifest.usage);
  if (obstacle !== undefined) return explain(obstacle);
  let covered = guarantee.manifest.revision;
  if (await hasWrites(run, covered, cluster)) return explain(WRITTEN_AFTER_BACKUP);

  const deleted = new Map<string, number>();
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const excess = computeExcessBytes(cluster, config);
    const now = excess === 0 ? [] : await deleteOldest(run, guarantee, gate, excess).catch(throwStepFailure);
    if (now.length === 0) break;
    for (const { resource, count } of now) deleted.set(resource, (deleted.get(resource) ?? 0) + count);
    recorder.record({ deleted: [...deleted].map(([resource, count]) => ({ resource, count })) });
    await recorder.runStep('compact', async () => {
      const after = await gate.waitUntilSafe();
      if (await hasWrites(run, covered, after))
        throw new Failure('refused', 'cluster-changed', WRITTEN_AFTER_BACKUP);
      const to = findNewestRevision(after);
      await compact(run, gate, to);
      covered = to;
      const from = run.cluster.compactRevision;
      recorder.record({ compaction: { from, to, target: to, window: 0, windowFrom: 'NOSPACE' } });
      return { status: 'done', reason: `compacted to ${to}, to free the space of the deleted objects` };
    });
    cluster = await readSizes();
  }
  for (const [resource, count] of deleted)
    recorder.warn(
      'objects-deleted',
      `${count} ${resource} were deleted to free space (GUARD_EXPENDABLE); ${guarantee.manifest.name} contains them`,
    );
}

/** The least that a key takes in the file besides its value: its name, its revisions and its entry in a page. */
const MIN_KEY_BYTES = 80;

/** Explains why deleting objects is not allowed, or would not end NOSPACE. */
function findObstacle(
  { config, plan }: Run,
  cluster: ClusterStatus,
  usage: Usage | undefined,
): string | undefined {
  if (!config.compaction.shortenWhenFull)
    return 'COMPACTION_SHORTEN_WHEN_FULL is false, and only a compaction of all history frees their space. Set it to true';
  const { compact, defragment, disarm } = plan.steps;
  const blocker =
    (config.compaction.enabled ? [defragment, disarm] : [compact]).find((step) => !step.do)?.reason ??
    getVoters(cluster).flatMap((member) => findDiskProblem(member, cluster) ?? [])[0];
  if (blocker !== undefined) return `NOSPACE would stay, because ${blocker}`;
  if (usage === undefined)
    return config.backup.checkStructure
      ? 'the backup could not measure their size. Delete objects yourself, or raise --quota-backend-bytes'
      : 'their size is unknown, because BACKUP_CHECK_STRUCTURE is false. Set it to true';
  const { keys, liveBytes } = sumExpendable(usage, config.guard.expendable);
  const available = liveBytes + keys * MIN_KEY_BYTES;
  const needed = computeExcessBytes(cluster, config, MAX_USAGE_TO_DISARM);
  if (available > needed) return undefined;
  return (
    `they take ${formatMebibytes(available)}, but ${formatMebibytes(needed)} must be freed. ` +
    'See what uses the space with etcd-upkeep usage'
  );
}

const sumExpendable = ({ resources }: Usage, names: readonly string[]) =>
  sumFigures(resources.filter(({ resource }) => names.includes(resource)));

const WRITTEN_AFTER_BACKUP =
  'a client wrote after the backup, and a compaction would remove history that no backup has. Run the guard again';

const findNewestRevision = ({ members }: ClusterStatus): number =>
  Math.max(...members.map(({ status }) => status?.revision ?? 0));

/** Whether anything but deletions is newer than a revision. The alarm may have been off for a while since the backup. */
async function hasWrites(run: Run, from: number, cluster: ClusterStatus): Promise<boolean> {
  const range = { from, to: findNewestRevision(cluster), maxBytes: Infinity };
  return (await readDataChange(chooseConnection(run), range).catch(throwStepFailure)).hasWrites;
}

function chooseConnection({ client, cluster }: Run): Connection {
  const connection = client.connections.get(cluster.leaderId ?? '') ?? [...client.connections.values()][0];
  if (connection === undefined)
    throw new Failure('step', 'member-unreachable', 'no member can be reached to delete objects');
  return connection;
}

function throwStepFailure(error: unknown): never {
  const { errorCode, message } = toEtcdError(error); // throws a Failure again
  throw new Failure('step', errorCode, `not enough objects of GUARD_EXPENDABLE were deleted: ${message}`, {
    cause: error,
  });
}

/** etcd allows 128 operations in a transaction. */
const KEYS_PER_TRANSACTION = 100;

/**
 * Deletes the oldest objects of the resources in GUARD_EXPENDABLE, so many that `bytes` become free after a compaction.
 */
async function deleteOldest(
  run: Run,
  backup: VerifiedBackup,
  gate: Gate,
  bytes: number,
): Promise<DeletedObjects[]> {
  const { config, log } = run;
  const connection = chooseConnection(run);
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
    throw new Failure(
      'refused',
      'cluster-changed',
      'NOSPACE has been disarmed, so no more objects were deleted',
    );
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

/** What one object takes in the file, as this run's backup has it. Too high an estimate only costs another round. */
function estimateObjectBytes(
  { manifest: { usage, database } }: VerifiedBackup,
  names: readonly string[],
): number {
  if (usage === undefined) return Infinity;
  const { keys, liveBytes } = sumExpendable(usage, names);
  const perByte = Math.max(1, (database?.inUse ?? 0) / Math.max(1, getTotalBytes(usage.total)));
  return (liveBytes / keys) * perByte;
}
