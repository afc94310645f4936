import assert from 'node:assert/strict';
import { readdir, rm } from 'node:fs/promises';
import { after, test } from 'node:test';
import { waitUntil } from '../../support/util/wait.ts';
import { DAMAGES } from './damages.ts';
import {
  assertOneCluster,
  confirmOn,
  failOn,
  forgetPeers,
  KEY,
  readKey,
  restoreOn,
  restorePaused,
} from './operator.ts';
import { countWrites, cutPower, judge, takeProposal, WRITES } from './power-cut.ts';

// Three members after a power cut.

const cut = await cutPower({ size: 3 });
const { node, nodes, reset } = cut;
const [, second = assert.fail(), third = assert.fail()] = nodes;
after(() => cut[Symbol.asyncDispose]());

test('if all databases are stale, one member recovers every write while the others keep crashing', async () => {
  await reset(DAMAGES['db stale']);
  assert.deepEqual(await Promise.all(nodes.map(judge)), ['crashes', 'crashes', 'crashes']);
  await takeProposal(node);
  await Promise.all([second, third].map((one) => restoreOn(one, '--join', '--yes')));
  await assertOneCluster(nodes, '');
  assert.equal(await countWrites(third), WRITES.all);
});

test('a database without any WAL still becomes the successor of its cluster', async () => {
  await reset(DAMAGES['WAL missing']);
  assert.partialDeepStrictEqual(await takeProposal(node), { source: 'database', writes: WRITES.database });
  assert.equal(JSON.parse(await readKey(node, 'etcd-upkeep/restore/lineage')).predecessors.length, 1);
  await Promise.all([second, third].map((one) => restorePaused(one, '--join', '--yes')));
  await assertOneCluster(nodes, '');
});

test('a lost terminal stops the new etcd, and the advice keeps the writes of a cluster that comes back', async () => {
  await reset();
  await DAMAGES['WAL altered'](`${node.data}/member`);
  {
    await using terminal = await confirmOn(node);
    await terminal.expect(/waiting for etcd/);
  }
  await waitUntil('etcd is stopped', async () => (await readdir(node.manifests)).length === 0);
  for (const one of nodes) one.resume();
  await second.untilHealthy();
  await second.etcdctl('put', KEY, 'later');

  const output = await failOn(node, 5, 'restore-second-cluster');
  assert.deepEqual(output.match(/--[a-z-]+/g), ['--undo', '--join', '--replace-healthy']);
  await restoreOn(node, '--undo');
  await restoreOn(node, '--join', '--yes');
  await assertOneCluster(nodes, 'later');
});

for (const version of ['3.5', '3.6'] as const)
  test(`with stale WALs, etcd ${version} forms a quorum that applies nothing, and a database replaces it`, async () => {
    await using stalled = await cutPower({ size: 3, version });
    await stalled.reset(DAMAGES['WAL stale']);
    assert.deepEqual(await Promise.all(stalled.nodes.map(judge)), ['stalls', 'stalls', 'stalls']);
    await using terminal = await confirmOn(stalled.node);
    const advice = (await terminal.expect(/(?<=waiting: .*)--join .*\n/)).trim().split(' ');
    await Promise.all(stalled.nodes.slice(1).map((one) => restoreOn(one, ...advice, '--yes')));
    await terminal.expectExit(0);
    await restoreOn(stalled.node, '--accept');
    await assertOneCluster(stalled.nodes, '');
    assert.equal(await countWrites(stalled.node), WRITES.database);
  });

test('if all nodes start on an empty directory, a later node names that directory and the first node', async () => {
  await reset((member) => rm(member, { recursive: true }));
  await forgetPeers(node);
  await second.editManifest((text) =>
    text.replace(/^( *)- --name=.*/m, '$&\n$1- --initial-cluster-state=existing'),
  );
  assert.deepEqual([await judge(node), await judge(second)], ['works', 'crashes']);
  await second.pause();
  assert.match(
    await failOn(second, 2, 'not-confirmed', '--join'),
    /\/var\/log\/pods[^]*\/var\/lib\/etcd.*\ncp-1/,
  );
});
