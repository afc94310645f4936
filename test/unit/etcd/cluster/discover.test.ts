import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { loadConfig } from '../../../../src/config/config.ts';
import { Failure } from '../../../../src/errors.ts';
import { type ClusterClient, discover } from '../../../../src/etcd/cluster/discover.ts';
import { type ClusterPki, prepareLayout } from '../../../support/etcd/cluster-layout.ts';
import { type ListedMember, startFakeMember } from '../../../support/etcd/fake-member.ts';
import { freePort } from '../../../support/util/free-port.ts';
import { startSilentServer } from '../../../support/proxies/silent-server.ts';
import { scratchFolder } from '../../../support/util/scratch-folder.ts';

const folder = await scratchFolder('pki');
after(() => folder[Symbol.asyncDispose]());
const { pki } = await prepareLayout(folder.path, { tls: true });

interface Asked {
  pki?: ClusterPki | undefined;
  env?: Record<string, string>;
}

/** Finds the members as a run does; connecting may take a second. */
function find(endpoints: string, { pki: tls, env = {} }: Asked = {}): Promise<ClusterClient> {
  const files = tls && { ETCDCTL_CACERT: tls.ca, ETCDCTL_CERT: tls.client.cert, ETCDCTL_KEY: tls.client.key };
  const { etcd } = loadConfig({ ETCDCTL_ENDPOINTS: endpoints, ETCDCTL_DIAL_TIMEOUT: '1s', ...files, ...env });
  return discover(etcd, new AbortController().signal);
}

async function secondsOf<T>(work: Promise<T>): Promise<[T, number]> {
  const begin = performance.now();
  const result = await work;
  return [result, (performance.now() - begin) / 1000];
}

const listed = (id: number, ...clientURLs: string[]): ListedMember => ({
  ID: String(id),
  name: `m${id}`,
  clientURLs,
});
const unstarted = (id: number): ListedMember => ({ ID: String(id) });
const others = (count: number): ListedMember[] =>
  Array.from({ length: count }, (_, index) => unstarted(index + 2));

const failure = (pattern: RegExp) => (error: unknown) =>
  error instanceof Failure && error.kind === 'unreachable' && pattern.test(error.message);

describe('an advertised address, with https endpoints', () => {
  const password = { ETCDCTL_USER: 'root:pw' };
  for (const [what, spell] of [
    ['http', (address: string) => `http://${address}`],
    ['http in capitals', (address: string) => `HTTP://${address}/`],
    ['no scheme', (address: string) => address],
    ["gRPC's dns:", (address: string) => `dns:${address}`],
    ["gRPC's dns:///", (address: string) => `dns:///${address}`],
    ["gRPC's ipv4:", (address: string) => `ipv4:${address}`],
  ] as const) {
    for (const env of [{}, password]) {
      const how = env === password ? 'with a password' : 'without a password';
      test(`${what}: nothing is sent to the advertised address in plaintext, ${how}`, async () => {
        await using trap = await startSilentServer();
        const members = [listed(1), listed(2, spell(trap.address))];
        await using member = await startFakeMember({ members, pki });
        using client = await find(member.url, { pki, env });
        assert.deepEqual([...client.connections.keys()], ['1']);
        assert.ok(client.unreachable.has('2'));
        assert.equal(trap.bytes().toString('latin1').includes('PRI * HTTP/2'), false);
        assert.equal(trap.connections(), what === 'no scheme' ? 1 : 0);
      });
    }
  }
});

test('a dead address that is listed eight times costs one timeout, also across members and spellings', async () => {
  await using trap = await startSilentServer();
  const dead = [`http://${trap.address}`, `http://${trap.address}/`, `HTTP://${trap.address}`, trap.address];
  const members = [listed(1, ...dead, ...dead), listed(2, ...dead), listed(3, ...dead)];
  await using member = await startFakeMember({ members });
  const [client, seconds] = await secondsOf(find(member.url));
  using _closed = client;
  assert.equal(trap.connections(), 1);
  assert.ok(seconds < 5, `took ${seconds} s`);
  assert.deepEqual([...client.connections.keys()], ['1']);
});

