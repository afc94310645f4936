import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { pino } from 'pino';
import type { Connection } from '../../../src/etcd/client/connection.ts';
import { countKeys, createPageReader } from '../../../src/etcd/client/keys.ts';
import {
  readCompactRevision,
  watchCompactRevision,
  readHashKV,
  listMembers,
  toCompactRevKey,
} from '../../../src/etcd/client/maintenance.ts';
import { parseInteger } from '../../../src/etcd/client/responses.ts';
import { listMemberAlarms, readStatusOnce } from '../../../src/etcd/client/status.ts';
import { compactPhysically } from '../../../src/etcd/cluster/changes.ts';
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
import type { Alarm } from '../../../src/etcd/types.ts';
import { Failure } from '../../../src/errors.ts';
import type { ClusterClient } from '../../../src/etcd/cluster/discover.ts';
import { takeLock } from '../../../src/etcd/lock/lock.ts';
import { ANY_PERMIT } from '../../support/etcd/any-permit.ts';
import { connectFake, type FakeMember } from '../../support/etcd/fake-connection.ts';
import { HEADER, type Message, type Stream } from '../../support/etcd/fake-etcd.ts';
import { fakeMember } from '../../support/etcd/cluster-status.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';

type Call = (connection: Connection) => Promise<unknown>;

const isOther = (error: unknown): boolean => error instanceof EtcdError && error.code === 'other';
const header = HEADER;
const KEY = { key: Buffer.from('lock'), value: Buffer.from('x'), lease: '0' };
const LEASE = '1';

const count: Call = (connection) => countKeys(connection, 60_000);
const first: Call = (connection) =>
  createPageReader(connection)({ from: Buffer.from('a'), below: Buffer.from('b') }, 1);
const read: Call = (connection) => readLockKey(connection);
const create: Call = (connection) => createLockKey(connection, 'x', LEASE);
const readTtl: Call = (connection) => readLeaseTtl(connection, LEASE);
const grant: Call = (connection) => grantLease(connection, 60);
const compact: Call = (connection) => compactPhysically(ANY_PERMIT, connection, 1, 60_000);
const revoke: Call = (connection) => revokeLease(connection, LEASE, 60_000);
const hash: Call = (connection) => readHashKV(connection, 1, 60_000);

/** Impossible responses by method, and the call that must reject each. */
const ROWS: [name: string, method: string, answer: Message, call: Call][] = [
  ['an empty message is no key that is free', 'KV/Range', {}, read],
  ['a key that is counted and not given is none that is free', 'KV/Range', { header, count: '1' }, read],
  ['a key that is given and not counted', 'KV/Range', { header, kvs: [KEY] }, read],
  ['an empty message is no count of 0', 'KV/Range', {}, count],
  ['a count below 0', 'KV/Range', { header, count: '-1' }, count],
  ['a count that a number cannot hold', 'KV/Range', { header, count: '9007199254740993' }, count],
  ['a revision of 0', 'KV/Range', { header: { ...header, revision: '0' } }, count],
  ['an empty message is no range without keys', 'KV/Range', {}, first],
  ['an empty message is no history that goes back to the beginning', 'KV/Range', {}, readCompactRevision],
  ['a transaction that did nothing is no lock', 'KV/Txn', { header, succeeded: true }, create],
  ['an empty message is no transaction that failed', 'KV/Txn', {}, create],
  ['an empty message is no put', 'KV/Put', {}, (connection) => putLockKey(connection, 'x', LEASE)],
  ['an empty message is no compaction', 'KV/Compact', {}, compact],
  ['a lease with the ID 0 is none', 'Lease/LeaseGrant', { header, ID: '0', TTL: '60' }, grant],
  ['a lease with an ID below 0 is none', 'Lease/LeaseGrant', { header, ID: '-1', TTL: '60' }, grant],
  ['a lease of no time is none', 'Lease/LeaseGrant', { header, ID: '7', TTL: '0' }, grant],
  ['an empty message is no lease', 'Lease/LeaseGrant', {}, grant],
  ['an empty message is no lease that has ended', 'Lease/LeaseTimeToLive', {}, readTtl],
  ['another lease', 'Lease/LeaseTimeToLive', { header, ID: '2', TTL: '60' }, readTtl],
  ['an empty message is no revoked lease', 'Lease/LeaseRevoke', {}, revoke],
  ['a cluster without members', 'Cluster/MemberList', { header }, listMembers],
  ['a list without a header', 'Cluster/MemberList', { members: [{ ID: '7', name: 'a' }] }, listMembers],
  ['an empty message is no hash of 0', 'Maintenance/HashKV', {}, hash],
  ['a compact revision below -1', 'Maintenance/HashKV', { header, hash: 1, compact_revision: '-2' }, hash],
  ['an empty message is no status', 'Maintenance/Status', {}, readStatusOnce],
  ['a size below 0', 'Maintenance/Status', { header, dbSize: '-1' }, readStatusOnce],
  ['an unsafe index', 'Maintenance/Status', { header, raftIndex: '18446744073709551615' }, readStatusOnce],
];

