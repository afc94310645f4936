import { formatBackupName, toArchiveName } from '../../../backup/catalog.ts';
import { createEncoding, storeFiles, writeManifest, writeVerified } from '../../../backup/publish.ts';
import type { LossDecision } from '../../../backup/loss/decide.ts';
import type { Manifest } from '../../../backup/manifest.ts';
import { type VerifiedBackup, WrongSnapshot } from '../../../backup/verify.ts';
import { checkAnnouncedSize } from '../../../backup/write.ts';
import { formatError, ignoreStoreFailure, listMessages } from '../../../errors.ts';
import { isAtNoSpace, wasAtNoSpace } from '../../../etcd/alarms.ts';
import type { Connection } from '../../../etcd/client/connection.ts';
import { countKeys } from '../../../etcd/client/keys.ts';
import { listMemberAlarms, readStatus, readStatusOnce } from '../../../etcd/client/status.ts';
import { toIdentity } from '../../../etcd/cluster/discover.ts';
import { EtcdError, ignoreEtcdError } from '../../../etcd/errors.ts';
import { openSnapshot, type SnapshotStream } from '../../../etcd/snapshot/snapshot.ts';
import {
  type Member,
  type MemberStatus,
  describeIdentityMismatch,
  isOutvoted,
  lacksMajority,
} from '../../../etcd/types.ts';
import { getQuota } from '../../plan/quota.ts';
import type { PendingFile } from '../../../storage/store.ts';
import { createProgressReporter } from '../../../util/progress.ts';
import { withAbort, createMonotonicClock } from '../../../util/async.ts';
import type { Run } from '../../context.ts';
import { createContentsChecker } from './check.ts';
import { compareWithMembers, findMemberHash } from './compare.ts';
import { forecastFromBackups } from '../../forecast.ts';
import { checkForLoss } from '../../loss.ts';
import { predictLimit } from '../../space/replace.ts';
import { checkReserve, findReserves, withReserve } from '../../space/reserve.ts';

/** A run whose `signal` is also aborted by BACKUP_TIMEOUT. */
export interface LimitedRun extends Run {
  /** When BACKUP_TIMEOUT ends, by `performance.now()`. */
  deadline: number;
}

/** The run, and the member that this backup is from. */
interface BackupTask extends LimitedRun {
  member: Member;
  connection: Connection;
}

export interface TakenBackup {
  backup: VerifiedBackup;
  times: { streamSeconds: number; readBackSeconds: number };
  /** Undefined if the check for a loss of data failed. */
  losses: LossDecision | undefined;
}

/**
 * Streams the snapshot of one member into the store and reads it back. Only then is the file published, and last of all
 * its manifest. A failure leaves no file behind.
 */
