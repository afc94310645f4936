import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { Failure } from '../errors.ts';
import { at, textAt } from '../kubernetes/fields.ts';

/**
 * What all nodes of one restore must have in common. The first one makes it, and the operator carries it to the others as
 * an argument. It holds no secret.
 */
export interface Ticket {
  format: 1;
  /** the backup's name, or a file's path on the first node */
  backup: string;
  /** of the snapshot that is restored, in hex: members that start from different data never agree */
  sha256: string;
  /** all members, as etcd's flag has them */
  initialCluster: string;
  /** new for each restore: it gives the cluster another ID, so that no member of the old one can join */
  token: string;
  bumpRevision: number;
  /** of etcd on the first node: `3.6` */
  etcd: string;
}

export const encodeTicket = (ticket: Ticket): string =>
  Buffer.from(JSON.stringify(ticket)).toString('base64url');

/** @throws Failure `configuration` if it was not copied whole */
export function decodeTicket(text: string): Ticket {
  const ticket = parsed(text);
  if (ticket !== undefined) return ticket;
  throw new Failure(
    'configuration',
    '--ticket is incomplete. Copy all of it: etcd-upkeep restore on the first node prints it again',
  );
}

function parsed(text: string): Ticket | undefined {
  try {
    const value: unknown = JSON.parse(Buffer.from(text, 'base64url').toString());
    return isTicket(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

const TEXTS = ['backup', 'sha256', 'initialCluster', 'token', 'etcd'];

const isTicket = (value: unknown): value is Ticket =>
  at(value, 'format') === 1 &&
  Number.isSafeInteger(at(value, 'bumpRevision')) &&
  TEXTS.every((name) => textAt(value, name) !== '');

/** The SHA-256 of a whole file, in hex. */
export async function hashFile(path: string, signal: AbortSignal): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path, { signal, highWaterMark: 2 ** 20 })) hash.update(chunk);
  return hash.digest('hex');
}

/** The part of a version that members must have in common: `3.6`. */
export const toMinorVersion = (version: string | undefined): string =>
  /^\d+\.\d+/.exec(version ?? '')?.[0] ?? 'unknown';

/** @throws Failure `refused` if this node cannot take part in the restore that the ticket is for */
export function checkTicket(
  ticket: Ticket,
  here: { version: string | undefined; sha256: string; snapshot: string },
): void {
  if (here.sha256 !== ticket.sha256)
    throw new Failure(
      'refused',
      `${here.snapshot} is not the snapshot of the first node, and members that start from different data never agree. ` +
        'Nothing was changed. Copy the file from the first node, and add its path to the command',
    );
  const minor = toMinorVersion(here.version);
  if (minor !== ticket.etcd)
    throw new Failure(
      'refused',
      `etcd on this node is ${minor}, and ${ticket.etcd} on the first one. Nothing was changed. Give both manifests the same ` +
        'image',
    );
}
