import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertMentions } from '../support/util/mentions.ts';
import { createShop, findCommand, listNodes, startNodeDisks } from './node-disks.ts';

// Backups on the disks of three kubeadm nodes, without clusterName: the directory is named after the cluster ID. Each test continues
// with the state that the previous one has left.

const HOST_PATH = '/var/backups/unnamed';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { hosts, plane, paste } = await startNodeDisks(stack, {
  suspend: true,
  backup: { hostPath: HOST_PATH },
});

const runOn = (node: string) => paste(`kubectl etcd-upkeep run --node ${node}`);

let alarm: string;
let directory: string;

test('without clusterName, all nodes use the same directory, and an alarm names the backup on another node', async () => {
  await createShop(plane);
  await runOn('cp-2');
  const [good = ''] = /\d{8}T\d{6}Z-\d+\.db\.zst/.exec(await runOn('cp-3')) ?? assert.fail('no backup');
  await plane.kubectl('delete', 'namespace', 'shop');
  alarm = await runOn('cp-1');
  assertMentions(alarm, 'data-loss-suspected', good, 'cp-3');

  const directories = await Promise.all(hosts.map((host) => host.shell(`ls ${HOST_PATH}`)));
  assert.equal(new Set(directories).size, 1, directories.join());
  directory = String(directories[0]).trim();
  assert.match(directory, /^[\da-f]+$/);
});

test("list shows each node's directory as it is named on the node, not in the pod", async () => {
  const listed = await paste('kubectl etcd-upkeep list');
  assert.deepEqual(listNodes(listed), ['cp-1', 'cp-3', 'cp-2']);
  assert.deepEqual(
    listed.match(/(?<=^cp-\d: .* in )\/\S+$/gm),
    hosts.map(() => `${HOST_PATH}/${directory}`),
  );
});

test('without clusterName, the printed command ends the alarm on all nodes', async () => {
  await paste(findCommand(alarm, 'kubectl etcd-upkeep release'));
  for (const node of ['cp-2', 'cp-1']) assert.doesNotMatch(await runOn(node), /data-loss-suspected/);
});
