import type { IRangeRequest, IRangeResponse, IWatchResponse } from 'etcd3';
import { GRPC_UNKNOWN, statusError } from '../errors.ts';
import type { DataChange } from '../types.ts';
import type { Connection } from './connection.ts';
import { invalidResponseError, parseInteger, requestOnStream, withHeader } from './responses.ts';

/** Reads and counts keys, usually from one member's own data, without a quorum. All throw an `EtcdError`. */

/** The smallest possible key. As the end of a range it means that there is no end. */
export const FIRST_KEY = Buffer.from([0]);
const ALL_KEYS = { key: FIRST_KEY, range_end: FIRST_KEY };

export interface RangeResult {
  kvs: IRangeResponse['kvs'];
  /** The number of keys in the range, including those beyond the limit. */
  count: number;
  /** The current revision. */
  revision: number;
}

/** Reads a range from any one member, without a quorum. */
export type ReadRange = (request: IRangeRequest) => Promise<RangeResult>;

/** Reads a range from this member alone. */
export const readLocalRange = (
  connection: Connection,
  request: IRangeRequest,
  timeoutMs?: number,
): Promise<RangeResult> => readRange(connection, { ...request, serializable: true }, timeoutMs);

/** Reads a range. By default the read is linearizable: a quorum agrees on it. */
export async function readRange(
  connection: Connection,
  request: IRangeRequest,
  timeoutMs?: number,
): Promise<RangeResult> {
  const response = await connection.callRepeatable(
    (options) => connection.rpc.range(request, options),
    timeoutMs,
  );
  const { header, kvs, more } = withHeader(response);
  const count = parseInteger(response.count, 'the count of keys');
  const revision = parseInteger(header.revision, 'the revision', 1);
  // Without this check a response that lacks its keys would look like an empty range.
  const all = request.count_only ? 0 : count;
  if (more ? kvs.length >= count : kvs.length !== all)
    throw invalidResponseError(`it has ${kvs.length} of ${count} keys`);
  return { kvs, count, revision };
}

/**
 * Counts this member's keys, and returns the revision that the count is for: the current one by default. A given one
 * (`at`) can have been compacted in the meantime, which is an error.
 */
export async function countKeys(
  connection: Connection,
  timeoutMs: number,
  at = 0,
): Promise<{ keys: number; revision: number }> {
  const request = { ...ALL_KEYS, revision: String(at), count_only: true };
  const { count, revision } = await readLocalRange(connection, request, timeoutMs);
  return { keys: count, revision: at || revision };
}

/** The current value of a key; undefined if there is no such key. */
export async function readValue(connection: Connection, key: Buffer): Promise<Buffer | undefined> {
  const { kvs } = await readLocalRange(connection, { key });
  return kvs[0]?.value;
}

/** A key, and the revisions at which it was created and last written. */
export interface AgedKey {
  key: Buffer;
  createRevision: number;
  modRevision: number;
  /** The number of writes since it was created. */
  version: number;
}

/** All keys from `from` up to, but not including, `below`. */
export interface KeyRange {
  from: Buffer;
  below: Buffer;
}

/** The first keys of a range, and the number of all: etcd counts them, whatever the limit. */
export interface Page {
  keys: AgedKey[];
  count: number;
}

/** Makes etcd load at most `limit` values at once. The page of a range that is not empty has at least one key. */
export type ReadPage = (range: KeyRange, limit: number) => Promise<Page>;

/** Reads pages at the revision `at`, or at the current one, without pauses. If clients can write, use a `KeyReader`. */
export const createPageReader =
  (connection: Connection, at = 0): ReadPage =>
  async (range, limit) =>
    toPage(await readLocalRange(connection, toPageRequest(range, limit, at)));

export const toPageRequest = ({ from, below }: KeyRange, limit: number, at: number): IRangeRequest => ({
  key: from,
  range_end: below,
  revision: String(at),
  limit: String(limit),
  keys_only: true,
});

export function toPage({ kvs, count }: RangeResult): Page {
  if (count > 0 && kvs.length === 0) throw invalidResponseError(`it has 0 of ${count} keys`);
  const keys = kvs.map(({ key, create_revision, mod_revision, version }) => ({
    key,
    createRevision: Number(create_revision),
    modRevision: Number(mod_revision),
    version: Number(version),
  }));
  return { keys, count };
}

/** The range of all keys with this prefix. */
export const toRange = (prefix: Buffer | string): KeyRange => ({
  from: prefix.length > 0 ? Buffer.from(prefix) : FIRST_KEY,
  below: getPrefixEnd(Buffer.from(prefix)),
});

/** Whether a key sorts before the end of a range. */
export const isBelow = (key: Buffer, end: Buffer): boolean => end.equals(FIRST_KEY) || key.compare(end) < 0;

export const getNextKey = (key: Buffer): Buffer => Buffer.concat([key, FIRST_KEY]);

/** The end of the range of all keys with this prefix. */
export function getPrefixEnd(prefix: Buffer): Buffer {
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  if (last < 0) return FIRST_KEY; // no end
  const end = Buffer.from(prefix.subarray(0, last + 1));
  end[last] = (prefix[last] ?? 0) + 1;
  return end;
}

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
    requestOnStream(await connection.rpc.watch(options), request, add, notFound, { maxMessages: Infinity }),
  );
}
