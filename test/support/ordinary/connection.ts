import { EventEmitter } from 'node:events';
import type { IRangeRequest, IWatchRequest } from 'etcd3';
import type { Connection } from '../../../src/etcd/client/connection.ts';
import { EtcdError } from '../../../src/etcd/errors.ts';
import { MIB } from '../util/units.ts';
import type { Model, Write } from './model.ts';

const ZEROS = Buffer.alloc(2 * MIB);

const toKeyValue = ({ key, bytes = 0, createRevision, revision, version }: Write) => ({
  key: Buffer.from(key, 'latin1'),
  value: ZEROS.subarray(0, bytes),
  create_revision: String(createRevision),
  mod_revision: String(revision),
  version: String(version),
});

/** Serves Range and Watch from a model that no longer changes. `cost` is what etcd would count, and load at once. */
export function connectToModel(model: Model, beforeRequest = (): void => undefined) {
  const cost = { requests: 0, countedKeys: 0, maxLoadedBytes: 0 };
  const byRevision = new Map<number, Write[]>();
  function listAt(at: number): Write[] {
    if (at < model.compactRevision) throw new EtcdError('compacted', 'compacted');
    const writes =
      byRevision.get(at) ??
      model.writes
        .filter(({ revision, until }) => revision <= at && at < until)
        .toSorted((a, b) => (a.key < b.key ? -1 : 1));
    byRevision.set(at, writes);
    return writes;
  }

  function range({ key, range_end, revision, limit, keys_only, count_only }: IRangeRequest) {
    const all = listAt(Number(revision) || model.revision);
    const start = key?.toString('latin1') ?? '';
    const end = range_end?.toString('latin1') ?? `${start}\0`;
    const from = findPosition(all, start);
    const count = Math.max(0, (end === '\0' ? all.length : findPosition(all, end)) - from);
    const length = count_only ? 0 : Math.min(count, Number(limit) || count);
    const kvs = all.slice(from, from + length).map(toKeyValue);
    const bytes = kvs.reduce((sum, { value }) => sum + value.length, 0);
    cost.requests += 1;
    cost.countedKeys += count;
    cost.maxLoadedBytes = Math.max(cost.maxLoadedBytes, bytes);
    if (keys_only) for (const kv of kvs) kv.value = ZEROS.subarray(0, 0);
    else if (bytes > 4 * MIB) throw new EtcdError('other', 'Received message larger than max');
    return { header: { revision: model.revision }, count, kvs, more: !count_only && length < count };
  }

  function watch() {
    const stream = new EventEmitter();
    function write({ create_request }: IWatchRequest): void {
      const events = model.writes
        .filter(({ revision }) => revision >= Number(create_request?.start_revision))
        .map((one) => ({ type: one.bytes === undefined ? 'Delete' : 'Put', kv: toKeyValue(one) }));
      stream.emit('data', { events, canceled: true });
    }
    return Object.assign(stream, { write, end() {}, cancel() {} });
  }

  async function call(request: () => unknown) {
    beforeRequest();
    return request();
  }
  const { signal } = new AbortController();
  const connection: Connection = Object({ rpc: { range, watch }, call, callRepeatable: call, signal });
  return { connection, cost };
}

function findPosition(sorted: Write[], key: string): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle]?.key ?? '') < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
