import { readFile } from 'node:fs/promises';
import { CLOCKS } from '../backup/manifest.ts';
import type { Config } from '../config/config.ts';
import { isAtNoSpace } from '../etcd/alarms.ts';
import type { Connection } from '../etcd/client/connection.ts';
import { readLocalRange } from '../etcd/client/keys.ts';
import { readMemberClock } from '../etcd/client/status.ts';
import type { ClusterClient } from '../etcd/cluster/discover.ts';
import { tryEachVoter } from '../etcd/cluster/members.ts';
import { EtcdError, toEtcdError } from '../etcd/errors.ts';
import type { ClockOffset, ClusterStatus, RevisionMark, Timeline } from '../etcd/types.ts';
import { withTimeout } from '../util/async.ts';
import { TIMELINE_KEY } from '../util/etcd-keys.ts';
import { object, oneOf, parseDocument, TIME } from '../util/schema.ts';
import type { Run } from './context.ts';
import { computeAgeMs, orderMarks, searchMarks } from './plan/time-window.ts';

// etcd does not record when a revision was written. If COMPACTION_RETENTION is a duration, each run and each `backup` writes
// the time to one key. That key's versions are the marks: they last as long as the history, and a restore replaces both.

const TIMEOUT_MS = 30_000;
const MARK = object({ format: oneOf(1), at: TIME, clocks: CLOCKS });

/** Adds the age of revisions, if COMPACTION_RETENTION is a duration. Writes nothing. After an error, no revision is known to be old. */
export async function addTimeline(
  cluster: ClusterStatus,
  client: ClusterClient,
  { compaction: { enabled, retention } }: Config,
  signal: AbortSignal,
): Promise<ClusterStatus> {
  if (typeof retention === 'number') return cluster;
  const empty: Timeline = { clocks: await readClocks(client), at: Date.now(), marks: [] };
  if (!enabled) return { ...cluster, timeline: empty };
  // The backup of a cluster without a quorum must not wait for a sign-in, which needs one.
  if (cluster.leaderId === undefined)
    return { ...cluster, timeline: { ...empty, problem: 'the cluster has no leader' } };

  const read = (limit: AbortSignal): Promise<Timeline> =>
    tryEachVoter(client, undefined, async (connection) => {
      const { compactRevision = 0, revision } = cluster;
      const newest = await readMark(connection, 0, empty);
      const range = { from: compactRevision, to: Math.min(revision, newest?.revision ?? 0) };
      const marks = await searchMarks(range, retention.ms, (at) => {
        limit.throwIfAborted();
        return readMark(connection, at, empty);
      });
      if (marks.length === 0 && isAtNoSpace(cluster))
        return { ...empty, problem: 'the history has no mark, and none can be written at NOSPACE' };
      const isOvertaken = newest !== undefined && newest.revision < compactRevision;
      return { ...empty, marks: orderMarks(marks), isOvertaken };
    });
  const timeoutError = (): Error => new EtcdError('timeout', `it took longer than ${TIMEOUT_MS / 1000} s`);
  const timeline = await withTimeout(TIMEOUT_MS, timeoutError, read, signal).catch((error: unknown) => ({
    ...empty,
    problem: `${TIMELINE_KEY} could not be read: ${toEtcdError(error).message}`,
  }));
  return { ...cluster, timeline };
}

/** Reads the version that the key had at a revision; the current one for 0. A value that cannot be parsed has the age -Infinity. */
async function readMark(
  connection: Connection,
  at: number,
  now: Timeline,
): Promise<RevisionMark | undefined> {
  try {
    const request = { key: Buffer.from(TIMELINE_KEY), revision: String(at) };
    const [version] = (await readLocalRange(connection, request)).kvs;
    if (version === undefined) return undefined;
    const mark = parseDocument(MARK, String(version.value));
    return {
      revision: Number(version.mod_revision),
      ageMs: mark.ok ? computeAgeMs(mark.value, now) : -Infinity,
    };
  } catch (error) {
    if (toEtcdError(error).code === 'compacted') return undefined; // by another client, meanwhile
    throw error;
  }
}

/**
 * Records the time of the current revision, if COMPACTION_RETENTION is a duration. Call it after the backup, which must not wait for it.
 * @returns false if etcd refused the write because of NOSPACE
 */
export async function writeMark({ client, cluster, recorder }: Run): Promise<boolean> {
  if (cluster.timeline === undefined || cluster.leaderId === undefined || client.unsupported !== undefined)
    return true;
  const clocks = await readClocks(client);
  try {
    await tryEachVoter(client, undefined, (connection) =>
      connection.call((options) => {
        const mark = { format: 1, at: new Date().toISOString(), clocks };
        return connection.rpc.putMark(Buffer.from(JSON.stringify(mark)), options);
      }),
    );
  } catch (error) {
    const { code, message } = toEtcdError(error);
    if (code === 'no-space') return false;
    recorder.warn(
      'retention-adjusted',
      `${TIMELINE_KEY} could not be written, so a later run keeps more than COMPACTION_RETENTION: ${message}`,
    );
  }
  return true;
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