test('discovery of four hundred members at dead addresses takes a bounded time, and reports the rest', async () => {
  await using traps = new AsyncDisposableStack();
  const dead: string[] = [];
  for (let count = 0; count < 80; count += 1) dead.push(traps.use(await startSilentServer()).address);
  const silent = Array.from({ length: 399 }, (_, index) =>
    listed(index + 2, `http://${dead[index % 80]}`, `http://${dead[(index + 1) % 80]}`),
  );
  await using member = await startFakeMember({ members: [listed(1), ...silent] });
  const [client, seconds] = await secondsOf(find(member.url));
  using _closed = client;
  assert.deepEqual([...client.connections.keys()], ['1']);
  assert.equal(client.unreachable.size, 399);
  assert.match([...client.unreachable.values()].join('\n'), /the limit is 64 advertised URLs/);
  assert.ok(seconds < 20, `took ${seconds} s`);
});

describe('an invalid member list', () => {
  for (const [what, members, pattern] of [
    ['ten thousand members', [listed(1), ...others(9_999)], /has 10000 members, and the limit is 500/],
    ['a member twice', [listed(1), listed(2), listed(2)], /contains a member twice/],
    ['no member at all', [], /it is not a member: .* its ID, 1|the member list is empty/],
    ['everybody but itself', [listed(2)], /it is not a member: .* its ID, 1/],
    [
      'members without IDs',
      [listed(0), listed(0)],
      /grpc-proxy, not a member.*Use the members' own endpoints/,
    ],
  ] as const) {
    test(`an invalid member list (${what}): exit 3, and the error says so`, async () => {
      await using member = await startFakeMember({ members });
      await assert.rejects(find(member.url), failure(pattern));
    });
  }

  test('after an invalid member list, discovery uses another endpoint', async () => {
    await using liar = await startFakeMember({ members: [listed(1), ...others(9_999)] });
    await using member = await startFakeMember({ id: '2', members: [listed(1), listed(2)] });
    using client = await find(`${liar.url},${member.url}`);
    assert.deepEqual(
      client.members.map(({ id }) => id),
      ['1', '2'],
    );
    assert.match(client.warnings.join(), /did not respond: its member list has 10000 members/);
  });
});

test('if member lists disagree, every member counts, and one that is missing from a list is unhealthy', async () => {
  await using one = await startFakeMember({ members: [listed(1), listed(2)], applied: 9 });
  await using two = await startFakeMember({
    id: '2',
    members: [listed(1), listed(2), listed(3)],
    applied: 8,
  });
  await using three = await startFakeMember({
    id: '3',
    members: [listed(1), listed(2), listed(3)],
    applied: 7,
  });
  using client = await find([one.url, two.url, three.url].join());
  assert.deepEqual(
    client.members.map(({ id }) => id),
    ['1', '2', '3'],
  );
  assert.deepEqual(
    client.members.map(({ problem }) => problem !== undefined),
    [false, false, true],
  );
  assert.ok(client.members[2]?.problem?.includes(`not a voting member in the list from ${one.url}`));
});

test("a member that only another member's list names is discovered too, and nothing is changed", async () => {
  await using three = await startFakeMember({ id: '3', members: [listed(1), listed(2), listed(3)] });
  const whole = [listed(1), listed(2), listed(3, three.url)];
  await using two = await startFakeMember({ id: '2', members: whole });
  await using one = await startFakeMember({ members: [listed(1), listed(2, two.url)] });
  using client = await find(one.url);
  assert.deepEqual([...client.connections.keys()], ['1', '2', '3']);
  assert.ok(client.members[2]?.problem?.includes(`not a voting member in the list from ${one.url}`));
});

test('a voting member that one list has as a learner counts as voting, and is unhealthy', async () => {
  const promoted = { ...listed(2), isLearner: true };
  await using one = await startFakeMember({ members: [listed(1), listed(2)] });
  await using two = await startFakeMember({ id: '2', members: [listed(1), promoted], applied: 10 });
  using client = await find([one.url, two.url].join());
  assert.deepEqual(
    client.members.map(({ learner }) => learner),
    [false, false],
  );
  assert.match(client.members[1]?.problem ?? '', /it is not a voting member in the list from/);
});

test('an overlong member name is truncated', async () => {
  await using member = await startFakeMember({ members: [{ ...listed(1), name: 'n'.repeat(100_000) }] });
  using client = await find(member.url);
  assert.equal(client.members[0]?.name.length, 128);
});

test('a host that is named like a gRPC scheme is resolved like any other', async () => {
  await assert.rejects(
    find(`http://unix:${await freePort()}`),
    failure(/Name resolution failed for target dns:unix:\d+|EAI_AGAIN|ENOTFOUND|ECONNREFUSED/),
  );
});
