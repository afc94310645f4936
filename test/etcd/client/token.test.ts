import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { status } from '@grpc/grpc-js';
import { loadConfig } from '../../../src/config/config.ts';
import { Failure } from '../../../src/errors.ts';
import { Connection } from '../../../src/etcd/client/connection.ts';
import { countKeys, createPageReader } from '../../../src/etcd/client/keys.ts';
import {
  listAlarms,
  readCompactRevision,
  watchCompactRevision,
  readCompactRevKey,
  readHashKV,
  listMembers,
} from '../../../src/etcd/client/maintenance.ts';
import { readStatusOnce } from '../../../src/etcd/client/status.ts';
import {
  compactPhysically,
  defragmentMember,
  disarmNoSpace,
  moveLeader,
} from '../../../src/etcd/cluster/changes.ts';
import { EtcdError } from '../../../src/etcd/errors.ts';
import {
  createLockKey,
  grantLease,
  readLeaseTtl,
  putLockKey,
  readLockKey,
  renewLease,
  revokeLease,
} from '../../../src/etcd/lock/leases.ts';
import { openSnapshot } from '../../../src/etcd/snapshot/snapshot.ts';
import { ANY_PERMIT } from '../../support/etcd/any-permit.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { connectFake } from '../../support/etcd/fake-connection.ts';
import { HEADER, Refusal } from '../../support/etcd/fake-etcd.ts';
import { fill } from '../../support/etcd/fill.ts';
import { createJwtFlag } from '../../support/etcd/jwt-keys.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import type { EtcdVersion } from '../../support/tools/tools.ts';
import { waitUntil } from '../../support/util/wait.ts';

const auth = { user: 'root', password: 'a password' };
const TTL_SECONDS = 1;

/** The cluster and the leases that the calls use. */
interface Fixture {
  cluster: Cluster;
  /** The lease that is renewed and queried. */
  leaseId: string;
  /** The lease that is revoked. */
  spareLeaseId: string;
  memberId: string;
}

type Call = (connection: Connection, fixture: Fixture) => Promise<unknown>;

/** Every call that the client can make. */
const CALLS: Record<string, Call> = {
  Status: (connection) => readStatusOnce(connection),
  'member list': listMembers,
  'alarm list': listAlarms,
  'alarm disarm': (connection, { memberId }) => disarmNoSpace(ANY_PERMIT, connection, memberId),
  HashKV: (connection) => readHashKV(connection, 0, 10_000),
  'a count': (connection) => countKeys(connection, 10_000),
  'the first key': (connection) =>
    createPageReader(connection)({ from: Buffer.from('a'), below: Buffer.from('z') }, 1),
  compact_rev_key: readCompactRevKey,
  'the compact revision': (connection) => readCompactRevision(connection),
  'a watch': watchCompactRevision,
  'the lock, read': (connection) => readLockKey(connection),
  'the lock, created': (connection, { leaseId }) => createLockKey(connection, 'mine', leaseId),
  'the lock, put': (connection, { leaseId }) => putLockKey(connection, 'mine', leaseId),
  'a lease, granted': (connection) => grantLease(connection, 60),
  'a lease, renewed': (connection, { leaseId }) => renewLease(connection, leaseId, 10_000),
  'a lease, looked at': (connection, { leaseId }) => readLeaseTtl(connection, leaseId),
  'a lease, revoked': (connection, { spareLeaseId }) => revokeLease(connection, spareLeaseId, 10_000),
  compaction: (connection) => compactPhysically(ANY_PERMIT, connection, 4, 10_000),
  snapshot: async (connection) => {
    const snapshot = await openSnapshot(connection, await readStatusOnce(connection), connection.signal);
    for await (const _chunk of snapshot.chunks); // reads the stream to its end
    snapshot.close();
  },
  defragmentation: (connection) => defragmentMember(ANY_PERMIT, connection, 30_000),
  // A single member has no transferee, but etcd reports that only to an authorized caller.
  'move leader': (connection) =>
    assert.rejects(
      moveLeader(ANY_PERMIT, connection, 'abc'),
      (error) => error instanceof EtcdError && /bad leader transferee/.test(error.message),
    ),
};

async function createFixture(cluster: Cluster): Promise<Fixture> {
  await using granting = connectTo(cluster);
  await fill(cluster, { keys: 10, valueBytes: 100, overwrites: 2 });
  // Compacts, so that a watch from the first revision gets a response.
  await compactPhysically(ANY_PERMIT, granting.connection, 3, 10_000);
  return {
    cluster,
    leaseId: await grantLease(granting.connection, 600),
    spareLeaseId: await grantLease(granting.connection, 600),
    memberId: cluster.member(0).id,
  };
}

function connectTo({ env }: Cluster): AsyncDisposable & { connection: Connection } {
  const settings = loadConfig(env).etcd;
  const connection = new Connection(settings.endpoints[0] ?? '', settings, new AbortController().signal);
  return { connection, [Symbol.asyncDispose]: async () => connection.close() };
}

