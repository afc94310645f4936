import * as z from 'zod/mini';
import { tryParseJson } from '../util/json.ts';
import { argumentError } from './plan/errors.ts';

/** The format of a ticket or a journal. */
export const FORMAT = z.pipe(z.coerce.number(), z.literal([1, 2]));
const TEXT = z.string().check(z.minLength(1));

/**
 * Instructs another node to join a restore. The first node prints it if it runs without a terminal. It holds no secret.
 *
 * With format 1, the first node restored all members at once.
 */
export type Ticket = z.infer<typeof TICKET>;
const TICKET = z.object({
  format: FORMAT,
  /** The backup's name, or a file's path on the first node. */
  backup: TEXT,
  /** The members that the restored cluster will have, in the syntax of etcd's flag. */
  initialCluster: TEXT,
  token: TEXT,
  /** The restored cluster has at least this revision, and the old cluster has a lower one. */
  bumpRevision: z.int(),
  /** The minor version of etcd on the first node, such as `3.6`. */
  etcd: TEXT,
});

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

/** The schema only checks the ticket, so that the fields of other versions stay. */
const isTicket = (value: unknown): value is Ticket => TICKET.safeParse(value).success;

/** Returns `3.6` for `3.6.17`. */
export const toMinorVersion = (version: string | undefined): string =>
  /^\d+\.\d+/.exec(version ?? '')?.[0] ?? 'unknown';
