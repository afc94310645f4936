import assert from 'node:assert/strict';
import { cp, readdir, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { ageBackup } from '../../support/backups/age-backup.ts';
import { applyTwice, loseWrites } from '../../support/etcd/lost-data.ts';
import { assertCommandEnded, getPrintedCode, runCommand } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { listAdvised } from '../../support/run/diverged.ts';
import { getReport } from '../../support/run/report.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { etcdutl } from '../../support/tools/tools.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { type FakeNode, startFakeCluster, startFakeNode } from './fake-node.ts';
import { age, damage, getStore, inheritEnv, putKeys, runOn, showList } from './node-disks.ts';
import * as operator from './operator.ts';
import { findAdvised, stopEtcd, toMember } from './operator.ts';
import { runRestore } from './run-restore.ts';

// A restore chooses no source by itself if better data is or may be elsewhere, and takes the one that the operator names.

const { KEY, backUp, buildNodeEnv, failOn, readKey, restoreOn, restorePaused } = operator;
const runUnnamed = (node: FakeNode) => backUp(node, { NODE_NAME: node.name, CLUSTER_NAME: '' });

/** Leaves the data only on the third node, which is stopped. The others start empty, and apply more entries than it has. */
async function emptyMajority(cluster: Awaited<ReturnType<typeof startFakeCluster>>): Promise<void> {
  const [first, second, good] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await putKeys(first, 600);
  await first.etcdctl('put', KEY, 'now');
  const file = await operator.saveSnapshot(first);
  const members = cluster.nodes.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
  for (const node of cluster.nodes) await operator.loseDisk(node);
  for (const { name, peerUrl, data } of cluster.nodes) {
    const flags = [
      `--name=${name}`,
      `--initial-cluster=${members}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
    await runProgram(await etcdutl(), ['snapshot', 'restore', file, `--data-dir=${data}`, ...flags]);
  }
  for (const node of cluster.nodes) node.resume();
  for (const node of cluster.nodes) await node.untilHealthy();
  await stopEtcd(good);
  for (const node of [first, second]) await operator.loseDisk(node);
  for (const node of [first, second]) node.resume();
  await first.untilHealthy();
  await putKeys(first, 400);
}

test('the only member with the data does not join an empty majority that has applied more entries', async () => {
  await using cluster = await startFakeCluster(3);
  await emptyMajority(cluster);
  await using joining = await operator.confirmOn(cluster.node(2), '--join');
  await joining.expect(/--join \S+ --replace-healthy/);
  joining.interrupt();
  await joining.expectExit(130);
});

test('the advice to the only member with the data replaces such a majority', async () => {
  await using cluster = await startFakeCluster(3);
  await emptyMajority(cluster);
  const [first, second, good] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const refusal = await failOn(good, 5, 'restore-newer-data', 'latest', '--yes');
  await Promise.all([
    restoreOn(good, ...findAdvised(refusal, '--from-member'), '--yes', '--start'),
    ...[first, second].map((node) => restoreOn(node, '--join', ...operator.FORCE)),
  ]);
  await operator.assertOneCluster(cluster.nodes, 'now');
});

describe('with backups on node disks', { concurrency: 1 }, () => {
  test('an overdue backup is restored only by its name if etcd is down', async () => {
    await using cluster = await startFakeCluster(3);
    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    await first.etcdctl('put', KEY, 'old');
    const old = await age(second, await runOn(second));
    await first.etcdctl('put', KEY, 'last night');
    await runOn(third);
    await cp(getStore(second), getStore(first), { recursive: true });
    await operator.forgetPeers(first);
    await Promise.all(cluster.nodes.map(damage));

    const refusal = await failOn(second, 5, 'restore-newer-data', 'latest', '--yes', '--start');
    assert.equal((await showList(second)).hasDefault, false);
    assert.equal((await showList(third)).hasDefault, true);
    // Only the backup tells this node that it has peers.
    assertMentions(await failOn(first, 5, 'restore-newer-data', '--yes'), old);

    const volume = join(second.root, 'mnt/backups');
    await cp(getStore(second), volume, { recursive: true });
    assert.equal((await showList(second, '--store', volume)).hasDefault, true);

    assertMentions(refusal, old);
    await restorePaused(second, old, '--yes', '--start');
    assert.equal(await readKey(second), 'old');
  });

  test('the node with the newest backup restores latest if etcd is down', async () => {
    await using cluster = await startFakeCluster(3);
    await cluster.node(0).etcdctl('put', KEY, 'last night');
    await runOn(cluster.node(0));
    await Promise.all(cluster.nodes.map(damage));
    await restorePaused(cluster.node(0), 'latest', '--yes', '--start');
    assert.equal(await readKey(cluster.node(0)), 'last night');
  });

  test('a single node that was off for a week restores latest', async () => {
    await using node = await startFakeNode();
    await node.etcdctl('put', KEY, 'old');
    await age(node, await runOn(node));
    await damage(node);
    const into = await runRestore(node.root, ['latest', '--into', join(node.root, 'into')], inheritEnv(node));
    assert.equal(assertCommandEnded(into, 0).stderr, '');
    await restorePaused(node, 'latest', '--yes');
    assert.equal(await readKey(node), 'old');
  });

  test('a reinstalled node sends the restore to a node that then takes its own backup', async () => {
    await using cluster = await startFakeCluster(3);
    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    for (const { name } of cluster.nodes) await first.etcdctl('put', `/registry/minions/${name}`, 'node');
    await first.etcdctl('put', KEY, 'older');
    const older = await runOn(second);
    await first.etcdctl('put', KEY, 'last night');
    await runOn(first);
    await rm(getStore(first), { recursive: true });
    await first.etcdctl('del', '/registry/minions/cp-1');
    await first.etcdctl('put', '/registry/minions/cp-1', 'node');

    assertMentions(await failOn(first, 5, 'restore-newer-data', 'latest', ...operator.FORCE), 'cp-2', older);
    assert.equal((await showList(second, '--replace-healthy')).hasDefault, true);
    await Promise.all([
      restoreOn(second, 'latest', ...operator.FORCE, '--start'),
      ...[first, third].map((node) => restoreOn(node, '--join', ...operator.FORCE)),
    ]);
    await operator.assertOneCluster(cluster.nodes, 'older');
  });

  test("after a long outage, latest works if a second store gets all nodes' backups", async () => {
    await using cluster = await startFakeCluster(3);
    await using server = await startS3();
    const [first, second] = [cluster.node(0), cluster.node(1)];
    const share = join(first.root, 'share');
    for (const node of [first, second]) {
      const name = await runOn(node, { BACKUP_COPY_STORE: share });
      await ageBackup(join(share, 'prod'), name, 9);
      await age(node, name);
    }
    const disk = join(second.root, 'disk');
    await cp(getStore(second), disk, { recursive: true });
    const bucket = { BACKUP_COPY_STORE: `s3://${server.bucket}`, ...toCopyEnv(server.env()) };
    assertCommandEnded(await runCommand(['copy'], { ...buildNodeEnv(second), ...bucket }), 0);
    await Promise.all(cluster.nodes.map(damage));

    const codes = [];
    for (const [node, copy] of [
      [first, { BACKUP_COPY_STORE: share }],
      [second, { BACKUP_COPY_STORE: share }],
      [second, bucket],
      [second, { BACKUP_COPY_STORE: disk }],
      [second, { BACKUP_COPY_STORE: join(disk, 'not-mounted') }],
    ] as const) {
      // Without --yes and a terminal, a restore ends at its prompt.
      const result = await runRestore(node.root, ['latest', '--root', node.root], {
        ...inheritEnv(node),
        ...copy,
      });
      codes.push(
        getPrintedCode(result) === 'restore-newer-data' ? 'refused' : /^BACKUP /m.test(result.stdout),
      );
    }
    assert.deepEqual(codes, [true, true, true, 'refused', 'refused']);
  });

  test('the advice of a refusal works together with --cluster', async () => {
    await using cluster = await startFakeCluster(3);
    const [first, second] = [cluster.node(0), cluster.node(1)];
    await second.etcdctl('put', KEY, 'old');
    await runOn(second, { CLUSTER_NAME: 'other' });
    const older = await runOn(second, { CLUSTER_NAME: 'site' });
    await runOn(first, { CLUSTER_NAME: 'site' });
    const flags = ['--cluster', 'site', ...operator.FORCE, '--start'];
    assertMentions(await failOn(second, 5, 'restore-newer-data', 'latest', ...flags), older);
    await Promise.all([
      restoreOn(second, older, ...flags),
      ...[first, cluster.node(2)].map((node) => restoreOn(node, '--join', ...operator.FORCE)),
    ]);
    await operator.assertOneCluster(cluster.nodes, 'old');
  });

  test("after a restore has changed the directory's name, the advice on every node leads to the newest backup", async () => {
    await using cluster = await startFakeCluster(3);
    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    const replaceFirst = (...args: string[]) =>
      Promise.all([
        restoreOn(first, ...args, ...operator.FORCE, '--start'),
        ...[second, third].map((node) => restoreOn(node, '--join', ...operator.FORCE)),
      ]);
    await first.etcdctl('put', KEY, 'old');
    await runUnnamed(second);
    await runUnnamed(first);
    const [replaced = ''] = await readdir(getStore(first));
    await replaceFirst('latest');
    await operator.assertOneCluster(cluster.nodes, 'old');
    await runUnnamed(third);
    await first.etcdctl('put', KEY, 'last night');
    const newest = await runUnnamed(first);
    await first.etcdctl('put', KEY, 'now');

    await failOn(first, 2, 'cluster-ambiguous', 'latest', ...operator.FORCE);
    const refusals = [
      await failOn(first, 5, 'restore-newer-data', 'latest', '--cluster', replaced, ...operator.FORCE),
      await failOn(second, 5, 'restore-newer-data', 'latest', ...operator.FORCE),
    ];
    const advice = /--cluster \w+/.exec(refusals.join())?.[0] ?? assert.fail(refusals.join());
    for (const refusal of refusals) assertMentions(refusal, first.name, newest, advice);
    assertMentions(
      await failOn(third, 5, 'restore-newer-data', 'latest', ...operator.FORCE),
      first.name,
      newest,
    );
    await replaceFirst('latest', ...advice.split(' '));
    await operator.assertOneCluster(cluster.nodes, 'last night');
  });

  test('a node whose store cannot be read is not sent to a node with an older backup', async () => {
    await using cluster = await startFakeCluster(3);
    const node = cluster.node(0);
    await runOn(cluster.node(1));
    await runOn(node);
    const directory = join(getStore(node), 'prod');
    await rename(directory, join(node.root, 'moved'));
    await symlink(join(node.root, 'moved'), directory);
    await failOn(node, 4, 'store-not-found', 'latest', '--cluster', 'prod', ...operator.FORCE);
  });

  test("etcd's records name the node with the newer backup, unless data was lost before it", async () => {
    await using cluster = await startFakeCluster(3);
    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    await putKeys(first, 300);
    const older = await runOn(second);
    const newer = await runOn(first);

    const list = await showList(second, '--replace-healthy');
    assert.equal(list.hasDefault, false);
    assertMentions(list.output, 'cp-1', newer);
    assertMentions(await failOn(second, 5, 'restore-newer-data', ...operator.FORCE), 'cp-1', newer, older);
    assertMentions(await failOn(third, 5, 'restore-newer-data', ...operator.FORCE), 'cp-1', newer);
    assert.equal((await showList(first, '--replace-healthy')).hasDefault, true);

    await first.etcdctl('del', '--prefix', '/key/');
    await runOn(second);
    assert.equal((await showList(first, '--replace-healthy')).hasDefault, true);
    await runOn(first);
    await runOn(third);
    assert.equal((await showList(first, '--replace-healthy')).hasDefault, true);
  });

  test('after a loss, the refusal of latest names the last good backup on every node', async () => {
    await using cluster = await startFakeCluster(3);
    const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    await putKeys(first, 300);
    const good = await runOn(first);
    await first.etcdctl('del', '--prefix', '/key/');
    await runOn(first);
    await runOn(second);
    for (const node of [first, third])
      assertMentions(await failOn(node, 5, 'restore-newer-data', ...operator.FORCE), good, 'cp-1');
  });

  test("a newer backup of the emptied cluster does not displace another node's good one", async () => {
    await using cluster = await startFakeCluster(3);
    const [first, second] = [cluster.node(0), cluster.node(1)];
    await putKeys(first, 300);
    await runOn(second);
    await runOn(first);
    for (const node of cluster.nodes) await operator.loseDisk(node);
    for (const node of cluster.nodes) node.resume();
    for (const node of cluster.nodes) await node.untilHealthy();
    await runOn(second);
    assert.equal((await showList(first, '--replace-healthy')).hasDefault, true);
  });
});

