import type { Permit } from '../../../src/etcd/client/connection.ts';

/** A permit without any check, for tests of the etcd calls themselves. */
// oxlint-disable-next-line typescript/no-unsafe-type-assertion -- a real one is to be had from a gate alone, on purpose
export const ANY_PERMIT = {} as Permit;
