import assert from 'node:assert/strict';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { callGateway } from '../../support/etcd/gateway.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { type FakeNode, startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  backUp,
  CONFIRM_PROMPT,
  confirmOn,
  failOn,
  forgetPeers,
  KEY,
  loseDisk,
  restoreOn,
  restorePaused,
  resumeWhenStopped,
  startInteractiveRestore,
} from './operator.ts';

/** cp-1 and cp-2 lose their data, and cp-1 starts an empty cluster, as kubeadm's first node does. The operator is on cp-2. */

/** @param keepsId as with kubeadm, whose other members have joined the first one */
async function startAccident(stack: AsyncDisposableStack, keepsId: boolean) {
  const { nodes, node } = stack.use(await startFakeCluster(3));
  const [emptied, broken, third] = [node(0), node(1), node(2)];
  await forgetPeers(emptied);
  async function startEmpty(): Promise<void> {
    await loseDisk(emptied);
    emptied.resume();
    await emptied.untilHealthy();
  }
  if (keepsId) {
    for (const one of [broken, third]) await loseDisk(one);
    await startEmpty();
    for (const one of [broken, third]) await restorePaused(one, '--join', emptied.peerUrl, '--yes');
  }
  // kubeadm's second node does not name the third.
  const earlier = [emptied, broken].map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();

  await backUp(broken); // The empty cluster will overtake this one.
  for (let count = 0; count < 30; count += 1) await third.etcdctl('put', KEY, 'then');
  const backup = await backUp(broken);
  await third.etcdctl('put', KEY, 'now');
  await loseDisk(broken);
  await broken.editManifest((text) => text.replace(/--initial-cluster=\S+/, `--initial-cluster=${earlier}`));
  // With the same IDs, cp-3 takes the empty member over if it is the leader, or campaigns first.
  await emptied.pause('SIGKILL');
  await waitUntil(
    'cp-3 has no leader',
    async () => !(await callGateway(third.clientUrl, {}, 'maintenance/status')).leader,
  );
  third.signalEtcd('SIGSTOP');
  await startEmpty();
  third.signalEtcd('SIGCONT');
  for (let count = 0; count < 15; count += 1) await emptied.etcdctl('put', 'other', 'new');
  return { nodes, emptied, broken, third, backup };
}

async function assertRefused(node: FakeNode, evidence: string): Promise<void> {
  await using terminal = await startInteractiveRestore(node);
  await terminal.expect(/restore-newer-data|Proposed/);
  assertMentions(await terminal.expectExit(5), 'restore-newer-data', evidence, '--replace-healthy');
}

test('a cluster that is behind the newest backup is not proposed, and the advice restores that backup', async () => {
  await using stack = new AsyncDisposableStack();
  const { nodes, emptied, broken, third, backup } = await startAccident(stack, false);
  await loseDisk(third);
  await failOn(broken, 5, 'restore-newer-data', 'latest', '--yes');
  await assertRefused(broken, backup);

  await using terminal = await startInteractiveRestore(broken, '--replace-healthy');
  await terminal.answer(/\[1\]/, '');
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  await resumeWhenStopped(broken);
  await restoreOn(emptied, '--join', broken.peerUrl, '--yes');
  await terminal.expectExit(0);
  await restoreOn(broken, '--accept');
  await restorePaused(third, '--join', '--yes');
  await assertOneCluster(nodes, 'then');
});

test('if cp-3 has kept its data, the advice leads to that, also without a backup on this node', async () => {
  await using stack = new AsyncDisposableStack();
  const { nodes, emptied, broken, third, backup } = await startAccident(stack, true);
  await failOn(broken, 5, 'restore-newer-data', 'latest', '--yes');
  await assertRefused(broken, backup);
  await rm(join(broken.root, 'var/backups'), { recursive: true });
  await assertRefused(broken, 'cp-3');

  await using terminal = await startInteractiveRestore(broken, '--replace-healthy');
  await terminal.answer(/cp-3[^]*--from-member --replace-healthy[^]*\byes\b/, 'yes');
  await resumeWhenStopped(broken);
  await using recovering = await confirmOn(third, '--from-member', '--replace-healthy');
  await restoreOn(emptied, '--join', third.peerUrl, '--yes');
  await recovering.expectExit(0);
  await terminal.expectExit(0);
  for (const node of [third, broken]) await restoreOn(node, '--accept');
  await assertOneCluster(nodes, 'now');

  for (const [node, state] of [
    [broken, /cannot be used/],
    [third, /revision \d+/],
  ] as const) {
    await using undoing = await startInteractiveRestore(node, '--undo');
    await undoing.answer(CONFIRM_PROMPT, 'no');
    assert.match((await undoing.expectExit(4)).replaceAll(/\s+/g, ' '), state);
  }
});

test('the plan for a backup names cp-3, which the emptied node does not know, and its advice keeps all data', async () => {
  await using stack = new AsyncDisposableStack();
  const { nodes, emptied, broken, third } = await startAccident(stack, true);
  await cp(join(broken.root, 'var/backups'), join(emptied.root, 'var/backups'), { recursive: true });
  await using terminal = await startInteractiveRestore(emptied, 'latest', '--replace-healthy');
  await terminal.answer(CONFIRM_PROMPT, 'no');
  assert.match(await terminal.expectExit(4), /cp-3 .* newer data/);

  await using refused = await startInteractiveRestore(third);
  assertMentions((await refused.expectExit(5)).replaceAll(/\s+/g, ' '), '--from-member --replace-healthy');
  await using recovering = await confirmOn(third, '--from-member', '--replace-healthy');
  await restoreOn(emptied, '--join', third.peerUrl, '--yes');
  await recovering.expectExit(0);
  await restoreOn(third, '--accept');
  await restorePaused(broken, '--join', '--yes');
  await assertOneCluster(nodes, 'now');
});

test('cp-3 is also proposed if cp-1 stays down', async () => {
  await using stack = new AsyncDisposableStack();
  const { emptied, broken } = await startAccident(stack, true);
  await loseDisk(emptied);
  await using terminal = await startInteractiveRestore(broken);
  await terminal.answer(/cp-3[^]*--from-member[^]*\byes\b/, 'no');
  await terminal.expectExit(4);
});
