import type { IDuplexStream } from 'etcd3';
import { retry } from '../../util/async.ts';
import { EtcdError, type EtcdErrorCode } from '../errors.ts';
import type { Alarm } from '../types.ts';

/**
 * Checks etcd's responses, and retries requests. protobuf fills in zeros for missing fields, so an empty message looks like
 * a valid response full of zeros. Whatever is wrong is an `EtcdError`.
 */

/** The error for a response that no correct etcd sends. */
export const invalidResponseError = (what: string): EtcdError =>
  new EtcdError('other', `the member sent an invalid response: ${what}`);

/** Reads an int64, which arrives as a string, or an int32. It must be a safe integer, and at least `min`. */
export function parseInteger(value: unknown, what: string, min = 0): number {
  const number = typeof value === 'string' && /^-?\d+$/.test(value) ? Number(value) : value;
  if (typeof number === 'number' && Number.isSafeInteger(number) && number >= min) return number;
  throw invalidResponseError(`${what} is ${JSON.stringify(value) ?? 'missing'}`);
}

/** Reads the ID of a member or a cluster, and returns it in hexadecimal. It is never 0. */
export function parseResponseId(value: unknown, what: string): string {
  if (typeof value === 'string' && /^[1-9]\d*$/.test(value)) return toHexId(value);
  throw invalidResponseError(`${what} is ${JSON.stringify(value) ?? 'missing'}`);
}

/**
 * Checks that a response has a header, which an empty message lacks. Not for alarms: etcd 3.4 sends those without one.
 */
export function withHeader<T extends { header: unknown }>(response: T): T {
  if (typeof response.header === 'object' && response.header !== null) return response;
  throw invalidResponseError('it has no header');
}

/** etcd sends IDs as decimal numbers, and its tools print them in hexadecimal. */
export const toHexId = (decimal: string): string => BigInt(decimal).toString(16);
export const toDecimalId = (hex: string): string => BigInt(`0x${hex}`).toString();

/** A lease's ID is signed in messages, but printed as if it were unsigned. */
export const toHexLeaseId = (decimal: string): string =>
  toHexId(BigInt.asUintN(64, BigInt(decimal)).toString());
export const toDecimalLeaseId = (hex: string): string => BigInt.asIntN(64, BigInt(`0x${hex}`)).toString();

/** @param type etcd's `AlarmType`, by name or by number. etcd3 gives enums by name in responses, whatever its types say */
export function toAlarm(memberId: string, type: string): Alarm[] {
  if (/^(nospace|1)$/i.test(type)) return [{ memberId, type: 'NOSPACE' }];
  if (/^(corrupt|2)$/i.test(type)) return [{ memberId, type: 'CORRUPT' }];
  return [];
}

/** etcd needs one or two messages for each of our requests. After this many, the request fails. */
const MAX_MESSAGES = 100;

/**
 * Sends one request on a stream, and returns what `read` finds in the responses. `read` returns undefined for a response
 * that does not have it yet. Then it cancels the stream, because etcd never ends a watch.
 * @param notFound the error message if the stream ends, or goes on for too long, without it
 * @param endTimeoutMs leaves the end of a successful stream to etcd, with this timeout. The result does not wait for it
 */
export async function requestOnStream<Request, Response, T>(
  stream: IDuplexStream<Request, Response>,
  request: Request,
  read: (response: Response) => T | undefined,
  notFound: string,
  { maxMessages = MAX_MESSAGES, endTimeoutMs }: { maxMessages?: number; endTimeoutMs?: number } = {},
): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  let messages = 0;
  function fail(error: unknown): void {
    reject(error);
    stream.end();
    stream.cancel();
  }
  const giveUp = (): void => fail(new EtcdError('other', notFound));
  function onResponse(response: Response): void {
    try {
      const found = read(response);
      if (found !== undefined) resolve(found);
    } catch (error) {
      fail(error);
    }
    messages += 1;
    if (messages >= maxMessages) giveUp();
  }
  stream.on('error', fail); // stays registered, because a cancellation is an error too
  stream.on('end', giveUp);
  stream.on('data', onResponse);
  stream.write(request);
  const result = await promise;
  stream.end();
  if (endTimeoutMs === undefined) stream.cancel();
  // This has no effect on a stream that has ended.
  else setTimeout(() => stream.cancel(), endTimeoutMs).unref();
  return result;
}

const RETRIED: ReadonlySet<EtcdErrorCode> = new Set(['unreachable', 'no-leader', 'cancelled']);

/**
 * Retries a request after a lost connection or during an election. Only for requests that are safe to repeat: reads, and
 * the writes of the lock. A timeout is not retried, because the request already used up its time.
 */
export const retryRepeatable = <T>(request: () => Promise<T>): Promise<T> =>
  retry(request, {
    attempts: 3,
    pauseMs: 200,
    maxPauseMs: 1_000,
    shouldRetry: (error) => error instanceof EtcdError && RETRIED.has(error.code),
  });
