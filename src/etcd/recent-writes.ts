import type { IEvent, IKeyValue, IWatchCreateRequest, IWatchResponse } from 'etcd3';
import type { Connection } from './client/connection.ts';
import { FIRST_KEY } from './client/keys.ts';
import { requestOnStream } from './client/responses.ts';
import { ignoreEtcdError } from './errors.ts';

/** A key that was overwritten. Each write has left the previous value in the history. */
export interface RewrittenKey {
  key: string;
  writes: number;
  /** The size of all those writes. */
  bytes: number;
}

export interface WriteSample {
  /** The number of revisions that were seen, of any kind. */
  revisions: number;
  /** The most bytes first. */
  rewritten: RewrittenKey[];
}

/** On a quiet cluster, these revisions cover minutes. The member reads them into its memory at once. */
const PAST_REVISIONS = 32;
/** On a busy cluster, they cover less than a second, so the watch continues this long. */
export const WATCH_MS = 3000;
const MAX_BYTES = 16 * 2 ** 20;

/** Samples the latest writes with a short watch. If the watch fails, the sample has what arrived until then. */
export async function sampleWrites(
  connection: Connection,
  { revision, compactRevision = 0 }: { revision: number; compactRevision?: number },
): Promise<WriteSample> {
  const revisions = new Set<string>();
  const byKey = new Map<string, RewrittenKey>();
  const start = Math.max(compactRevision, revision - PAST_REVISIONS, 0) + 1;
  await watchBriefly(connection, { start_revision: String(start) }, ({ type, kv }) => {
    revisions.add(kv.mod_revision);
    if (type !== 'Put' || kv.version === '1') return;
    const key = kv.key.toString();
    const known = byKey.get(key) ?? { writes: 0, bytes: 0 };
    byKey.set(key, { key, writes: known.writes + 1, bytes: known.bytes + getBytes(kv) });
  });
  return { revisions: revisions.size, rewritten: [...byKey.values()].toSorted((a, b) => b.bytes - a.bytes) };
}

/** The bytes that the next writes add, and those that they overwrite or delete. They are equal if the live data keeps its size. */
export async function measureWrites(connection: Connection): Promise<{ written: number; replaced: number }> {
  let [written, replaced] = [0, 0];
  await watchBriefly(connection, { prev_kv: true }, ({ kv, prev_kv }) => {
    written += getBytes(kv);
    replaced += prev_kv ? getBytes(prev_kv) : 0;
  });
  return { written, replaced };
}

const getBytes = ({ key, value }: IKeyValue): number => key.length + value.length;

async function watchBriefly(
  connection: Connection,
  settings: Pick<IWatchCreateRequest, 'start_revision' | 'prev_kv'>,
  onEvent: (event: IEvent) => void,
): Promise<void> {
  let received = 0;
  function add({ events, canceled }: IWatchResponse): true | undefined {
    for (const event of events) {
      received += getBytes(event.kv);
      onEvent(event);
    }
    return canceled || received >= MAX_BYTES || undefined;
  }

  const request = { create_request: { key: FIRST_KEY, range_end: FIRST_KEY, fragment: true, ...settings } };
  // The timeout is the usual end of the watch.
  await connection
    .call(
      async (options) =>
        requestOnStream(await connection.rpc.watch(options), request, add, 'the watch ended', {
          maxMessages: Infinity,
        }),
      WATCH_MS,
    )
    .catch(ignoreEtcdError);
}
