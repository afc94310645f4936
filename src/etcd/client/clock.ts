import { type MemberTarget, tryHttpGet } from './status.ts';

const CLOCK_TIMEOUT_MS = 2_000;

/**
 * Reads a member's clock from the Date header of an HTTP response, because no gRPC call reports it.
 * @returns milliseconds since 1970, rounded down to a second; undefined if the client URL serves only gRPC
 */
export const readMemberClock = (target: MemberTarget): Promise<number | undefined> =>
  tryHttpGet(
    target,
    '/version',
    CLOCK_TIMEOUT_MS,
    ({ headers }) => Date.parse(headers.date ?? '') || undefined,
  );
