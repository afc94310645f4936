import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { read } from '../../support/docs/pages.ts';
import { fillFreePages } from '../../support/etcd/fill.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runCommand,
  runJson,
} from '../../support/process/run-command.ts';
import { freePort } from '../../support/util/free-port.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { MIB } from '../../support/util/units.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { DAMAGES } from './damages.ts';
import { type FakeNode, startFakeCluster, startFakeNode } from './fake-node.ts';
import {
  assertOneCluster,
  backUp,
  buildNodeEnv,
  confirmOn,
  failOn,
  fillNode,
  KEY,
  loseDisk,
  restoreOn,
  restorePaused,
  resumeWhenStopped,
  startInteractiveRestore,
} from './operator.ts';
import { countWrites, cutPower, WRITES } from './power-cut.ts';

// Each test follows what `restore` or the manual advises. Those with certificates are in test/e2e/intact-data.long.test.ts.

const succeeds = (work: Promise<unknown>) =>
  work.then(
    () => true,
    () => false,
  );

const startRun = (node: FakeNode, extra = {}) =>
  runCommand(['run'], { ETCDCTL_ENDPOINTS: node.clientUrl, ...buildNodeEnv(node), ...extra });

test('after a restore, its undo and --from-member, latest works, and the undone backup can be deleted', async () => {
  await using cut = await cutPower({ size: 3 });
  const { node, nodes } = cut;
  await restorePaused(node, 'latest', '--yes', '--start');
  const undone = await backUp(node);
  const undoing = restoreOn(node, '--undo', '--yes');
  await node.untilRunning();
  for (const one of nodes) one.resume();
  await undoing;
  for (const one of nodes) await one.pause('SIGKILL');
  await restorePaused(node, '--from-member', '--yes');
  const newest = await backUp(node);

  const env = buildNodeEnv(node);
  assert.equal((await runJson(['verify', 'latest'], env)).backups[0].name, newest);
  assertMentions(await failOn(node, 2, 'not-confirmed', 'latest', '--replace-healthy'), newest);
  await assertCommandRefused(['delete', newest, '--yes'], env, 4, 'backup-protected');
  assertCommandEnded(await runCommand(['delete', undone, '--yes'], env), 0);
});

test('an operator who begins on the node with broken pages is led to the member with every write', async () => {
  await using cut = await cutPower({ size: 3 });
  const [broken = assert.fail(), intact = assert.fail(), third = assert.fail()] = cut.nodes;
  await DAMAGES['db with a page referenced twice'](join(broken.data, 'member'), '');
  await using first = await startInteractiveRestore(broken);
  await first.answer(/\[1\]:/, '');
  assert.match(await first.expect(/.*\n+.*Type yes:/), /etcd-upkeep restore.*\bno\b/);
  await using compared = await startInteractiveRestore(intact);
  const revision = await compared.expect(/revision \d+, and WAL entries: \d+/);
  await compared.answer(/Type yes:/, 'no');
  await compared.expectExit(4);

  // The operator restores the backup anyway.
  await first.answer(/^/, 'yes');
  await resumeWhenStopped(broken);
  await first.expectExit(0);
  const plan = await failOn(intact, 2, 'not-confirmed', '--join');
  assert.match(plan, new RegExp(`${revision}.* UTC`));
  const [advice] = /--from-member \S+/.exec(plan) ?? assert.fail(plan);
  await using second = await confirmOn(intact, ...advice.split(' '));
  await resumeWhenStopped(intact);
  const [joinArgs] = /--join.*/.exec(await second.expect(/waiting: .*\n/)) ?? assert.fail();
  await restoreOn(broken, ...joinArgs.split(' '), '--yes');
  await second.expectExit(0);
  await restorePaused(third, '--join', '--yes');
  for (const node of cut.nodes) assert.equal(await countWrites(node), WRITES.all);
});

test('a node with a new address joins after the removal that it prints', async () => {
  await using cluster = await startFakeCluster(3);
  const moved = cluster.node(2);
  await moved.pause();
  await cluster.node(0).untilHealthy();
  await cluster.node(0).etcdctl('put', KEY, 'now');
  const [oldUrl, peerUrl] = [moved.peerUrl, `http://127.0.0.1:${await freePort()}`];
  await moved.editManifest((text) => text.replaceAll(oldUrl, peerUrl));

  await using terminal = await confirmOn(moved, '--join', '--accept');
  await resumeWhenStopped(moved);
  const line = await terminal.expect(/unhealthy cluster.*\n/);
  assertMentions(line, oldUrl);
  const [command] = /member remove \w+/.exec(line) ?? assert.fail(line);
  await cluster.node(0).etcdctl(...command.split(' '));
  await terminal.expectExit(0);
  await assertOneCluster([cluster.node(0), cluster.node(1), { ...moved, peerUrl }], 'now');
});