async function startWithOddMember(fault: typeof applyTwice, runner: number) {
  const cluster = await startFakeCluster(3);
  const odd = cluster.node(2);
  await odd.etcdctl('put', KEY, 'now');
  await runOn(odd);
  await fault(toMember(odd), () => putKeys(odd, 20));
  const node = cluster.node(runner);
  const env = { ETCDCTL_ENDPOINTS: node.clientUrl, NODE_NAME: node.name, ...buildNodeEnv(node) };
  const report = getReport(await runJob(env));
  assert.deepEqual(listAdvised(report), [odd.name]);
  return { ...cluster, odd, report };
}

describe('after a run has named the odd member', { concurrency: 1 }, () => {
  for (const [what, fault, runner] of [
    ['ahead, and the run was on its node', applyTwice, 2],
    ['ahead, and the run was on another node', applyTwice, 0],
    ['behind', loseWrites, 2],
  ] as const)
    test(`its data is taken only with --from-member if it is ${what}`, async () => {
      await using cluster = await startWithOddMember(fault, runner);
      for (const node of cluster.nodes.slice(0, 2)) await node.pause('SIGKILL');
      const { output } = await showList(cluster.odd);
      const printed = await restoreOn(
        cluster.odd,
        ...findAdvised(output, '--from-member'),
        '--yes',
        '--start',
      );
      assertMentions(printed, 'differed');
      assert.equal(await readKey(cluster.odd), 'now');
    });

  test('no backup is the default if it is the only survivor, and has newer writes', async () => {
    await using cluster = await startWithOddMember(loseWrites, 2);
    await putKeys(cluster.node(0), 100);
    for (const node of cluster.nodes.slice(0, 2)) await node.pause('SIGKILL');
    assert.equal((await showList(cluster.odd)).hasDefault, false);
  });

  test('a good member is not proposed either, and its peer with the higher revision must stop first', async () => {
    await using cluster = await startWithOddMember(applyTwice, 0);
    const good = cluster.node(0);
    await good.etcdctl('put', KEY, 'later');
    await cluster.node(1).pause('SIGKILL');
    await stopEtcd(good);
    const { output, hasDefault } = await showList(good);
    assert.equal(hasDefault, false);
    const advised = [...findAdvised(output, '--from-member'), '--yes', '--start'];
    assertMentions(await failOn(good, 5, 'restore-newer-data', ...advised), cluster.odd.name);
    await stopEtcd(cluster.odd);
    await restoreOn(good, ...advised);
    assert.equal(await readKey(good), 'later');
  });

  test('a member is proposed again once a run has found no difference', async () => {
    await using cluster = await startWithOddMember(applyTwice, 2);
    const { odd, report } = cluster;
    await stopEtcd(odd);
    await restoreOn(odd, ...findAdvised(report.problems.join('\n'), '--join'), '--yes');
    await operator.assertOneCluster(cluster.nodes, 'now');
    await runOn(cluster.node(0));
    await odd.etcdctl('put', KEY, 'later');
    for (const node of cluster.nodes.slice(0, 2)) await node.pause('SIGKILL');
    await using terminal = await operator.confirmOn(odd);
    await terminal.expectExit(0);
    assert.equal(await readKey(odd), 'later');
  });
});

