import type { Fault } from '../support/proxies/fault-proxy.ts';

/** An error response in the format of the store. */
export const refuse = (
  status: number,
  code: string,
  message?: string,
): Extract<Fault, { kind: 'answer' }> => ({
  kind: 'answer',
  status,
  code,
  ...(message !== undefined && { message }),
});

export const HANG: Fault = { kind: 'hang' };
export const S3_DENIED = refuse(403, 'AccessDenied');

/** Injects a fault into the requests of an operation whose number, counted from 0, is at least `from` and below `to`. */
export const injectAt =
  (name: string | RegExp, fault: Fault, from = 0, to = Infinity) =>
  ({ operation, count }: { operation: string; count: number }): Fault | undefined => {
    const isNamed = typeof name === 'string' ? operation === name : name.test(operation);
    return isNamed && count >= from && count < to ? fault : undefined;
  };
