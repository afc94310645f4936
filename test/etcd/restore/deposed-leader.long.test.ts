import assert from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { readMemberData } from '../../../src/restore/data/member-data.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { PREFIX } from './damages.ts';
import { type FakeNode, startFakeCluster } from './fake-node.ts';
import { countWrites, takeProposal } from './power-cut.ts';
import { findLeader } from './quorum-loss.ts';

/** The leader needs time to accept the puts before it steps down. */
const FLAGS = { 'snapshot-count': 20, 'snapshot-catchup-entries': 5, 'election-timeout': 4000 };

const put = (node: FakeNode, name: string) =>
  callGateway(node.clientUrl, {}, 'kv/put', { body: { key: btoa(PREFIX + name) } });

for (const [state, expected] of Object.entries({
  reverted: { source: 'database', writes: 5 },
  current: { source: 'member', writes: 45 },
}))
  test(`a deposed leader with a ${state} database gets none of the puts that a snapshot has replaced`, async () => {
    await using cluster = await startFakeCluster(3, { flags: FLAGS });
    const leader = await findLeader(cluster.nodes);
    const others = cluster.nodes.filter((node) => node !== leader);
    const [member, earlier] = [join(leader.data, 'member'), join(leader.root, 'earlier.db')];
    for (let count = 0; count < 5; count += 1) await put(leader, `before-${count}`);
    await callGateway(leader.clientUrl, {}, 'maintenance/hash');

    await Promise.all(others.map((node) => node.pause('SIGKILL')));
    void Promise.allSettled(Array.from({ length: 100 }, (_, count) => put(leader, `discarded-${count}`)));
    await waitUntil(
      'the WAL has the puts',
      async () => ((await readMemberData(member)).data?.wal.pendingEntries ?? 0) >= 100,
    );
    await leader.pause('SIGKILL');
    await copyFile(join(member, 'snap/db'), earlier);

    for (const node of others) node.resume();
    for (const node of others) await node.untilHealthy();
    const successor = await findLeader(others);
    for (let count = 0; count < 40; count += 1) await put(successor, `after-${count}`);
    leader.resume();
    await leader.untilHealthy();
    assert.equal(await countWrites(leader), 45);

    await Promise.all(cluster.nodes.map((node) => node.pause('SIGKILL')));
    if (state === 'reverted') await copyFile(earlier, join(member, 'snap/db'));
    const { source, writes } = await takeProposal(leader);
    assert.deepEqual({ source, writes }, expected);
  });
