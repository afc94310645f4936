import { DAY_MS } from '../../util/async.ts';
import { PAUSES_KEY } from '../../util/etcd-keys.ts';
import { integer, list, object, oneOf, parseDocument, string, TIME } from '../../util/schema.ts';
import type { Connection } from '../client/connection.ts';
import { readValue } from '../client/keys.ts';
import { ignoreEtcdError } from '../errors.ts';
import type { Pause } from '../types.ts';

// The durations of the recent defragmentations. They are in etcd, so that every node and `status` know them without a store.
// Without them, a pause is only estimated from the size, so errors are ignored.

const MAX_PAUSES = 15;
/** One slow defragmentation must not keep a member above DEFRAG_MAX_PAUSE for ever. */
const EXPIRY_MS = 90 * DAY_MS;

const RECORD = object({
  format: oneOf(1),
  pauses: list(object({ memberId: string(16), at: TIME, ms: integer(0), bytes: integer(0) }), MAX_PAUSES),
});

export async function readPauses(connection: Connection): Promise<Pause[]> {
  const value = await readValue(connection, Buffer.from(PAUSES_KEY)).catch(ignoreEtcdError);
  const parsed = parseDocument(RECORD, String(value));
  const now = new Date().getTime();
  return parsed.ok ? parsed.value.pauses.filter(({ at }) => Math.abs(now - Date.parse(at)) < EXPIRY_MS) : [];
}

/** @param pauses newest first */
export async function writePauses(connection: Connection, pauses: readonly Pause[]): Promise<void> {
  const value = Buffer.from(JSON.stringify({ format: 1, pauses: pauses.slice(0, MAX_PAUSES) }));
  await connection.call((options) => connection.rpc.putPauses(value, options)).catch(ignoreEtcdError);
}
