import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { callGateway } from '../../support/etcd/gateway.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { MIB } from '../../support/util/units.ts';
import { DAMAGES, PREFIX } from './damages.ts';
import { type FakeNode, startFakeNode } from './fake-node.ts';
import { backUp, fillNode } from './operator.ts';
import { takeProposal } from './power-cut.ts';

// A member loses its WAL while etcd has an alarm. It has one write that the backup lacks.

async function recoverWith(alarm: string, raise: (node: FakeNode) => Promise<unknown>) {
  await using node = await startFakeNode({ flags: { 'quota-backend-bytes': 4 * MIB } });
  await backUp(node);
  await node.etcdctl('put', `${PREFIX}0`, 'later');
  await raise(node);
  assertMentions(await node.etcdctl('alarm', 'list'), alarm);
  await node.pause();
  await DAMAGES['WAL missing'](join(node.data, 'member'));
  return await takeProposal(node);
}

test('a full database is proposed, and keeps its writes', async () => {
  const result = await recoverWith('NOSPACE', (node) => fillNode(node, MIB / 4, () => 'large'));
  assert.partialDeepStrictEqual(result, { source: 'database', writes: 1 });
});

test('a backup comes before a database for which etcd has raised CORRUPT', async () => {
  const result = await recoverWith('CORRUPT', async (node) => {
    const [, memberID] =
      /"ID" : (\d+)/.exec(await node.etcdctl('member', 'list', '--write-out=fields')) ?? [];
    const body = { action: 'ACTIVATE', alarm: 'CORRUPT', memberID };
    await callGateway(node.clientUrl, {}, 'maintenance/alarm', { body });
  });
  assert.partialDeepStrictEqual(result, { source: 'backup', writes: 0 });
});
