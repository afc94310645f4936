import type { IWatchResponse } from 'etcd3';
import { quote } from '../../util/format.ts';
import { retry } from '../../util/async.ts';
import { EtcdError, GRPC_UNKNOWN, statusError, toEtcdError } from '../errors.ts';
import type { Alarm, CompactRevKey, HashKV, ListedMember } from '../types.ts';
import type { Connection } from './connection.ts';
import { FIRST_KEY, readLocalRange } from './keys.ts';
import {
  requestOnStream,
  toAlarm,
  toHexId,
  parseResponseId,
  invalidResponseError,
  retryRepeatable,
  parseInteger,
  withHeader,
} from './responses.ts';

// Reads the member list, hash, alarms, compaction and downgrade. Every function throws an `EtcdError`.

/** Names appear in every message and in the manifest, so long ones are cut. */
const MAX_NAME_CHARS = 128;

/** The ID of each member in the list that etcd's grpc-proxy gives: it lists proxies, not members. */
const NO_ID = '0';

const proxyError = (): EtcdError =>
  new EtcdError('no-member', "it is etcd's grpc-proxy, not a member: its responses can come from any member");

/** The member list as this member knows it, also without a quorum. */
export const listMembers = (connection: Connection): Promise<ListedMember[]> =>
  retryRepeatable(() => listMembersOnce(connection));

/** The member list that a quorum agrees on. */
export async function listMembersLinearizable(connection: Connection): Promise<ListedMember[]> {
  // etcd 3.4 ignores `linearizable` and gives its local list. After a linearizable read that list is up to date.
  const request = { key: FIRST_KEY, count_only: true };
  await connection.callRepeatable((options) => connection.rpc.range(request, options));
  return retryRepeatable(() => listMembersOnce(connection, true));
}

async function listMembersOnce(connection: Connection, linearizable = false): Promise<ListedMember[]> {
  const response = await connection.call((options) => connection.rpc.listMembers({ linearizable }, options));
  // Checked before the header, which is missing too: that it is a proxy explains more.
  if (response.members.some(({ ID }) => ID === NO_ID)) throw proxyError();
  const { members } = withHeader(response);
  if (members.length === 0) throw invalidResponseError('the member list is empty');
  return members.map((member) => ({
    id: parseResponseId(member.ID, "a member's ID"),
    name: member.name.slice(0, MAX_NAME_CHARS),
    learner: member.isLearner,
    clientUrls: member.clientURLs,
    peerUrls: member.peerURLs,
  }));
}

/** @param revision 0 for the member's current revision */
export async function readHashKV(
  connection: Connection,
  revision: number,
  timeoutMs: number,
): Promise<HashKV> {
  const response = withHeader(await connection.hashKV(revision, timeoutMs));
  return {
    hash: parseInteger(response.hash, 'the hash'),
    revision: revision === 0 ? parseInteger(response.header.revision, 'the revision', 1) : revision,
    // -1 before the first compaction.
    compactRevision: parseInteger(response.compact_revision, 'the compact revision', -1),
  };
}

/** The alarm list that a quorum agrees on. The header is not checked: without alarms etcd 3.4 sends an empty message. */
export async function listAlarms(connection: Connection): Promise<Alarm[]> {
  const { alarms } = await connection.callRepeatable(connection.rpc.listAlarms);
  return alarms.flatMap(({ memberID, alarm }) => toAlarm(toHexId(memberID), alarm));
}

export const COMPACT_REV_KEY = Buffer.from('compact_rev_key');

/** The revision that kube-apiserver compacted to, as it noted it in `compact_rev_key`. Read from this member alone. */
export async function readCompactRevKey(connection: Connection): Promise<CompactRevKey> {
  const { kvs } = await readLocalRange(connection, { key: COMPACT_REV_KEY });
  const found = kvs[0];
  if (found === undefined) return { kind: 'absent' };
  return toCompactRevKey(found.value.toString(), Number(found.mod_revision));
}

/**
 * Reads the value of `compact_rev_key`. kube-apiserver writes a revision that is older than the key's own. With any other
 * value it is unknown how much history is needed, so it must not count as an absent key.
 */
export function toCompactRevKey(text: string, modRevision: number): CompactRevKey {
  const value = Number(text);
  if (/^\d+$/.test(text) && value < modRevision) return { kind: 'known', value, modRevision };
  return { kind: 'unknown', message: `${quote(text)} is not a revision below ${modRevision}` };
}

/**
 * The revision that was last compacted to; 0 before the first compaction.
 * @param expected is tested first, because etcd serves such a watch only every 100 ms
 */
export async function readCompactRevision(connection: Connection, expected = 0): Promise<number> {
  if (await isCompactedTo(connection, expected)) return expected;
  return (await isCompactedAway(connection, 1)) ? watchCompactRevision(connection) : 0;
}

/** Whether the member's history starts at this revision. */
export const isCompactedTo = async (connection: Connection, revision: number): Promise<boolean> =>
  revision > 1 &&
  (await isCompactedAway(connection, revision - 1)) &&
  !(await isCompactedAway(connection, revision));

async function isCompactedAway(connection: Connection, revision: number): Promise<boolean> {
  const first = { key: FIRST_KEY, revision: String(revision), serializable: true, limit: '1' };
  try {
    withHeader(await connection.call((options) => connection.rpc.range(first, options)));
    return false;
  } catch (error) {
    if (toEtcdError(error).code !== 'compacted') throw error;
    return true;
  }
}

/** The compact revision, from the error of a watch that starts before it. No other cheap call returns it. */
export const watchCompactRevision = (connection: Connection): Promise<number> =>
  connection.call(async (options) =>
    requestOnStream(
      await connection.rpc.watch(options),
      { create_request: { key: FIRST_KEY, start_revision: '1' } },
      parseCompactRevision,
      'the watch ended without the compact revision',
    ),
  );

function parseCompactRevision(response: IWatchResponse): number | undefined {
  if (response.compact_revision !== '0')
    return parseInteger(response.compact_revision, 'the compact revision', 1);
  if (response.canceled)
    throw statusError({ code: GRPC_UNKNOWN, details: stripGoPrefix(response.cancel_reason) });
  return undefined;
}

/** A watch's cancel reason is etcd's error as Go prints it. */
const stripGoPrefix = (reason: string): string => reason.replace(/^rpc error: code = \w+ desc = /, '');

/**
 * Enough for a cluster that was just created or upgraded: it needs some seconds to agree on its version (etcd's
 * server.go, `monitorVersions`).
 */
export const NEW_CLUSTER_ATTEMPTS = 5;
const RETRY_DELAY_MS = 500;
const MAX_RETRY_DELAY_MS = 2_000;

/**
 * Whether a downgrade is enabled. Asks etcd to validate one, which it refuses while another one is enabled (v3_server.go,
 * `downgradeValidate`). Changes nothing.
 */
export async function isDowngradeEnabled(
  connection: Connection,
  version: string,
  attempts: number,
): Promise<boolean> {
  const validate = (): Promise<unknown> =>
    connection
      .callRepeatable((options) => connection.rpc.validateDowngrade(version, options))
      .then(withHeader);
  try {
    await retry(validate, {
      attempts,
      pauseMs: RETRY_DELAY_MS,
      maxPauseMs: MAX_RETRY_DELAY_MS,
      shouldRetry: (error) => error instanceof EtcdError && error.code === 'other',
    });
    return false;
  } catch (error) {
    const reason = toEtcdError(error);
    if (reason.code === 'downgrading') return true;
    throw reason;
  }
}