export async function takeBackup(task: BackupTask): Promise<TakenBackup> {
  const { client, config, connection, member, store, log, signal } = task;
  const origin = await withAbort(readOrigin(task), signal);
  const { compression, recipients } = config.backup;
  const encoding = await createEncoding(compression, recipients);
  const encrypted = recipients.length > 0;
  const name = formatBackupName({ at: origin.startedAt, revision: origin.revision, compression, encrypted });
  const began = performance.now();
  const snapshot = await openSnapshot(connection, toIdentity(client, member), signal);
  const { announcedBytes } = snapshot;
  const contents = createContentsChecker(task, origin);
  let pending: PendingFile | undefined;
  let pendingFiles: PendingFile | undefined;
  try {
    await checkAnnouncement(task, snapshot);
    const reserves = findReserves(task, config.backup.store, { snapshotBytes: announcedBytes });
    const { hard: reserve } = await withAbort(reserves, signal);
    // The compressed size is not known yet, so the backup is tried until it reaches the reserve.
    await checkReserve(store, reserve, compression === 'none' ? announcedBytes : 0);
    pending = withReserve(await store.create(name, announcedBytes, getFileOwner(task)), store, reserve);
    const onRead = createProgressReporter(announcedBytes, (fields) => log.info(fields, 'backup progress'));
    let streamed = began;
    const { proof, digests } = await writeVerified(snapshot.chunks, encoding, pending, {
      ...contents,
      announcedBytes,
      signal,
      onStreamed(chunk) {
        onRead(chunk.length);
        contents.onStreamed(chunk);
      },
      onWritten({ raw, stored }) {
        streamed = performance.now();
        log.info(
          { backupName: name, bytes: raw.size, storedBytes: stored.size },
          'backup written, reading it back',
        );
      },
    });
    const verified = performance.now();
    const { digest, file, hashKV, ...counts } = contents.getKeyFacts();
    const limit = AbortSignal.timeout(getSpareMs(task));
    await withAbort(compareWithMembers(task, { digest, file, hashKV }, origin.revision, limit), signal);
    const hash = hashKV ?? (await withAbort(findMemberHash(task, origin.revision, limit), signal));
    const unchecked = createManifest(task, name, origin, {
      ...digests,
      ...counts,
      ...(hash && { hashKV: hash }),
    });
    if (task.isRescue) unchecked.rescueCause = await withAbort(findRescueCause(task), signal);
    const { manifest, losses } = await checkForLoss(task, unchecked, getSpareMs(task));
    Object.assign(manifest, await forecastFromBackups(task, manifest, getSpareMs(task)));
    if (await withAbort(predictLimit(task, manifest, losses), signal).catch(ignoreStoreFailure))
      manifest.isStoreShort = true;
    signal.throwIfAborted();
    await pending.publish();
    // After the data file: retention deletes an archive that has none.
    const files = await storeFiles(store, name, task.config.backup, {
      signal,
      limitMs: getSpareMs(task),
      warn: (message) => task.recorder.warn('backup-files-missing', message),
    });
    pendingFiles = files?.pending;
    if (files !== undefined) {
      manifest.files = files.archive;
      task.log.info({ file: toArchiveName(name), files: files.count }, 'files stored with the backup');
    }
    await writeManifest(store, manifest);
    return {
      backup: { kind: 'verified', proof, manifest },
      losses,
      times: {
        streamSeconds: (streamed - began) / 1000,
        readBackSeconds: (verified - streamed) / 1000,
      },
    };
  } catch (error) {
    await discard(task, pending);
    await discard(task, pendingFiles);
    throw error;
  } finally {
    snapshot.close();
  }
}

/** Marks the temporary snapshot of a run that holds this cluster's lock. The next holder knows that such a run has ended. */
export const getFileOwner = ({ lock, client }: Run): string | undefined =>
  lock.identity && client.id.padStart(8, '0').slice(-8);

/** How long a verified backup waits for work that it can do without: half of the time left. The rest is for publishing and pruning. */
const getSpareMs = ({ deadline }: LimitedRun): number =>
  Math.max(0, Math.floor((deadline - performance.now()) / 2));

/** Reads the alarms again, because NOSPACE can begin during the backup. */
async function findRescueCause(task: BackupTask): Promise<string> {
  const status = await readStatusOnce(task.connection).catch(ignoreEtcdError);
  if (wasAtNoSpace(task) || isAtNoSpace({ alarms: listMemberAlarms(status ? [{ status }] : []) }))
    return 'nospace';
  return task.config.orders?.stopsLoop ? 'write-loop' : 'nearly-full';
}

/** What is read before the snapshot, which then has every write up to `revision`. */
interface Origin {
  startedAt: Date;
  clock: () => Date;
  status: MemberStatus;
  /** The number of keys at `revision`. */
  keys: number;
  revision: number;
}

/** The timeout for counting keys. It is generous: etcd counts them in its index alone. */
const COUNT_TIMEOUT_MS = 60_000;