describe('an impossible response is rejected', { concurrency: 4 }, () => {
  for (const [name, method, answer, call] of ROWS) {
    test(`an impossible response is rejected: ${name}`, async () => {
      await using member = await connectFake({ unary: { [method]: () => answer } });
      await assert.rejects(call(member.connection), isOther);
      assert.deepEqual(member.server.calls, [method], 'it is asked once');
    });
  }
});

/** Sends the same message repeatedly until the client disconnects. */
const endless =
  (answer: Message): Stream =>
  (call) => {
    const more = (): void => {
      if (call.cancelled || call.destroyed) return;
      if (call.write(answer)) setImmediate(more);
      else call.once('drain', more);
    };
    call.once('data', more);
  };

const silent: Stream = (call) => void call.resume();

const renew =
  (timeoutMs: number): Call =>
  (connection) =>
    renewLease(connection, LEASE, timeoutMs);
/** Longer than any machine needs, so an earlier end is not a timeout. */
const RENEW = renew(60_000);
const KEEP_ALIVE = 'Lease/LeaseKeepAlive';
const DENIED = {
  header,
  canceled: true,
  cancel_reason: 'rpc error: code = PermissionDenied desc = etcdserver: permission denied',
};

const STREAMS: [name: string, method: string, stream: Stream, call: Call, code: string][] = [
  ['renewals of another lease', KEEP_ALIVE, endless({ header, ID: '2', TTL: '60' }), RENEW, 'other'],
  ['a negative TTL', KEEP_ALIVE, endless({ header, ID: '1', TTL: '-5' }), RENEW, 'other'],
  ['endless events', 'Watch/Watch', endless({ header, created: true }), watchCompactRevision, 'other'],
  ['a denied watch', 'Watch/Watch', endless(DENIED), watchCompactRevision, 'access'],
  ['a renewal that nobody answers', KEEP_ALIVE, silent, renew(500), 'timeout'],
];

describe('a faulty response stream', { concurrency: 4 }, () => {
  for (const [name, method, stream, call, code] of STREAMS) {
    test(`a stream fails with ${code} at ${name}`, async () => {
      await using member = await connectFake({ streams: { [method]: stream } });
      await assert.rejects(
        call(member.connection),
        (error) => error instanceof EtcdError && error.code === code,
      );
    });
  }
});

test('a response is not read beyond its size limit', async () => {
  const value = Buffer.alloc(5 << 20);
  const answer = { header, kvs: [{ ...KEY, value }], count: '1' };
  await using member = await connectFake({ unary: { 'KV/Range': () => answer } });
  await assert.rejects(read(member.connection), isOther);
});

test('a number in a response must be a safe integer, not below its minimum', () => {
  assert.equal(parseInteger('9007199254740991', 'n'), Number.MAX_SAFE_INTEGER);
  assert.equal(parseInteger('-1', 'n', -1), -1);
  const strings = ['', ' ', '-1', '1.5', 'NaN', 'Infinity', '9007199254740992'];
  for (const value of [...strings, undefined, null, 0.5, -1]) {
    assert.throws(() => parseInteger(value, 'n'), isOther, String(value));
  }
});

test('compact_rev_key is valid if it holds 0 or a revision before its own', () => {
  assert.deepEqual(toCompactRevKey('0', 5), { kind: 'known', value: 0, modRevision: 5 });
  assert.deepEqual(toCompactRevKey('41', 42), { kind: 'known', value: 41, modRevision: 42 });
});

for (const text of ['', 'seven', '-3', '1.5', ' 4', '4\n', '0x4', '42', '43', '9'.repeat(400)]) {
  test(`compact_rev_key ${JSON.stringify(text.slice(0, 20))} is unknown, not absent`, () => {
    const key = toCompactRevKey(text, 42);
    assert.equal(key.kind, 'unknown');
    assert.ok(JSON.stringify(key).length < 300);
  });
}

/** As Status formats them: 3.6 with a trailing space, 3.7 without. Newer protobuf may double spaces. */
const rows: [text: string, alarms: Alarm[]][] = [
  ['memberID:10501334649042878790 alarm:NOSPACE ', [{ memberId: '91bc3c398fb3c146', type: 'NOSPACE' }]],
  ['memberID:10501334649042878790  alarm:CORRUPT', [{ memberId: '91bc3c398fb3c146', type: 'CORRUPT' }]],
  ['alarm:CORRUPT ', [{ memberId: '0', type: 'CORRUPT' }]],
  ['etcdserver: no leader', []],
];

