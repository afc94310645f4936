import assert from 'node:assert/strict';
import dns from 'node:dns/promises';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { after, describe, test } from 'node:test';
import { compareQuickly } from '../../../src/etcd/cluster/consistency.ts';
import { readMembers } from '../../../src/etcd/cluster/members.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { type ClusterClient, discover } from '../../../src/etcd/cluster/discover.ts';
import { type ClusterPki, prepareLayout } from '../../support/etcd/cluster-layout.ts';
import { type ListedMember, startFakeMember } from '../../support/etcd/fake-member.ts';
import { freePort } from '../../support/util/free-port.ts';
import { startSilentServer } from '../../support/proxies/silent-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const folder = await scratchFolder('pki');
after(() => folder[Symbol.asyncDispose]());
const { pki } = await prepareLayout(folder.path, { tls: true });

interface Access {
  pki?: ClusterPki | undefined;
  env?: Record<string, string>;
}

/** Discovers the members as a run does. A silent address takes the whole dial timeout. */
function find(endpoints: string, { pki: tls, env = {} }: Access = {}): Promise<ClusterClient> {
  const files = tls && { ETCDCTL_CACERT: tls.ca, ETCDCTL_CERT: tls.client.cert, ETCDCTL_KEY: tls.client.key };
  const { etcd } = loadConfig({ ETCDCTL_ENDPOINTS: endpoints, ETCDCTL_DIAL_TIMEOUT: '3s', ...files, ...env });
  return discover(etcd, new AbortController().signal);
}

const listed = (id: number, ...clientURLs: string[]): ListedMember => ({
  ID: String(id),
  name: `m${id}`,
  clientURLs,
});
const listProblemCodes = ({ members }: ClusterClient) => members.map(({ problem }) => problem?.code);
const unstarted = (id: number): ListedMember => ({ ID: String(id) });
const others = (count: number): ListedMember[] =>
  Array.from({ length: count }, (_, index) => unstarted(index + 2));

describe('an advertised address, with https endpoints', { concurrency: true }, () => {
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
  using client = await find(member.url);
  assert.equal(trap.connections(), 1);
  assert.deepEqual([...client.connections.keys()], ['1']);
});

test('discovery of four hundred members at dead addresses dials 64 addresses, and reports all as unreachable', async () => {
  await using traps = new AsyncDisposableStack();
  const dialed = new Set<number>();
  const dead: string[] = [];
  for (let count = 0; count < 80; count += 1) {
    const server = traps.use(createServer((socket) => dialed.add(count) && socket.destroy()));
    const port = await freePort();
    await once(server.listen(port, '127.0.0.1'), 'listening');
    dead.push(`127.0.0.1:${port}`);
  }
  const silent = Array.from({ length: 399 }, (_, index) =>
    listed(index + 2, `http://${dead[index % 80]}`, `http://${dead[(index + 1) % 80]}`),
  );
  await using member = await startFakeMember({ members: [listed(1), ...silent] });
  using client = await find(member.url);
  assert.deepEqual([...client.connections.keys()], ['1']);
  assert.equal(client.unreachable.size, 399);
  assert.equal(dialed.size, 64);
});

describe('an invalid member list', () => {
  for (const [what, members, errorCode, mentioned] of [
    ['too many members', [listed(1), ...others(500)], 'etcd-unreachable', '501'],
    ['a member twice', [listed(1), listed(2), listed(2)], 'etcd-unreachable', ''],
    ['no member at all', [], 'etcd-unreachable', ''],
    ['everybody but itself', [listed(2)], 'etcd-endpoint-unusable', ''],
    ['members without IDs', [listed(0), listed(0)], 'etcd-endpoint-unusable', 'grpc-proxy'],
  ] as const)
    test(`discovery fails at a member list with ${what}`, async () => {
      await using member = await startFakeMember({ members });
      await assert.rejects(find(member.url), {
        kind: 'unreachable',
        errorCode,
        message: new RegExp(mentioned),
      });
    });

  test('after an invalid member list, discovery uses another endpoint', async () => {
    await using liar = await startFakeMember({ members: [listed(1), ...others(500)] });
    await using member = await startFakeMember({ id: '2', members: [listed(1), listed(2)] });
    using client = await find(`${liar.url},${member.url}`);
    assert.deepEqual(
      client.members.map(({ id }) => id),
      ['1', '2'],
    );
    assertMentions(client.warnings[0]?.message, liar.url, 501);
  });
});

test('if member lists disagree, every member counts, and one that is missing from a list is unhealthy', async () => {
  await using one = await startFakeMember({ members: [listed(1), listed(2)], applied: 9 });
  const members = [listed(1), listed(2), listed(3)];
  await using two = await startFakeMember({ id: '2', members, applied: 8 });
  await using three = await startFakeMember({ id: '3', members, applied: 7 });
  using client = await find([one.url, two.url, three.url].join());
  assert.deepEqual(listProblemCodes(client), [undefined, undefined, 'cluster-changed']);
  assertMentions(client.members[2]?.problem?.message, one.url);
});

test("a member that only another member's list names is discovered too, and nothing is changed", async () => {
  await using three = await startFakeMember({ id: '3', members: [listed(1), listed(2), listed(3)] });
  const whole = [listed(1), listed(2), listed(3, three.url)];
  await using two = await startFakeMember({ id: '2', members: whole });
  await using one = await startFakeMember({ members: [listed(1), listed(2, two.url)] });
  using client = await find(one.url);
  assert.deepEqual([...client.connections.keys()], ['1', '2', '3']);
  assertMentions(client.members[2]?.problem?.message, one.url);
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
  assert.deepEqual(listProblemCodes(client), [undefined, 'cluster-changed']);
});

test('an overlong member name is truncated', async () => {
  await using member = await startFakeMember({ members: [{ ...listed(1), name: 'n'.repeat(100_000) }] });
  using client = await find(member.url);
  assert.equal(client.members[0]?.name.length, 128);
});

test('a host that is named like a gRPC scheme is resolved like any other', async (t) => {
  const lookup = t.mock.method(dns, 'lookup', async () => [{ address: '127.0.0.1', family: 4 }]);
  await assert.rejects(find(`http://unix:${await freePort()}`), { errorCode: 'etcd-unreachable' });
  assert.equal(lookup.mock.calls[0]?.arguments[0], 'unix');
});

const LEARNER = { ...listed(2), isLearner: true };

// A hash blocks writes, so it is requested only if it is compared.
for (const [what, other, consistencyCheck, isRequested] of [
  ['two voting members', listed(2), true, true],
  ['one voting member', LEARNER, true, false],
  ['two voting members and no CONSISTENCY_CHECK', listed(2), false, false],
] as const)
  test(`a hash is ${isRequested ? '' : 'not '}requested with ${what}`, async () => {
    await using member = await startFakeMember({ members: [listed(1), other] });
    using client = await find(member.url);
    const cluster = { members: await readMembers(client), leaderId: '1' };
    const { kind } = await compareQuickly(client, cluster, consistencyCheck);
    assert.equal(member.calls.includes('Maintenance/HashKV'), isRequested);
    if (!isRequested) assert.equal(kind, 'not-checked');
  });
