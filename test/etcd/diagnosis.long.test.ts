import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fillUntilFull } from '../support/etcd/fill.ts';
import { assertCommandEnded, runJson } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { MIB } from '../support/util/units.ts';
import { waitUntil } from '../support/util/wait.ts';
import { startFakeNode } from './restore/fake-node.ts';
import { runRestore } from './restore/run-restore.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { assertMentions } from '../support/util/mentions.ts';

const SMALL = {
  COMPACTION_RETENTION: '10',
  DEFRAG_MIN_RECLAIM: '1Mi',
  DEFRAG_MIN_DB_SIZE: '1Mi',
  DEFRAG_WAIT: '0s',
};

for (const remedy of ['promote', 'remove'])
  test(`a full learner is named, and the remedy "${remedy}" ends NOSPACE`, async () => {
    await using cluster = await startCluster({ quotaBytes: 16 * MIB });
    const learner = await cluster.addMember({ learner: true });
    await fillUntilFull(cluster, { keys: 4, overwrites: 200, valueBytes: 65_536 });
    await waitUntil('the learner is full', async () => (await learner.status()).dbSize >= 16 * MIB);
    const voter = cluster.member(0);
    const store = `file://${join(cluster.folder, 'backups')}`;
    const env = { ...SMALL, ETCDCTL_ENDPOINTS: voter.clientUrl, BACKUP_STORE: store };
    const advice = `etcdctl member ${remedy} ${learner.id}`;

    assertMentions((await runJson(['status'], env, 5)).steps.disarm.reason, advice);
    const refused = assertRunEnded(await runJob(env), 5, 'partial');
    assertSteps(refused, { defragment: 'done', disarm: ['refused', 'learner-full'] });
    // If the learner's size is unknown, only its alarm shows that it is full.
    const unseen = assertRunEnded(await runJob({ ...env, DISCOVER_MEMBERS: 'false' }), 5, 'partial');
    assertSteps(unseen, { disarm: ['failed', 'learner-full'] });
    for (const { steps } of [refused, unseen]) assertMentions(steps.disarm.reason, advice);

    await voter.etcdctl('member', remedy, learner.id);
    assertSteps(assertRunEnded(await runJob(env), 0, 'ok'), { disarm: 'done' });
    await voter.etcdctl('put', 'key', 'value');
  });

for (const version of ['3.5', '3.6'] as const)
  test(`idle members of etcd ${version} are compared after a compaction and a restart of one`, async () => {
    await using cluster = await startCluster({ version, size: 3 });
    for (const key of ['kept', 'kept', 'deleted']) await cluster.etcdctl('put', key, 'value');
    await cluster.etcdctl('del', 'deleted');
    await cluster.etcdctl('compact', '5', '--physical');
    await cluster.restart(cluster.member(1));
    await cluster.leader();
    const run = await runJob({ ...cluster.env, BACKUP_STORE: `file://${join(cluster.folder, 'backups')}` });
    assert.deepEqual(assertRunEnded(run, 0, 'nothing-needed').warnings, []);
    assert.ok(!run.lines.some(hasMessage('hash of the backup not compared')));
  });

test('with a password and without authentication, restore warns and succeeds', async () => {
  await using node = await startFakeNode();
  const file = join(node.root, 'saved.db');
  await node.etcdctl('snapshot', 'save', file);
  const args = [file, '--replace-healthy', '--yes', '--root', node.root];
  const env = { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'unused password' };
  const { stderr } = assertCommandEnded(await runRestore(node.root, args, env), 0);
  assertMentions(stderr, '[etcd-auth-disabled]');
});
