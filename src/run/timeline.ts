import { readFile } from 'node:fs/promises';
import { type CatalogEntry, isComplete, readCatalog } from '../backup/catalog.ts';
import type { Manifest } from '../backup/manifest.ts';
import { validateInOrder } from '../backup/validate.ts';
import type { Config } from '../config/config.ts';
import { formatError, isBug } from '../errors.ts';
import { readMemberClock } from '../etcd/client/status.ts';
import type { ClusterClient } from '../etcd/cluster/discover.ts';
import { isBackupOfHolder } from '../etcd/lock/holder.ts';
import { readLockHolderAt } from '../etcd/lock/lock.ts';
import type { ClockOffset, ClusterStatus, RevisionMark, Timeline } from '../etcd/types.ts';
import { openStore } from '../storage/open.ts';
import { withAbort } from '../util/async.ts';
import { computeAgeMs, orderMarks } from './plan/time-window.ts';

const TIMEOUT_MS = 30_000;
/** How many manifests are read on each side of the retention's limit. */
const MAX_MANIFESTS = 50;

/**
 * Adds what earlier backups show about the age of revisions, if COMPACTION_RETENTION is a duration. Writes nothing. If the
 * store cannot be read, no revision is known to be old.
 */
export async function addTimeline(
  cluster: ClusterStatus,
  client: ClusterClient,
  config: Config,
  signal: AbortSignal,
): Promise<ClusterStatus> {
  const { retention } = config.compaction;
  if (typeof retention === 'number') return cluster;
  const empty: Timeline = { clocks: await readClocks(client), at: Date.now(), marks: [] };
  if (!config.compaction.enabled || !config.backup.enabled) return { ...cluster, timeline: empty };
  // The backup of a cluster without a quorum must not wait for reads that need one.
  if (cluster.leaderId === undefined)
    return { ...cluster, timeline: { ...empty, problem: 'the cluster has no leader' } };
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const limited = AbortSignal.any([signal, timeout]);
  try {
    const name = config.clusterName ?? client.id;
    const store = await openStore(config.backup.store, name, limited);
    const { compactRevision = 0, revision } = cluster;
    const complete = (await readCatalog(store)).filter(isComplete);
    const isRecent = ({ at }: CatalogEntry): boolean => empty.at - at.getTime() < retention.ms;
    const readable = complete.filter(
      (entry) => entry.revision >= compactRevision && entry.revision <= revision,
    );
    const entries = [
      ...readable.filter(isRecent).slice(-MAX_MANIFESTS),
      ...readable.filter((entry) => !isRecent(entry)).slice(0, MAX_MANIFESTS),
    ];
    const manifests: Manifest[] = [];
    for await (const backup of validateInOrder({ store, cluster: name, clusterId: client.id }, entries))
      if (backup.ok) manifests.push(backup.manifest);
    limited.throwIfAborted();
    const marks = orderMarks(await withAbort(listMarks(client, manifests, empty), limited));
    const isOvertaken = (complete[0]?.revision ?? Infinity) < compactRevision;
    return { ...cluster, timeline: { ...empty, marks, isOvertaken } };
  } catch (error) {
    signal.throwIfAborted();
    if (!timeout.aborted && isBug(error)) throw error;
    const problem = timeout.aborted
      ? `reading the backups took longer than ${TIMEOUT_MS / 1000} s`
      : formatError(error);
    return { ...cluster, timeline: { ...empty, problem } };
  }
}

/**
 * Lists the marks of the backups that belong to the cluster's current history. A restored or recreated cluster can have the
 * same ID and use the same revisions again. But only the history of a backup has the lock of that backup's run.
 */
async function listMarks(
  client: ClusterClient,
  manifests: Manifest[],
  now: Timeline,
): Promise<RevisionMark[]> {
  const marks: RevisionMark[] = [];
  for (const manifest of manifests) {
    // A follower may have served the backup's revision before it had the lock's key.
    const holder = await readLockHolderAt(client, Math.max(manifest.revision, manifest.lock?.revision ?? 0));
    // Not the backup's revision: a snapshot from between the two also has the lock, and continues with other writes.
    if (holder !== undefined && isBackupOfHolder(manifest, holder))
      marks.push({ revision: holder.revision, ageMs: computeAgeMs(manifest, now) });
  }
  return marks;
}

/** Compares the wall clock with this machine's uptime, which never jumps, and with the clocks of the members. */
async function readClocks({ connections }: ClusterClient): Promise<ClockOffset[]> {
  const members = await Promise.all(
    [...connections].map(async ([id, connection]) =>
      toOffset('member', id, await readMemberClock(connection)),
    ),
  );
  const bootId = await readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(() => undefined);
  // oxlint-disable-next-line no-restricted-globals -- os.uptime() starts again in each container that uses lxcfs
  const uptimeMs = Number(process.hrtime.bigint() / 1_000_000n);
  return [...members.flat(), ...(bootId ? toOffset('boot', bootId.trim(), uptimeMs) : [])];
}

const toOffset = (kind: ClockOffset['kind'], id: string, ms: number | undefined): ClockOffset[] =>
  ms === undefined ? [] : [{ kind, id, offsetMs: ms - Date.now() }];
