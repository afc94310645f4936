import { predictSize } from '../../backup/prediction.ts';
import type { VerifiedBackup } from '../../backup/verify.ts';
import { getTotalBytes, sumFigures, type Usage } from '../../bolt/usage/usage.ts';
import { Failure } from '../../errors.ts';
import { isAtNoSpace, wasAtNoSpace } from '../../etcd/alarms.ts';
import type { Connection } from '../../etcd/client/connection.ts';
import { type AgedKey, createPageReader, readDataChange, toRange } from '../../etcd/client/keys.ts';
import { createLister } from '../../etcd/client/walk.ts';
import { deleteKeys } from '../../etcd/cluster/changes.ts';
import { toEtcdError } from '../../etcd/errors.ts';
import { type ClusterStatus, getVoters } from '../../etcd/types.ts';
import { toResourcePath } from '../../util/etcd-keys.ts';
import { formatMebibytes } from '../../util/format.ts';
import { shrinkHeapIfMany } from '../../util/node-workarounds/garbage.ts';
import type { Run } from '../context.ts';
import type { Gate } from '../gate.ts';
import { measureSize } from '../measure.ts';
import { findDiskProblem } from '../plan/defragment.ts';
import { computeWorstSize } from '../plan/expected-size.ts';
import { adviseOnQuota, computeExcessBytes, MAX_USAGE, TARGET_USAGE } from '../plan/quota.ts';

/** Limits the rounds of deletion. Each round deletes the excess that the previous one left. */
const MAX_ROUNDS = 10;

/** Lists the keys of a resource in pages, and logs the progress as `activity`. */
type ObjectLister = (activity: string) => AsyncIterable<AgedKey[]>;

interface Progress {
  /** By resource. All rounds share them. */
  listers: ReadonlyMap<string, ObjectLister>;
  /** Up to this revision, only deletions have followed the backup. */
  covered: number;
  /** The number of deleted objects by resource. */
  deleted: Map<string, number>;
}

/**
 * If live data fills the quota and GUARD_EXPENDABLE names resources, deletes their oldest objects until the rest, once
 * defragmented, is below `TARGET_USAGE`. To be called after a compaction: only then the sizes are those of live data.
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
  if (!wasAtNoSpace(run)) return;
  let excess = await measureExcess(run, gate);
  if (excess.overTarget === 0) return;
  const explain = (why: string): void => {
    // Otherwise NOSPACE ends anyway, and the disarm step warns.
    if (excess.overLimit > 0)
      recorder.warn('etcd-still-full', `nothing in GUARD_EXPENDABLE was deleted: ${why}`);
  };
  if (guarantee.kind !== 'verified') return explain('there is no backup. Set BACKUP_ENABLED=true');
  const obstacle = findObstacle(run, excess, guarantee.manifest.usage);
  if (obstacle !== undefined) return explain(obstacle);
  const listers = new Map(
    config.guard.expendable.map((one) => [one, createObjectLister(run, guarantee, one)]),
  );
  const progress: Progress = { listers, covered: guarantee.manifest.revision, deleted: new Map() };
  if (await hasWrites(run, progress.covered, excess.cluster)) return explain(WRITTEN_AFTER_BACKUP);

  try {
    for (let round = 0; round < MAX_ROUNDS && excess.overTarget > 0; round += 1) {
      if (!(await deleteOldest(run, guarantee, gate, excess.toDelete, progress).catch(throwStepFailure)))
        break;
      await recorder.runStep('compact', async () => {
        await refuseWrites(run, progress, await gate.waitUntilSafe());
        const to = progress.covered;
        await compact(run, gate, to);
        const from = run.cluster.compactRevision;
        recorder.record({ compaction: { from, to, target: to, window: 0, windowFrom: 'NOSPACE' } });
        return { status: 'done', reason: `compacted to ${to}, to free the space of the deleted objects` };
      });
      excess = await measureExcess(run, gate);
    }
  } finally {
    for (const [resource, count] of progress.deleted)
      recorder.warn(
        'objects-deleted',
        `${count} ${resource} were deleted to free space (GUARD_EXPENDABLE); ${guarantee.manifest.name} contains them`,
      );
  }
}

/** Each round aims at this part of the quota, so that it ends well below `TARGET_USAGE`. */
const USAGE_AFTER_DELETING = 0.85;

