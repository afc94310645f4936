import type { IWatchResponse } from 'etcd3';
import { GRPC_UNKNOWN, statusError } from '../errors.ts';
import type { DataChange } from '../types.ts';
import type { Connection } from './connection.ts';
import { FIRST_KEY } from './keys.ts';
import { requestOnStream } from './responses.ts';

/** About what a revision takes in the database file, in addition to its key and value. */
const OVERHEAD_BYTES = 128;

/**
 * Reads from the history what has changed after the revision `from`, up to the existing revision `to`. Stops early at the first
 * write, or when `maxBytes` were deleted.
 * @throws EtcdError
 */
export async function readDataChange(
  connection: Connection,
  { from, to, maxBytes }: { from: number; to: number; maxBytes: number },
): Promise<DataChange> {
  const change: DataChange = { hasWrites: false, deletedBytes: 0, onlyLeasedKeys: true };
  if (to <= from) return change;

  function add({ events, fragment, canceled, cancel_reason }: IWatchResponse): DataChange | undefined {
    if (canceled)
      throw statusError({ code: GRPC_UNKNOWN, details: `the watch was canceled: ${cancel_reason}` });
    for (const { type, prev_kv: previous } of events) {
      if (type === 'Put') change.hasWrites = true;
      else if (previous) {
        change.deletedBytes += previous.key.length + previous.value.length + OVERHEAD_BYTES;
        change.onlyLeasedKeys &&= previous.lease !== '0';
      }
    }
    const isComplete = !fragment && Number(events.at(-1)?.kv.mod_revision) >= to;
    return isComplete || change.hasWrites || change.deletedBytes >= maxBytes ? change : undefined;
  }

  const range = { key: FIRST_KEY, range_end: FIRST_KEY, start_revision: String(from + 1) };
  const request = { create_request: { ...range, prev_kv: true, fragment: true } };
  const notFound = `the watch ended before revision ${to}`;
  return connection.call(async (options) =>
    requestOnStream(await connection.rpc.watch(options), request, add, notFound, Infinity),
  );
}
