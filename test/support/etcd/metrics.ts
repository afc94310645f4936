import { readFile } from 'node:fs/promises';
import { get as getPlain, type IncomingMessage } from 'node:http';
import { get as getSecure } from 'node:https';
import { text } from 'node:stream/consumers';
import type { Cluster } from './cluster-handle.ts';

/** The `/metrics` page of each member. */
async function scrape({ members, access: { tls } }: Cluster): Promise<string[]> {
  const options = tls && {
    ca: await readFile(tls.ca),
    cert: await readFile(tls.cert),
    key: await readFile(tls.key),
  };
  const read = async ({ httpUrl }: { httpUrl: string }): Promise<string> => {
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      (tls ? getSecure : getPlain)(`${httpUrl}/metrics`, { ...options, agent: false }, resolve).on(
        'error',
        reject,
      ),
    );
    return text(response);
  };
  return Promise.all(members.map(read));
}

/** The value of a metric at each member; 0 if it has none. `pattern` captures the value. */
const findValues = (pages: string[], pattern: RegExp) =>
  pages.map((page) => Number(pattern.exec(page)?.[1] ?? 0));

/** The lowest quota of the members, in bytes. */
export const readQuota = async (cluster: Cluster): Promise<number> =>
  Math.min(...findValues(await scrape(cluster), /^etcd_server_quota_backend_bytes (\S+)$/m));

/** The codes that the etcd mixin's alert etcdHighNumberOfFailedGRPCRequests counts. */
const FAILED_CALLS =
  /^grpc_server_handled_total\{grpc_code="(Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded)".* [1-9]\S*$/gm;

/** Each member's series of failed calls, with their counts. */
export const listFailedCalls = async (cluster: Cluster): Promise<string[][]> =>
  (await scrape(cluster)).map((page) => page.match(FAILED_CALLS) ?? []);

export const SNAPSHOTS = /^grpc_server_started_total\{grpc_method="Snapshot".* (\S+)$/m;
export const DEFRAGMENTATIONS = /^grpc_server_started_total\{grpc_method="Defragment".* (\S+)$/m;
/** How often HashKV has read the database. A stored hash does not count. */
export const HASH_WALKS = /^etcd_mvcc_hash_rev_duration_seconds_count (\S+)$/m;
export const COMPACTIONS = /^etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count (\S+)$/m;
export const SENT_BYTES = /^etcd_network_client_grpc_sent_bytes_total (\S+)$/m;

/** Returns the work's result, and by how much each member's counters have risen meanwhile. */
export async function countDuring<T>(cluster: Cluster, patterns: readonly RegExp[], work: () => Promise<T>) {
  const readAll = () =>
    scrape(cluster).then((pages) => patterns.map((pattern) => findValues(pages, pattern)));
  const before = await readAll();
  const result = await work();
  const counts = (await readAll()).map((values, metric) =>
    values.map((value, member) => value - (before[metric]?.[member] ?? 0)),
  );
  return { result, counts };
}
