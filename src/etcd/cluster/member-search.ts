import { EtcdError } from '../errors.ts';
import { describeIdentityMismatch, type Identity } from '../types.ts';

// Finds one member among endpoints, for any client. The guard's probe imports it, so it must load no gRPC library.

interface Response {
  status: Identity;
}

/** An endpoint that has failed, or where another member responds. */
export interface Miss<T> {
  endpoint: string;
  result: T | EtcdError;
}

/** Selects the responses of one member. A member is known by its IDs, not by its address. */
export const selectResponses = <T extends Response>(
  member: Identity,
  results: Iterable<T | EtcdError>,
): T[] =>
  [...results].filter(
    (result): result is T =>
      !(result instanceof EtcdError) && describeIdentityMismatch(member, result.status) === undefined,
  );

/** Dials the endpoints in order. @returns the first response of the member, or what each endpoint gave instead */
export async function searchEndpoints<T extends Response>(
  member: Identity,
  endpoints: readonly string[],
  dial: (endpoint: string) => Promise<T | EtcdError>,
): Promise<T | Miss<T>[]> {
  const misses: Miss<T>[] = [];
  for (const endpoint of endpoints) {
    const result = await dial(endpoint);
    const [found] = selectResponses<T>(member, [result]);
    if (found !== undefined) return found;
    misses.push({ endpoint, result });
  }
  return misses;
}