async function readOrigin({ client, connection, member }: BackupTask): Promise<Origin> {
  const startedAt = new Date();
  const clock = createMonotonicClock(startedAt);
  const status = await readStatus(connection);
  const other = describeIdentityMismatch(toIdentity(client, member), status);
  if (other !== undefined)
    throw new EtcdError('other-member', `${other} now responds at ${connection.endpoint}`);
  return { startedAt, clock, status, ...(await countKeys(connection, COUNT_TIMEOUT_MS)) };
}

/** @throws WrongSnapshot if the announced size does not fit the database size that the member reports */
async function checkAnnouncement(
  task: BackupTask,
  { announcedBytes, status }: SnapshotStream,
): Promise<void> {
  const result = checkAnnouncedSize(announcedBytes, status.dbSize);
  if (result === 'fits' || (result === 'too-small' && (await hasShrunk(task, status.dbSize)))) return;
  throw new WrongSnapshot(
    `the member announced a snapshot of ${announcedBytes} bytes, but reported a database of ` +
      `${status.dbSize}`,
  );
}

/** Whether the member was defragmented since it reported that size: nothing else makes a database smaller. */
async function hasShrunk(
  { client, connection, member, signal }: BackupTask,
  dbSize: number,
): Promise<boolean> {
  const now = await withAbort(readStatusOnce(connection), signal);
  return describeIdentityMismatch(toIdentity(client, member), now) === undefined && now.dbSize < dbSize;
}

/** Discards a file. It never throws, so that the first failure is reported. A later run deletes the temporary file. */
async function discard({ log }: Run, pending: PendingFile | undefined): Promise<void> {
  try {
    await pending?.discard();
  } catch (error) {
    log.warn({ reason: formatError(error) }, 'temporary file not removed, a later run will');
  }
}

function createManifest(
  { client, cluster, clusterName, config, redact, isRescue, lock, member, plan, version }: BackupTask,
  name: string,
  { startedAt, clock, status: before, keys, revision }: Origin,
  {
    usage,
    defragGrowth,
    hashKV,
    ...contents
  }: Pick<Manifest, 'raw' | 'stored' | 'fingerprints' | 'usage' | 'keysWithoutLease' | 'hashKV'> & {
    defragGrowth?: number;
  },
): Manifest {
  const { hashes } = cluster;
  const quota = getQuota(member, cluster, config);
  return {
    format: 1,
    name,
    cluster: { name: clusterName, id: client.id },
    ...(cluster.lineage && { lineage: cluster.lineage }),
    member: { id: member.id, name: member.name },
    etcdVersion: before.version,
    revision,
    raftTerm: before.raftTerm,
    raftAppliedIndex: before.raftAppliedIndex,
    startedAt: startedAt.toISOString(),
    finishedAt: clock().toISOString(),
    ...contents,
    compression: config.backup.compression,
    encryption: { recipients: [...config.backup.recipients] },
    keys,
    database: {
      inUse: before.dbSizeInUse,
      // Both figures refer to the status, so their difference holds even if a compaction came before the snapshot.
      ...(defragGrowth !== undefined && { afterDefrag: Math.max(0, before.dbSizeInUse + defragGrowth) }),
      ...(quota.kind === 'known' && { quota: quota.bytes }),
    },
    ...(hashKV && { hashKV }),
    ...(usage && { usage }),
    ...(lock.identity && { lock: lock.identity }),
    ...(config.nodeName !== undefined && { node: config.nodeName }),
    ...(config.backup.hold !== undefined && { hold: config.backup.hold }),
    ...(isRescue && { rescue: true }),
    ...(config.backup.overdueAfterMs !== undefined && { overdueAfterMs: config.backup.overdueAfterMs }),
    ...(hashes.kind === 'mismatch' && {
      oddMembers: Object.keys(hashes.byMember).filter((id) =>
        lacksMajority(hashes)
          ? id !== member.id && cluster.lastOutvoted?.includes(id)
          : isOutvoted(hashes, id),
      ),
    }),
    problems: listMessages(plan.problems).map(redact),
    createdBy: { name: 'etcd-upkeep', version },
  };
}
