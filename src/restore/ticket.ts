import { getAt, getString, tryParseJson } from '../util/json.ts';
import { argumentError } from './plan/errors.ts';

/**
 * Instructs another node to join a restore. The first node prints it if it runs without a terminal. It holds no secret.
 *
 * With format 1, the first node restored all members at once. Versions that write format 1 refuse format 2: they would
 * build a second cluster from it.
 */
export interface Ticket {
  format: 1 | 2;
  /** The backup's name, or a file's path on the first node. */
  backup: string;
  /** The members that the restored cluster will have, in the syntax of etcd's flag. */
  initialCluster: string;
  token: string;
  /** The restored cluster has at least this revision, and the old cluster has a lower one. */
  bumpRevision: number;
  /** The minor version of etcd on the first node, such as `3.6`. */
  etcd: string;
}

export const encodeTicket = (ticket: Ticket): string =>
  Buffer.from(JSON.stringify(ticket)).toString('base64url');

/** @throws Failure `configuration` if it is incomplete */
export function decodeTicket(text: string): Ticket {
  const ticket = tryParseJson(Buffer.from(text, 'base64url'));
  if (isTicket(ticket)) return ticket;
  throw argumentError(
    '--ticket is incomplete. Copy all of it: etcd-upkeep restore on the first node prints it again',
  );
}

const isTicket = (value: unknown): value is Ticket =>
  [1, 2].includes(Number(getAt(value, 'format'))) &&
  Number.isSafeInteger(getAt(value, 'bumpRevision')) &&
  ['backup', 'initialCluster', 'token', 'etcd'].every((name) => getString(value, name) !== '');

/** Returns `3.6` for `3.6.17`. */
export const toMinorVersion = (version: string | undefined): string =>
  /^\d+\.\d+/.exec(version ?? '')?.[0] ?? 'unknown';
