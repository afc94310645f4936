import assert from 'node:assert/strict';
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { DAMAGES } from './damages.ts';
import type { FakeNode } from './fake-node.ts';
import { confirmOn, forgetPeers, loseDisk, saveSnapshot, startInteractiveRestore } from './operator.ts';
import { countWrites, cutPower, judge, WRITES } from './power-cut.ts';

// etcd comes back while the operator reads the plan.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const one = stack.use(await cutPower());
const three = stack.use(await cutPower({ size: 3 }));
const [first = assert.fail(), second = assert.fail(), third = assert.fail()] = three.nodes;
const wipe = (member: string) => rm(member, { recursive: true });

async function boot(...nodes: FakeNode[]): Promise<void> {
  for (const node of nodes) node.resume();
  for (const node of nodes) await node.untilHealthy();
}

/** @returns whether the restore has begun to stop the node */
async function confirmAfter(node: FakeNode, args: string[], event: () => Promise<unknown>): Promise<boolean> {
  await using terminal = await startInteractiveRestore(node, ...args);
  while ((await terminal.expect(/\[1\]:|Type yes:/)) === '[1]:') await terminal.answer(/^/, '');
  await event();
  await terminal.answer(/^/, 'yes');
  if ((await terminal.expect(/stopping|\[restore-cluster-healthy\]/)) === 'stopping') {
    await terminal.answer(/^/, '\u0003');
    await terminal.expectExit(130);
    return true;
  }
  await terminal.expectExit(5);
  assert.deepEqual(await readdir(node.data), ['member']);
  assert.equal((await readdir(node.manifests)).length, 4);
  return false;
}

for (const [cut, args] of [
  [one, []],
  [one, ['latest']],
  [three, ['--from-member']],
  [three, ['--join']],
] as const)
  test(`${['restore', ...args].join(' ')} on ${cut.nodes.length} nodes changes nothing if kubelet was repaired`, async () => {
    await cut.reset();
    assert.equal(await confirmAfter(cut.node, [...args], () => boot(...cut.nodes)), false);
    assert.equal(await countWrites(cut.node), WRITES.all);
  });

test('a restore changes nothing if the missing data is back', async () => {
  const aside = join(one.node.root, 'aside');
  await one.reset((member) => rename(member, aside));
  const repair = () => rename(aside, join(one.node.data, 'member')).then(() => boot(one.node));
  assert.equal(await confirmAfter(one.node, ['latest'], repair), false);
});

for (const [arg, continues] of [
  ['latest', false],
  ['--join', true],
] as const)
  test(`if only the peers are back, restore ${arg} ${continues ? 'continues' : 'changes nothing'}`, async () => {
    await three.reset();
    assert.equal(await confirmAfter(first, [arg], () => boot(second, third)), continues);
  });

test('--replace-healthy replaces an etcd that has come back', async () => {
  await one.reset();
  assert.ok(await confirmAfter(one.node, ['latest', '--replace-healthy'], () => boot(one.node)));
});

test('an etcd that starts empty is replaced, also at its second start', async () => {
  await one.reset(wipe);
  assert.ok(await confirmAfter(one.node, ['latest'], () => boot(one.node)));
  await one.reset(wipe);
  assert.equal(await judge(one.node), 'works');
  await one.node.pause();
  assert.ok(await confirmAfter(one.node, ['latest'], () => boot(one.node)));
});

test('an etcd that runs empty is replaced however much it writes, but not if its data is back', async () => {
  const { node } = one;
  const [member, aside] = [join(node.data, 'member'), join(node.root, 'aside')];
  const write = async () => {
    for (let count = 0; count < 2 * WRITES.backup; count += 1) await node.etcdctl('put', 'key', 'value');
  };
  await one.reset(wipe);
  await boot(node);
  assert.ok(await confirmAfter(node, [], write));

  const repair = async () => {
    await loseDisk(node);
    await rename(aside, member);
    await boot(node);
  };
  await one.reset(() => rename(member, aside));
  await boot(node);
  assert.equal(await confirmAfter(node, [], repair), false);
});

test('--from-member does not recover a member that was emptied after its plan, and a backup then replaces it', async () => {
  await one.reset();
  assert.equal(await confirmAfter(one.node, [], () => loseDisk(one.node).then(() => boot(one.node))), false);
  await using terminal = await startInteractiveRestore(one.node, '--replace-healthy');
  await terminal.answer(/\[1\]:/, '');
  await terminal.answer(/Type yes:/, 'yes');
  await terminal.expectExit(0);
  assert.equal(await countWrites(one.node), WRITES.backup);
});

test('a snapshot file replaces an etcd that had started empty, if there is no store', async () => {
  await one.reset();
  await boot(one.node);
  const file = await saveSnapshot(one.node);
  await one.reset(wipe, () => wipe(join(one.node.root, 'var/backups')));
  assert.equal(await judge(one.node), 'works');
  await one.node.pause();
  assert.ok(await confirmAfter(one.node, [file], () => boot(one.node)));
});

test('a first node that starts empty can join, and does not prevent a restore on another node', async () => {
  for (const [node, args] of [
    [first, ['--join', second.peerUrl]],
    [second, []],
  ] as const) {
    await three.reset();
    await loseDisk(first);
    await forgetPeers(first);
    assert.ok(await confirmAfter(node, [...args], () => boot(first)));
  }
});

test('a member that has come back joins a restore that was confirmed meanwhile', async () => {
  await three.reset();
  await using terminals = new AsyncDisposableStack();
  const beginRestore = async () => {
    await boot(...three.nodes);
    await terminals.use(await confirmOn(first, 'latest', '--replace-healthy')).expect(/waiting: /);
  };
  assert.ok(await confirmAfter(second, ['--join'], beginRestore));
});

test('an etcd that comes back stalled is replaced, although 3.5 calls itself healthy', async () => {
  await using cut = await cutPower({ version: '3.5' });
  await cut.reset(DAMAGES['WAL stale']);
  assert.ok(await confirmAfter(cut.node, [], async () => assert.equal(await judge(cut.node), 'stalls')));
});