test('--from-member refuses a newer peer, although a run has outvoted it', async () => {
  await using cluster = await startFakeCluster(3);
  const [behind, other, ahead] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await applyTwice(toMember(ahead), () => putKeys(ahead, 20));
  const store = join(behind.root, 'mnt/backups');
  await backUp(behind, { BACKUP_STORE: store });
  await other.pause('SIGKILL');
  await stopEtcd(behind);
  const args = ['--from-member', '--store', store, '--yes', '--start'];
  assertMentions(await failOn(behind, 5, 'restore-newer-data', ...args), ahead.name);
});

test('no member is proposed if the run without a majority was on another node', async () => {
  await using cluster = await startFakeCluster(3);
  const [first, odd] = [cluster.node(0), cluster.node(1)];
  await runOn(odd);
  await applyTwice(toMember(odd), () => putKeys(odd, 20));
  await damage(cluster.node(2));
  await runOn(first, { ETCDCTL_DIAL_TIMEOUT: '1s' });
  await odd.etcdctl('put', KEY, 'later');
  await first.pause('SIGKILL');
  assert.equal((await showList(odd)).hasDefault, false);
});

test('after a run without a majority, a member is taken only with --from-member', async () => {
  await using cluster = await startFakeCluster(3);
  const [first, odd] = [cluster.node(0), cluster.node(1)];
  await applyTwice(toMember(odd), () => putKeys(odd, 20));
  await damage(cluster.node(2));
  await backUp(odd, { ETCDCTL_DIAL_TIMEOUT: '1s' });
  await odd.etcdctl('put', KEY, 'later');
  await first.pause('SIGKILL');

  const { output, hasDefault } = await showList(odd);
  assert.equal(hasDefault, false);
  await restoreOn(odd, ...findAdvised(output, '--from-member'), '--yes', '--start');
  assert.equal(await readKey(odd), 'later');
});

