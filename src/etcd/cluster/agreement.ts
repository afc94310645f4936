import type { Connection } from '../client/connection.ts';
import { readLocalRange } from '../client/keys.ts';
import { COMPACT_REV_KEY, isCompactedTo, readCompactRevKey, readHashKV } from '../client/maintenance.ts';
import { readMetrics } from '../client/status.ts';
import { ignoreEtcdError } from '../errors.ts';
import type { HashKV } from '../types.ts';

// Gets a member's hash without blocking its writes. That can show that the members agree, but only HashKV reports a difference.

/** kube-apiserver compacts every five minutes, and one compaction can take longer than the previous one. */
const MAX_COMPACTION_AGE_MS = 6 * 60_000;
/** The Unix time at which the member finished its last compaction; 0 after a restart. */
const LAST_COMPACTION_METRIC = 'etcd_debugging_mvcc_db_compaction_last';

/**
 * Reads the hash that a member computed during kube-apiserver's last compaction but one. For the last compaction, a member without
 * the hash would compute it, but for an earlier one it refuses.
 * @returns undefined unless kube-apiserver has just compacted: a member keeps its hashes until it restarts, however old they are
 */
export async function readCompactionHash(connection: Connection): Promise<HashKV | undefined> {
  try {
    const key = await readCompactRevKey(connection);
    // The time of another client's compaction says nothing about the age of kube-apiserver's.
    if (key.kind !== 'known' || !(await isCompactedTo(connection, key.value))) return undefined;
    const last = key.value;
    const finishedAt = (await readMetrics(connection)).get(LAST_COMPACTION_METRIC) ?? 0;
    if (Math.abs(new Date().getTime() - finishedAt * 1000) > MAX_COMPACTION_AGE_MS) return undefined;
    const { kvs } = await readLocalRange(connection, { key: COMPACT_REV_KEY, revision: String(last) });
    const revision = Number(kvs[0]?.value);
    if (!(Number.isInteger(revision) && revision > 0 && revision < last)) return undefined;
    return await readHashKV(connection, revision, connection.settings.commandTimeoutMs);
  } catch (error) {
    return ignoreEtcdError(error);
  }
}
