import { retry } from '../../util/async.ts';
import { type BorrowedChunk, type Chunks, toBorrowedChunk } from '../../util/streams.ts';
import type { Connection } from '../client/connection.ts';
import { EtcdError, toEtcdError } from '../errors.ts';
import { brokenConnectionError, GrpcSession } from '../grpc/session.ts';
import { describeIdentityMismatch, type Identity, type MemberStatus } from '../types.ts';
import { readSnapshotChunks, type SnapshotChunk } from './chunks.ts';

/** A load balancer usually leads each new connection to the next member, so another attempt can reach the expected one. */
const CONNECT_ATTEMPTS = 10;

export interface SnapshotStream {
  /** The database size that the member announced, without the 32-byte checksum that follows (api/v3rpc/maintenance.go). */
  announcedBytes: number;
  /** The member's status, read on the same connection just before the snapshot. */
  status: MemberStatus;
  /** The snapshot in chunks of up to 1 MiB, of which only two are in memory at a time. */
  chunks: Chunks;
  close(): void;
}

/**
 * Streams a snapshot of the member's database.
 *
 * It uses Node's own HTTP/2 instead of a gRPC library, which needs a third more time and nearly twice the memory: etcd
 * sends messages of 32 KiB, and the library allocates buffers for each faster than they are collected.
 *
 * @throws EtcdError; the reason of `signal` if it is aborted first. The chunks throw the same
 */
export async function openSnapshot(
  connection: Connection,
  expected: Identity,
  signal: AbortSignal,
): Promise<SnapshotStream> {
  const { endpoint, settings } = connection;
  const open = async (token: string | undefined): Promise<SnapshotStream> =>
    startSnapshot(await GrpcSession.connect({ endpoint, settings, signal }, token), expected);
  try {
    return await connection.withToken((token) =>
      retry(() => open(token), {
        attempts: CONNECT_ATTEMPTS,
        shouldRetry: (error) => error instanceof EtcdError && error.code === 'other-member',
      }),
    );
  } catch (error) {
    signal.throwIfAborted();
    throw error;
  }
}

/** Starts the snapshot if the session leads to the expected member. After a failure the session is closed. */
async function startSnapshot(session: GrpcSession, expected: Identity): Promise<SnapshotStream> {
  const { endpoint, signal } = session.target;
  try {
    // On the snapshot's own connection: behind a load balancer, each connection can lead to another member.
    const status = await session.readStatus(brokenConnectionError);
    if (describeIdentityMismatch(expected, status) !== undefined) throw otherMemberError(endpoint);
    const chunks = readSnapshotChunks(session);
    const first = await chunks.next();
    if (first.done)
      throw new EtcdError('other', 'the snapshot stream ended before its first byte', {
        errorCode: 'snapshot-damaged',
      });
    const { announced, chunk } = first.value;
    return {
      announcedBytes: announced,
      status,
      chunks: prepend(chunk, chunks),
      close: () => session.close(),
    };
  } catch (error) {
    session.close();
    signal.throwIfAborted();
    throw toEtcdError(error);
  }
}

const otherMemberError = (endpoint: string): EtcdError =>
  new EtcdError(
    'other-member',
    `${CONNECT_ATTEMPTS} connections to ${endpoint} did not reach the inspected member, as happens behind a ` +
      "load balancer: use the members' own endpoints in ETCDCTL_ENDPOINTS",
  );

async function* prepend(
  first: Buffer,
  rest: AsyncIterable<SnapshotChunk>,
): AsyncGenerator<BorrowedChunk, void> {
  yield toBorrowedChunk(first);
  for await (const { chunk } of rest) yield toBorrowedChunk(chunk);
}
