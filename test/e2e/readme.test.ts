import assert from 'node:assert/strict';
import { chmod, readdir } from 'node:fs/promises';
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
import { waitForJob } from './release.ts';

/** Types the commands of the README, and those for a failed run. Only the image, etcd's address and Job names are replaced. */

const ONE_RETRY = { spec: { jobTemplate: { spec: { backoffLimit: 1 } } } };
const DENIED = 'store-access-denied';

const parseResult = (output: string) => JSON.parse(output.slice(output.indexOf('{')));

test('helm and plain kubectl install the chart, start a run, and lead from a failed run to a good one', async (t) => {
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
  const store = join(node.backups, 'etcd-upkeep');
  assert.equal((await readSingleBackup(store)).manifest.name, backup);
  assertMentions(await type(findCommands('README.md', 'kubectl -n kube-system logs')), backup);

  // The pod has no capabilities, so the mode also applies to root. One retry gives the Job a second pod.
  await chmod(store, 0o000);
  await type(`kubectl -n kube-system patch cronjob etcd-upkeep -p '${JSON.stringify(ONE_RETRY)}'`);
  const startRun = findCommands('docs/operations.md', 'kubectl -n kube-system create job');
  assertMentions(await type(startRun), '"exitCode":4');

  const follow = (start: string, end = '') =>
    type(findCommands('docs/troubleshooting.md', start).replace('JOB', 'manual-1') + end);
  // For a moment, the status is FailureTarget.
  assert.match(await follow('kubectl -n kube-system get jobs'), /^manual-1 +Fail/m);
  const attempts = (await follow('kubectl -n kube-system get pods')).trim().split('\n');
  assert.deepEqual(
    attempts.map((attempt) => parseResult(attempt).errorCode),
    [DENIED, DENIED],
  );
  assertMentions(read('docs/codes.md'), `| \`${DENIED}\` |`);
  assertMentions(await follow('kubectl -n kube-system logs'), DENIED);
  assertMentions(await follow('helm test', ' || echo "code $?"'), DENIED, 'code 1');

  await chmod(store, 0o700);
  await follow('helm test');
  assert.equal(parseResult(await type(startRun.replaceAll('manual-1', 'manual-2'))).exitCode, 0);

  // The way that the advice to start a run with a variable names.
  const create = 'kubectl -n kube-system create job --from=cronjob/etcd-upkeep manual-2';
  await type(findCommands('docs/operations.md', create).replace('manual-2', 'manual-3'));
  await waitForJob(node, 'manual-3');
  const log = await type('kubectl -n kube-system logs job/manual-3');
  const report = JSON.parse(log.trim().split('\n').at(-1) ?? '');
  assert.deepEqual([report.exitCode, report.steps.compact.status], [0, 'done'], log);
  assert.partialDeepStrictEqual(report.compaction, { window: 0, windowFrom: 'COMPACTION_RETENTION' });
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