type Excess = Awaited<ReturnType<typeof measureExcess>>;

/** Finds out by how many bytes the defragmented files would be too large. */
async function measureExcess(run: Run, gate: Gate) {
  const { config, lock } = run;
  const { guarantee } = gate;
  await lock.refreshSizes();
  const before = await gate.waitUntilSafe();
  const mayExceed = computeExcessBytes(before, config, TARGET_USAGE, computeWorstSize(getVoters(before))) > 0;
  const measured = mayExceed ? await measureSize(run, before, guarantee) : undefined;
  const cluster = await gate.waitUntilSafe();
  const predicted =
    mayExceed && guarantee.kind === 'verified' ? predictSize(guarantee.manifest, cluster) : undefined;
  const over = (usage: number): number => computeExcessBytes(cluster, config, usage, measured ?? predicted);
  return {
    cluster,
    overLimit: over(MAX_USAGE),
    overTarget: over(TARGET_USAGE),
    toDelete: over(USAGE_AFTER_DELETING),
  };
}

/** The least that a key takes in the file besides its value: its name, its revisions and its entry in a page. */
const MIN_KEY_BYTES = 80;

/** Explains why deleting objects is not allowed, or would not help. */
function findObstacle(
  { config, plan }: Run,
  { cluster, overLimit, overTarget }: Excess,
  usage: Usage | undefined,
): string | undefined {
  if (!config.compaction.shortenWhenFull)
    return 'COMPACTION_SHORTEN_WHEN_FULL is false, and only a compaction of all history frees their space. Set it to true';
  const { compact, defragment, disarm } = plan.steps;
  const blocker =
    (config.compaction.enabled ? [defragment, disarm] : [compact]).find((step) => !step.do)?.reason ??
    getVoters(cluster).flatMap((member) => findDiskProblem(member, cluster, config) ?? [])[0];
  if (blocker !== undefined) return `NOSPACE would stay, because ${blocker}`;
  if (usage === undefined)
    return config.backup.checkStructure
      ? `the backup could not measure their size. Delete objects yourself, or ${adviseOnQuota(config)}`
      : 'their size is unknown, because BACKUP_CHECK_STRUCTURE is false. Set it to true';
  const { keys, liveBytes } = sumExpendable(usage, config.guard.expendable);
  const available = liveBytes + keys * MIN_KEY_BYTES;
  // If NOSPACE ends anyway, a deletion is worth it only if it reaches the target.
  const needed = overLimit || overTarget;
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

/** @throws Failure `refused` if a client has written since the last check */
async function refuseWrites(run: Run, progress: Progress, cluster: ClusterStatus): Promise<void> {
  if (await hasWrites(run, progress.covered, cluster))
    throw new Failure('refused', 'cluster-changed', WRITTEN_AFTER_BACKUP);
  progress.covered = findNewestRevision(cluster);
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
/** Each batch gets a permit, and is checked for writes. etcd is too slow to replay all deletions at once. */
const KEYS_PER_BATCH = 2000;
/** etcd loads the values of a page or a batch at once, even if only the keys are requested. */
const BYTES_PER_BATCH = 16 * 2 ** 20;
const KEYS_PER_LOG_LINE = 100_000;

/**
 * Deletes the oldest objects of the resources in GUARD_EXPENDABLE, so many that `bytes` become free after a compaction.
 * @returns whether it deleted any
 */
async function deleteOldest(
  run: Run,
  backup: VerifiedBackup,
  gate: Gate,
  bytes: number,
  progress: Progress,
): Promise<boolean> {
  const { expendable } = run.config.guard;
  const { name: backupName, revision } = backup.manifest;
  const newest = await findCutoffRevision(
    progress,
    Math.ceil(bytes / estimateObjectBytes(backup, expendable)),
  );
  // The alarm may have been off for a while since the backup.
  const isOld = (one: AgedKey): boolean => one.createRevision <= newest && one.modRevision <= revision;
  let hasDeleted = false;
  for (const [resource, list] of progress.listers) {
    const batch: Buffer[] = [];
    let count = 0;
    for await (const page of list('deleting the oldest objects')) {
      // A copy, because a key keeps its page in memory.
      const keys = page.filter(isOld).map(({ key }) => Buffer.from(key));
      count += keys.length;
      if (batch.push(...keys) >= getBatchSize(backup, resource))
        await deleteBatch(run, gate, progress, resource, batch.splice(0));
    }
    if (batch.length > 0) await deleteBatch(run, gate, progress, resource, batch);
    if (count > 0) run.log.warn({ resource, count, backupName }, 'oldest objects deleted');
    hasDeleted ||= count > 0;
  }
  return hasDeleted;
}

async function deleteBatch(
  run: Run,
  gate: Gate,
  progress: Progress,
  resource: string,
  keys: readonly Buffer[],
): Promise<void> {
  const permit = await gate.requestPermit();
  if (!isAtNoSpace(permit.cluster))
    throw new Failure(
      'refused',
      'cluster-changed',
      'NOSPACE has been disarmed, so no more objects were deleted',
    );
  await refuseWrites(run, progress, permit.cluster);
  const { deleted } = progress;
  for (let at = 0; at < keys.length; at += KEYS_PER_TRANSACTION) {
    const some = keys.slice(at, at + KEYS_PER_TRANSACTION);
    await deleteKeys(permit, chooseConnection(run), some);
    deleted.set(resource, (deleted.get(resource) ?? 0) + some.length);
    run.recorder.record({ deleted: Array.from(deleted, ([name, count]) => ({ resource: name, count })) });
  }
}

function createObjectLister(run: Run, backup: VerifiedBackup, resource: string): ObjectLister {
  const prefix = `${run.config.objectPrefix}${toResourcePath(resource)}`;
  const total = backup.manifest.usage && sumExpendable(backup.manifest.usage, [resource]).keys;
  shrinkHeapIfMany(total ?? 0);
  // At NOSPACE no client can write, so pauses would only delay the rescue.
  const list = createLister(
    createPageReader(chooseConnection(run)),
    toRange(prefix),
    getBatchSize(backup, resource),
  );
  return async function* listObjects(activity) {
    let examined = 0;
    for await (const page of list()) {
      yield page;
      examined += page.length;
      if (examined % KEYS_PER_LOG_LINE >= page.length) continue;
      run.log.info({ resource, examined, totalKeys: total }, activity);
      run.recorder.showProgress(`${activity}: ${examined} of ${total} ${resource} examined`);
    }
  };
}

/** The create revision of the newest among the `count` oldest objects; 0 if there are none. */
async function findCutoffRevision({ listers }: Progress, count: number): Promise<number> {
  const revisions: number[] = [];
  for (const list of listers.values())
    for await (const page of list('finding the oldest objects'))
      for (const { createRevision } of page) revisions.push(createRevision);
  return Float64Array.from(revisions).toSorted()[Math.min(count, revisions.length) - 1] ?? 0;
}

const getBatchSize = (backup: VerifiedBackup, resource: string): number =>
  Math.min(KEYS_PER_BATCH, Math.ceil(BYTES_PER_BATCH / estimateObjectBytes(backup, [resource])) || Infinity);

/** What one object takes in a defragmented file, as this run's backup has it. Too high an estimate only costs another round. */
function estimateObjectBytes(
  { manifest: { usage, database } }: VerifiedBackup,
  names: readonly string[],
): number {
  if (usage === undefined) return Infinity;
  const { keys, liveBytes } = sumExpendable(usage, names);
  const perByte = Math.max(
    1,
    (database?.afterDefrag ?? database?.inUse ?? 0) / Math.max(1, getTotalBytes(usage.total)),
  );
  return (liveBytes / keys) * perByte;
}