test('a learner that runs becomes a voting member by the command in the manual', async () => {
  await using cluster = await startFakeCluster(3);
  const [good, learner] = [cluster.node(0), cluster.node(2)];
  const findId = async () => /^\w+(?=.*cp-3)/m.exec(await good.etcdctl('member', 'list'))?.[0] ?? '';
  const change = (...args: string[]) => waitUntil(args.join(' '), () => succeeds(good.etcdctl(...args)));
  await good.etcdctl('put', KEY, 'now');
  const oldId = await findId();
  await loseDisk(learner);
  await change('member', 'remove', oldId);
  await change('member', 'add', learner.name, '--learner', `--peer-urls=${learner.peerUrl}`);
  await learner.editManifest((text) =>
    text.replace('--unsafe-no-fsync=true', '--initial-cluster-state=existing'),
  );
  learner.resume();
  await waitUntil('the learner runs', async () => Boolean(await findId()));

  const [, command = ''] =
    /^\| Runs etcd .*`etcdctl (.*?) ID`/m.exec(read('docs/troubleshooting.md')) ?? assert.fail();
  await change(...command.split(' '), await findId());
  await assertOneCluster(cluster.nodes, 'now');
});

test('at NOSPACE, restore points to a run, after which etcd accepts writes', async () => {
  await using node = await startFakeNode({ flags: { 'quota-backend-bytes': 16 * MIB } });
  await fillNode(node, MIB / 4, () => KEY);
  assertMentions(await failOn(node, 5, 'restore-cluster-healthy'), 'NOSPACE', 'etcd-upkeep run');
  assertCommandEnded(await startRun(node), 0);
  await node.etcdctl('put', KEY, 'now');
  assert.doesNotMatch(await failOn(node, 5, 'restore-cluster-healthy'), /NOSPACE/);
});

for (const cause of ['history', 'live data'])
  test(`if ${cause} fills the restored member again, the steps in the manual let a waiting join finish`, async () => {
    const quota = 8 * MIB;
    await using cluster = await startFakeCluster(3, {
      flags: { 'quota-backend-bytes': quota, 'backend-batch-limit': 1 },
    });
    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    const nameKey = (round: string) => (index: number) =>
      cause === 'history' ? 'same' : `${round}-${index}`;
    await first.etcdctl('put', KEY, 'now');
    await fillNode(first, 16_000, nameKey('before'));
    for (const node of cluster.nodes) await node.pause('SIGKILL');
    await restorePaused(first, '--from-member', '--yes');
    await fillNode(first, 16_000, nameKey('after'));
    if (cause === 'live data')
      await fillFreePages(first, quota, (pass) => fillNode(first, 3000, nameKey(`small-${pass}`)));
    await using joining = await confirmOn(second, '--join', '--accept');
    await resumeWhenStopped(second);
    await joining.expect(/has the alarm NOSPACE.*troubleshooting.md#a-join-waits-at-nospace/);

    if (cause === 'live data') {
      assertMentions(assertCommandEnded(await startRun(first), 5).stdout, 'etcd-still-full');
      for (const node of [second, third, first])
        await node.editManifest((text) => text.replace(`bytes=${quota}`, `bytes=${4 * quota}`));
      await first.endPod('etcd');
      await waitUntil('etcd has restarted', () => succeeds(first.etcdctl('get', KEY)));
    }
    assertCommandEnded(await startRun(first, { QUOTA_BYTES: '' }), 0);
    await joining.expectExit(0);
    await restorePaused(third, '--join', '--yes');
    await assertOneCluster(cluster.nodes, 'now');
  });

test('the prompt of --undo gives a revision only for data that can be recovered', async () => {
  await using cut = await cutPower();
  const { node } = cut;
  assert.doesNotMatch(await restorePaused(node, 'latest', '--yes'), /--accept/);
  const old = join(node.data, (await readdir(node.data)).find((name) => name.startsWith('member-')) ?? '');
  await DAMAGES['WAL altered'](old);
  assert.match(await failOn(node, 2, 'not-confirmed', '--undo'), /revision \d+/);
  await DAMAGES['db with a page referenced twice'](old, '');
  assert.doesNotMatch(await failOn(node, 2, 'not-confirmed', '--undo'), /revision \d+/);
});
