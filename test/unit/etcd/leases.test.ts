import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Connection } from '../../../src/etcd/client/connection.ts';
import { findRenewedLease } from '../../../src/etcd/cluster/leases.ts';

/** A member with one lease of 2 s. A real etcd reports 0 only until it revokes the lease, which a test cannot delay. */
function reportTtls(...seconds: number[]): Connection {
  const rpc = {
    listLeases: () => ({ header: {}, leases: [{ ID: '7' }] }),
    readLeaseTtl: () => ({
      header: {},
      ID: '7',
      grantedTTL: '2',
      TTL: String(seconds.shift() ?? -1),
      keys: [],
    }),
  };
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- it has only what these requests need
  return { rpc, call: send, callRepeatable: send } as never;
}

const send = async (request: () => unknown) => request();

test('a short lease counts as renewed if its TTL rises, but not if it stays at 0', async () => {
  const { signal } = new AbortController();
  const found = await Promise.all(
    [reportTtls(0, 1, 1), reportTtls(0, 0, 0, 0)].map((member) => findRenewedLease(member, 10, signal)),
  );
  assert.deepEqual(
    found.map((lease) => lease?.id),
    ['7', undefined],
  );
});
