import assert from 'node:assert/strict';
import { join } from 'node:path';
import { readMemberData } from '../../../src/restore/data/member-data.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import type { FakeNode } from './fake-node.ts';

const PREFIX = '/registry/configmaps/writes/';

const isLeader = (fields: string): boolean => /"MemberID" : (\d+)\n[^]*"Leader" : \1\n/.test(fields);

/**
 * Writes through the leader, and cuts the power of all nodes right after an acknowledgement. That write is then in the
 * leader's WAL, but not in its database, and the WAL does not say that it was committed.
 */
export async function failDuringWrites(nodes: readonly FakeNode[]) {
  for (;;) {
    const failed = await writeAndFail(nodes);
    if (failed.pendingEntries > 0) return failed;
    // etcd commits its database every 100 ms, and has done so just before the failure.
    for (const node of nodes) node.resume();
    for (const node of nodes) await node.untilHealthy();
  }
}

export async function findLeader(nodes: readonly FakeNode[]): Promise<FakeNode> {
  const roles = await Promise.all(
    nodes.map((node) => node.etcdctl('endpoint', 'status', '--write-out=fields')),
  );
  return nodes[roles.findIndex(isLeader)] ?? assert.fail('there is no leader');
}

async function writeAndFail(nodes: readonly FakeNode[]) {
  const survivor = await findLeader(nodes);
  const acknowledged = 50;
  for (let index = 0; index < acknowledged; index += 1) {
    const key = Buffer.from(`${PREFIX}${index}`).toString('base64');
    await callGateway(survivor.clientUrl, {}, 'kv/put', { body: { key, value: key } });
  }
  await Promise.all(nodes.map((node) => node.pause('SIGKILL')));
  const { data } = await readMemberData(join(survivor.data, 'member'));
  return {
    survivor,
    others: nodes.filter((node) => node !== survivor),
    pendingEntries: data?.wal.pendingEntries ?? 0,
    assertNothingLost: async (node: FakeNode): Promise<void> => {
      const keys = (await node.etcdctl('get', '--prefix', '--keys-only', PREFIX)).split('\n');
      for (let index = 0; index < acknowledged; index += 1)
        assert.ok(keys.includes(`${PREFIX}${index}`), `write ${index} of ${acknowledged} is lost`);
    },
  };
}