for (const [text, alarms] of rows) {
  test(`the status error ${JSON.stringify(text)} is parsed as ${alarms.length} alarms`, () => {
    const { status } = fakeMember('m0');
    assert.ok(status);
    assert.deepEqual(listMemberAlarms([{ status: { ...status, errors: [text] } }]), alarms);
  });
}

const lease = {
  'Lease/LeaseGrant': () => ({ header, ID: '7', TTL: '60' }),
  'Lease/LeaseRevoke': () => ({ header }),
};

function createClient({ connection }: FakeMember): ClusterClient {
  const close = (): void => connection.close();
  return {
    id: '1',
    settings: connection.settings,
    members: [{ id: '2', name: 'm0', learner: false, clientUrls: [connection.endpoint] }],
    connections: new Map([['2', connection]]),
    unreachable: new Map(),
    warnings: [],
    close,
    [Symbol.dispose]: close,
  };
}

const options = {
  ttlMs: 60_000,
  waitMs: 0,
  holder: 'a test',
  log: pino({ level: 'silent' }),
  signal: new AbortController().signal,
};

test('a lock key that can neither be created nor found is not retried forever', async () => {
  await using member = await connectFake({
    unary: { ...lease, 'KV/Range': () => ({ header }), 'KV/Txn': () => ({ header, succeeded: false }) },
  });
  const began = performance.now();
  const lock = await takeLock(createClient(member), options);
  const tries = member.server.calls.filter((call) => call === 'KV/Txn').length;
  assert.equal(tries, 5);
  assert.ok(performance.now() - began >= 3_900, 'there is a pause between the tries');
  assertMentions(lock.unavailableReason, 'etcd-upkeep/lock', 5);
  await assert.rejects(lock.ensure(), (error) => error instanceof Failure && error.kind === 'step');
  await lock.release();
  const leases = (method: string) => member.server.calls.filter((call) => call === method).length;
  assert.equal(leases('Lease/LeaseRevoke'), leases('Lease/LeaseGrant'), 'every lease is given back');
});

test('the lock key is never written with an invalid lease, because it would stay forever', async () => {
  for (const granted of [{ header, ID: '0', TTL: '60' }, { header, TTL: '60' }, {}]) {
    await using member = await connectFake({
      unary: {
        'KV/Range': () => ({ header }),
        'Lease/LeaseGrant': () => granted,
        'KV/Txn': () => ({ header, succeeded: true, responses: [{}] }),
      },
    });
    const lock = await takeLock(createClient(member), options);
    assert.ok(lock.unavailableReason);
    await assert.rejects(lock.ensure(), (error) => error instanceof Failure && error.kind === 'step');
    await lock.release();
    assert.ok(!member.server.calls.includes('KV/Txn'), 'no key was put');
  }
});

test('an unreadable lock key does not count as free', async () => {
  await using member = await connectFake({
    unary: {
      ...lease,
      'KV/Range': () => ({}),
      'KV/Txn': () => ({ header, succeeded: true, responses: [{}] }),
    },
  });
  const lock = await takeLock(createClient(member), options);
  assert.ok(lock.unavailableReason);
  await lock.release();
  assert.deepEqual(member.server.calls, ['KV/Range']);
});

test('a renewal does not wait for the end of its stream, which is cancelled only at the timeout', async (t) => {
  let [ended, cancelled] = [0, 0];
  const neverEnding: Stream = (call) => {
    call.on('data', () => call.write({ header, ID: '1', TTL: '60' }));
    call.on('end', () => (ended += 1)).on('cancelled', () => (cancelled += 1));
  };
  await using member = await connectFake({ streams: { [KEEP_ALIVE]: neverEnding } });
  await member.connection.dial();
  t.mock.timers.enable({ apis: ['setTimeout'] });
  for (let round = 0; round < 5; round += 1) assert.equal(await RENEW(member.connection), 60);
  assert.equal(cancelled, 0);
  assert.ok(ended >= 4);
  t.mock.timers.tick(60_000);
  t.mock.timers.reset();
  await waitUntil('no stream is left', () => cancelled === 5);
});

test('endless responses to a renewal are cancelled before its timeout', async () => {
  const cancelled = Promise.withResolvers<void>();
  const flood: Stream = (call) =>
    endless({ header, ID: '1', TTL: '60' })(call.on('cancelled', cancelled.resolve));
  await using member = await connectFake({ streams: { [KEEP_ALIVE]: flood } });
  assert.equal(await renew(3_600_000)(member.connection), 60);
  await cancelled.promise;
});
