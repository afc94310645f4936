import { Failure } from '../../errors.ts';
import { pause, poll } from '../../util/async.ts';
import type { Connection, Permit } from '../client/connection.ts';
import { countOpenCalls } from '../client/status.ts';
import { type EtcdError, mayHaveBeenDone, toEtcdError } from '../errors.ts';
import type { Identity, MemberStatus } from '../types.ts';
import { defragmentMember } from './changes.ts';
import { awaitMember } from './members.ts';

/**
 * Waits before and after one member's defragmentation: for snapshot streams to end, and for the member to respond again.
 */

/** How many times DEFRAG_TIMEOUT to wait for a member in all. */
const MAX_WAIT_FACTOR = 3;

/** After a lost connection the request may still be on its way to the member. */
const ARRIVAL_MS = 500;

export interface DefragmentationResult {
  /** The error of the call, if it failed. */
  error: EtcdError | undefined;
  /** The member's status afterwards; undefined if it did not respond in time, or if etcd refused the defragmentation. */
  after: MemberStatus | EtcdError | undefined;
  /** How long it took until the member responded again, or the wait ended. */
  ms: number;
}

interface WaitOptions {
  /** DEFRAG_TIMEOUT: how long the call may take. The wait for the member lasts up to three times as long in all. */
  timeoutMs: number;
  signal: AbortSignal;
  /** Called at once if the member does not respond after the call, and then once a minute. */
  onSilence: (ms: number) => void;
}

/**
 * Defragments one member, and waits until it responds again. If the call fails the defragmentation may still be running,
 * because nothing can stop it. The member does not respond meanwhile (seen on 3.4 to 3.7), and nothing else may be
 * changed.
 */
export async function defragmentAndAwait(
  permit: Permit,
  connection: Connection,
  expected: Identity,
  { timeoutMs, signal, onSilence }: WaitOptions,
): Promise<DefragmentationResult> {
  const start = performance.now();
  const elapsed = (): number => performance.now() - start;
  const error = await defragmentMember(permit, connection, timeoutMs).then(() => undefined, toEtcdError);
  if (error !== undefined && !mayHaveBeenDone(error.code)) return { error, after: undefined, ms: elapsed() };
  if (error !== undefined) await pause(ARRIVAL_MS, signal);
  const after = await awaitMember(connection, expected, {
    timeoutMs: MAX_WAIT_FACTOR * timeoutMs - elapsed(),
    signal,
    onSilence: () => onSilence(elapsed()),
  });
  return { error, after, ms: elapsed() };
}

const STREAM_TIMEOUT_MS = 30_000;
const STREAM_POLL_MS = 200;

/**
 * Waits until no client streams a snapshot from the member. Otherwise the defragmentation would wait for the stream, and
 * the member would not respond until both are done.
 * @returns false if the member's metrics cannot be read, so that streams cannot be seen
 * @throws Failure `refused` if a stream stays open
 */
export async function awaitNoSnapshotStream(connection: Connection, signal: AbortSignal): Promise<boolean> {
  for await (const _ of poll({ timeoutMs: STREAM_TIMEOUT_MS, pauseMs: STREAM_POLL_MS, signal })) {
    const streams = await countOpenCalls(connection, 'Snapshot');
    if (streams === undefined || streams <= 0) return streams !== undefined;
  }
  throw new Failure(
    'refused',
    'member-busy',
    `another program has been reading a snapshot from it for ${STREAM_TIMEOUT_MS / 1000} s, and would block a defragmentation`,
  );
}