test("after a run without a majority, latest names another node's newer backup", async () => {
  await using cluster = await startFakeCluster(3);
  const [first, odd, absent] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await loseWrites(toMember(odd), () => putKeys(odd, 20));
  await absent.pause();
  await backUp(first, { NODE_NAME: first.name, ETCDCTL_DIAL_TIMEOUT: '1s' });
  absent.resume();
  await absent.untilHealthy();
  const newer = await runOn(absent);
  assertMentions(await failOn(first, 5, 'restore-newer-data', 'latest', ...operator.FORCE), newer);
});

test('a backup from while no majority agreed is restored only by its name, from any store', async () => {
  await using cluster = await startFakeCluster(3);
  const [first, odd] = [cluster.node(0), cluster.node(1)];
  await first.etcdctl('put', KEY, 'now');
  await applyTwice(toMember(odd), () => putKeys(odd, 20));
  await damage(cluster.node(2));
  const store = join(first.root, 'mnt/backups');
  const name = await backUp(first, { BACKUP_STORE: store, ETCDCTL_DIAL_TIMEOUT: '1s' });
  await Promise.all([first, odd].map(damage));

  assert.equal((await showList(first, '--store', store)).hasDefault, false);
  for (const selector of [['latest'], ['--before', '2999-01-01']])
    assertMentions(
      await failOn(first, 5, 'restore-newer-data', ...selector, '--store', store, '--yes'),
      name,
    );
  await restorePaused(first, name, '--yes', '--start', '--store', store);
  assert.equal(await readKey(first), 'now');
});
