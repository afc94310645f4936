import assert from 'node:assert/strict';
import { mkdir, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { read } from '../../support/docs/pages.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { DAMAGES } from './damages.ts';
import { type FakeNode, STATIC_PODS } from './fake-node.ts';
import {
  assertOneCluster,
  confirmOn,
  failOn,
  forgetPeers,
  KEY,
  loseDisk,
  restorePaused,
  saveSnapshot,
  startInteractiveRestore,
} from './operator.ts';
import { countWrites, cutPower, judge, takeProposal, WRITES } from './power-cut.ts';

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

/**
 * @param refusal what the error must match, if there is one
 * @returns whether the restore has begun to stop the node
 */
async function confirmAfter(
  node: FakeNode,
  args: string[],
  event: () => Promise<unknown>,
  refusal = /\[restore-cluster-healthy\]/,
): Promise<boolean> {
  await using terminal = await startInteractiveRestore(node, ...args);
  while ((await terminal.expect(/\[1\]:|Type yes:/)) === '[1]:') await terminal.answer(/^/, '');
  await event();
  await terminal.answer(/^/, 'yes');
  if ((await terminal.expect(/stopping|etcd-upkeep: /)) === 'stopping') {
    await terminal.answer(/^/, '\u0003');
    await terminal.expectExit(130);
    return true;
  }
  assert.match(await terminal.expectExit(5), refusal);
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

for (const args of [[], ['--from-member']])
  test(`${['restore', ...args].join(' ')} does not recover a member that was emptied after its plan, and its advice restores a backup`, async () => {
    await one.reset();
    const empty = () => loseDisk(one.node).then(() => boot(one.node));
    const advice = /run etcd-upkeep restore without --from-member \[restore-cluster-healthy\]/;
    assert.equal(await confirmAfter(one.node, args, empty, advice), false);
    const { source, writes } = await takeProposal(one.node);
    assert.deepEqual([source, writes], ['backup', WRITES.backup]);
  });

test('if --from-member finds an etcd that runs empty, a backup replaces it with --replace-healthy', async () => {
  await one.reset(wipe);
  await boot(one.node);
  assert.match(
    await failOn(one.node, 5, 'restore-cluster-healthy', '--from-member'),
    /backup with --replace-healthy/,
  );
  await using terminal = await confirmOn(one.node, 'latest', '--replace-healthy');
  await terminal.expectExit(0);
  assert.equal(await countWrites(one.node), WRITES.backup);
});

test('a refused --join points to the steps that replace a member', async () => {
  await three.reset();
  const advice = /troubleshooting.md#replace-a-member \[restore-cluster-healthy\]/;
  assert.equal(await confirmAfter(first, ['--join'], () => boot(...three.nodes), advice), false);
  await first.etcdctl('put', KEY, 'now');
  const [, steps = ''] =
    /### Replace a member.*?```console\n(.*?)```/s.exec(read('docs/troubleshooting.md')) ?? [];
  await runProgram('sh', ['-euc', steps.replaceAll('/etc/', `${first.root}/etc/`)]);
  await first.untilRunning(...STATIC_PODS.slice(1));
  await using terminal = await confirmOn(first, '--join');
  await terminal.expectExit(0);
  await assertOneCluster(three.nodes, 'now');
});

const MISCONFIGURED = /\[restore-node-misconfigured\]/;
const setDataPath = (node: FakeNode, path: string) =>
  node.editManifest((text) => text.replaceAll('/var/lib/etcd', path));

for (const [args, hasRestarted] of [
  [[], true],
  [[], false],
  [['latest', '--replace-healthy'], true],
] as const)
  test(`${['restore', ...args].join(' ')} changes nothing if a wrong data path was corrected, ${hasRestarted ? 'after' : 'before'} etcd restarts`, async () => {
    const { node } = one;
    const right = join(node.root, 'var/lib/other');
    await one.reset(() => rename(node.data, right));
    await boot(node);
    const restart = () => node.pause().then(() => boot(node));
    const correct = () => setDataPath(node, '/var/lib/other').then(hasRestarted ? restart : undefined);
    assert.equal(await confirmAfter(node, [...args], correct, MISCONFIGURED), false);
    if (!hasRestarted) await restart();
    assert.equal(await countWrites(node), WRITES.all);
    await failOn(node, 5, 'restore-cluster-healthy');
    assert.deepEqual(await readdir(right), ['member']);
  });

test('if the corrected path has no data either, a new restore fills it', async () => {
  const { node } = one;
  await one.reset(wipe);
  await boot(node);
  const correct = () =>
    node
      .pause()
      .then(() => setDataPath(node, '/var/lib/other'))
      .then(() => boot(node));
  assert.equal(await confirmAfter(node, [], correct, MISCONFIGURED), false);
  await using terminal = await startInteractiveRestore(node);
  await terminal.answer(/\[1\]:/, '');
  await terminal.answer(/Type yes:/, 'yes');
  await terminal.expectExit(0);
  assert.equal(await countWrites(node), WRITES.backup);
});

test('another name for the same data directory is no change', async () => {
  await one.reset();
  await symlink('etcd', join(one.node.root, 'var/lib/link'));
  assert.ok(await confirmAfter(one.node, ['latest'], () => setDataPath(one.node, '/var/lib/link')));
});

test('a disk that was mounted during the prompt is not touched', async () => {
  const { node } = one;
  await one.reset(wipe);
  await using terminal = await startInteractiveRestore(node, 'latest');
  await terminal.expect(/Type yes:/);
  await using _disk = await mountTmpfs(node.data, 'mode=700');
  await mkdir(join(node.data, 'restore'));
  await writeFile(join(node.data, 'restore/notes'), '');
  await terminal.answer(/^/, 'yes');
  assert.match(await terminal.expectExit(5), MISCONFIGURED);
  assert.deepEqual(await readdir(node.data, { recursive: true }), ['restore', 'restore/notes']);
});

test('--undo changes nothing if the data path was changed during its prompt', async () => {
  const { node } = one;
  await one.reset();
  await restorePaused(node, 'latest', '--yes');
  const before = await readdir(node.data);
  await using terminal = await startInteractiveRestore(node, '--undo');
  await terminal.expect(/Type yes:/);
  await node.editManifest((text) => text.replace(' path: /var/lib/etcd', ' path: /var/lib/other'));
  await terminal.answer(/^/, 'yes');
  assert.match(await terminal.expectExit(5), MISCONFIGURED);
  assert.deepEqual(await readdir(node.data), before);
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