/** Signs in once for every kind of call, invalidates all those tokens, and then makes the calls. */
async function assertEveryCall(fixture: Fixture, invalidate: () => Promise<unknown>): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const made = Object.entries(CALLS).map(([name, call]) => {
    const { connection } = stack.use(connectTo(fixture.cluster));
    return { name, call, connection };
  });
  await Promise.all(made.map(({ connection }) => readLockKey(connection)));
  await invalidate();
  const failed: string[] = [];
  for (const { name, call, connection } of made) {
    await call(connection, fixture).catch((error: unknown) => failed.push(`${name}: ${String(error)}`));
  }
  assert.deepEqual(failed, []);
}

const addRole = ({ cluster }: Fixture): Promise<unknown> =>
  callGateway(cluster.member(0).clientUrl, cluster.access, 'auth/role/add', { body: { name: 'another' } });

/** The ways to invalidate a token, the etcd flags that each needs, and the versions to test it on. */
const WAYS: Record<
  string,
  {
    versions: EtcdVersion[];
    flags: (folder: string) => string[];
    invalidate: (fixture: Fixture) => Promise<unknown>;
  }
> = {
  'of JWT, and a role was added': {
    versions: ['3.4', '3.5', '3.6', '3.7'],
    flags: (folder) => [createJwtFlag(folder)],
    invalidate: addRole,
  },
  'that has expired': {
    versions: ['3.4', '3.6'],
    flags: () => [`--auth-token-ttl=${TTL_SECONDS}`],
    invalidate: () => sleep((TTL_SECONDS + 2) * 1_000),
  },
  'that the member forgot in a restart': {
    versions: ['3.5', '3.7'],
    flags: () => [],
    invalidate: ({ cluster }) => cluster.restart(cluster.member(0)),
  },
};

describe('every call replaces an invalid token', { concurrency: 2 }, () => {
  for (const [way, { versions, flags, invalidate }] of Object.entries(WAYS)) {
    for (const version of versions) {
      test(`every call gets a new token: ${way} (etcd ${version})`, async () => {
        await using folder = await scratchFolder('jwt');
        await using cluster = await startCluster({ version, auth, extraArgs: flags(folder.path) });
        const fixture = await createFixture(cluster);
        await assertEveryCall(fixture, () => invalidate(fixture));
      });
    }
  }
});

describe('a new token', () => {
  const credentials = { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'a password' };

  /** Connects to a server that issues numbered tokens, and accepts those for which `takes` is true. */
  function connect(takes: (token: string | undefined) => boolean, says: string) {
    let given = 0;
    return connectFake(
      {
        unary: {
          'Auth/Authenticate': () => ({ header: HEADER, token: `token ${(given += 1)}` }),
          'KV/Range': (_request, token) => {
            if (takes(token)) return { header: HEADER };
            throw new Refusal(status.UNAUTHENTICATED, says);
          },
        },
      },
      credentials,
    );
  }

  for (const says of ['etcdserver: invalid auth token', 'etcdserver: revision of auth store is old']) {
    test(`a call tries at most three tokens (${says})`, async () => {
      await using member = await connect(() => false, says);
      const refused = readLockKey(member.connection);
      await assert.rejects(refused, (error) => error instanceof EtcdError && error.code === 'token');
      const attempt = ['Auth/Authenticate', 'KV/Range'];
      assert.deepEqual(member.server.calls, [...attempt, ...attempt, ...attempt]);
    });
  }

  test('concurrent calls whose token is refused share one new token', async () => {
    await using member = await connect((token) => token === 'token 2', 'etcdserver: invalid auth token');
    await Promise.all(Array.from({ length: 10 }, () => readLockKey(member.connection)));
    assert.equal(member.server.calls.filter((call) => call === 'Auth/Authenticate').length, 2);
  });

  test('a token that arrives after the timeout or after the end of the run is not used', async () => {
    const released = Promise.withResolvers<void>();
    const slow = {
      'Auth/Authenticate': () => released.promise.then(() => ({ header: HEADER, token: 'token' })),
      'KV/Compact': () => ({ header: HEADER }),
    };
    await using late = await connectFake({ unary: slow }, credentials);
    await assert.rejects(compactPhysically(ANY_PERMIT, late.connection, 1, 200), { code: 'timeout' });
    const ended = new AbortController();
    await using over = await connectFake({ unary: slow }, credentials, ended.signal);
    const compacting = compactPhysically(ANY_PERMIT, over.connection, 1, 60_000);
    await waitUntil('both have signed in', () => late.server.calls.length + over.server.calls.length === 2);
    ended.abort(new Failure('interrupted', 'interrupted', 'the end'));
    await assert.rejects(compacting, { errorCode: 'interrupted' });
    released.resolve();
    await sleep(500);
    assert.deepEqual(
      [...late.server.calls, ...over.server.calls],
      ['Auth/Authenticate', 'Auth/Authenticate'],
    );
  });

  test('after a failed sign-in, the next call requests a token again', async () => {
    let tries = 0;
    const answers = {
      'Auth/Authenticate': () => {
        tries += 1;
        if (tries === 1) throw new Refusal(status.INTERNAL, 'a fault');
        return { header: HEADER, token: 'token' };
      },
      'KV/Range': () => ({ header: HEADER }),
    };
    await using member = await connectFake({ unary: answers }, credentials);
    await assert.rejects(readLockKey(member.connection), /a fault/);
    assert.equal(await readLockKey(member.connection), undefined);
  });
});
