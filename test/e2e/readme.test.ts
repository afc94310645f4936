import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { findCommands, read } from '../support/docs/pages.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { startNode } from '../support/kubernetes/node.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { IMAGE } from './images.ts';
import { openShell } from './plugin.ts';

/** Types the commands of the README. Only the image and etcd's address are replaced. */

const parseResult = (output: string) => JSON.parse(output.slice(output.indexOf('{')));

test('helm and plain kubectl install the chart, start a run, and show its result, also if it fails', async (t) => {
  await using node = await startNode();
  const type = await openShell(node, await node.makeFolder('checkout'));
  const [repository, tag] = IMAGE.split(':');
  await type(
    findCommands('README.md', 'docker build')
      .replace(/^docker .*\n/, '')
      .replace(/repository=\S+/, `repository=${repository}`)
      .replace(/tag=\S+/, `tag=${tag}`),
  );
  const output = await type(findCommands('README.md', 'kubectl -n kube-system create job'));
  t.diagnostic(output);
  const { summary, backup } = parseResult(output);
  assertMentions(read('README.md'), summary.slice(0, -1));
  assert.equal((await readSingleBackup(join(node.backups, 'etcd-upkeep'))).manifest.name, backup);
  assertMentions(await type(findCommands('README.md', 'kubectl -n kube-system logs')), backup);

  await type('kubectl -n kube-system set env cronjob/etcd-upkeep COMPACTION_RETENTION=wrong');
  const failed = await type(findCommands('docs/operations.md', 'kubectl -n kube-system create job'));
  assert.equal(parseResult(failed).exitCode, 2);
});

test('against a plain etcd, the dry run changes nothing, and the next command takes a backup', async () => {
  await using etcd = await startCluster();
  await etcd.etcdctl('put', 'a', 'b');
  const env = plainEnv({ HOME: etcd.folder, npm_config_update_notifier: 'false' });
  const type = (script: string) => runProgram('bash', ['-ec', script], { cwd: REPOSITORY, env });
  const dryRun = findCommands('README.md', 'export').replace('http://127.0.0.1:2379', etcd.endpoints);
  const store = join(etcd.folder, 'etcd-backups');

  await type(dryRun);
  assert.deepEqual([await readdir(store), (await etcd.member(0).status()).revision], [[], 2]);
  await type(dryRun + findCommands('README.md', 'npm start'));
  await readSingleBackup(store);
});
