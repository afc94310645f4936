import assert from 'node:assert/strict';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { CHART, render } from '../support/kubernetes/chart.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { runProgram } from '../support/process/run-program.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { startServer } from './server.ts';
import { ALL_KINDS } from './values.ts';

for (const [given, ttl] of [
  [undefined, undefined],
  [null, undefined],
  ['', undefined],
  [0, 0],
  [2_592_000, 2_592_000],
  [' 0600 ', 600],
])
  test(`ttlSecondsAfterFinished: ${JSON.stringify(given)} is for runs, backups and drills, and not for the first Job`, async () => {
    const backup = { ...ALL_KINDS.backup, schedule: '@hourly' };
    const values = { ...ALL_KINDS, guard: {}, backup, runOnInstall: true, ttlSecondsAfterFinished: given };
    const jobs = (await render({ values })).filter(({ kind }) => kind.endsWith('Job')).map(Object);
    const found = jobs.map(({ kind, metadata, spec }) => [
      kind === 'Job' ? 'first' : (/backup|drill|guard|browse/.exec(metadata.name)?.[0] ?? 'run'),
      (spec.jobTemplate?.spec ?? spec).ttlSecondsAfterFinished,
    ]);
    const expected = { run: ttl, backup: ttl, drill: ttl, guard: 1800, browse: 600, first: undefined };
    assert.deepEqual(Object.fromEntries(found), expected);
  });

test("a TTL deletes a new failed Job, and the manual's command deletes only failed ones", async () => {
  await using server = await startServer();
  await using _controllers = await startControllers(server.api);
  const kubectl = async (...args: string[]) => (await server.api.kubectl('-n=kube-system', ...args)).trim();
  const install = (values: string) =>
    server.helm(
      '4.3',
      'kube-system',
      'upgrade',
      '--install',
      'etcd-upkeep',
      CHART,
      '--set=suspend=true',
      values,
    );
  const listJobs = () => kubectl('get', 'jobs', '-o=jsonpath={.items[*].metadata.name}');

  /** There is no kubelet, so the test sets the pod's phase. */
  async function createJob(name: string, phase: string): Promise<void> {
    await kubectl('create', 'job', name, '--from=cronjob/etcd-upkeep');
    const findPod = () => kubectl('get', 'pods', `-l=job-name=${name}`, '-o=name');
    await waitUntil('the Job has a pod', async () => (await findPod()) !== '');
    await kubectl('patch', await findPod(), '--subresource=status', `-p={"status":{"phase":"${phase}"}}`);
  }

  await install('--set=backoffLimit=0');
  for (const phase of ['Failed', 'Running', 'Succeeded']) await createJob(phase.toLowerCase(), phase);
  await kubectl('wait', 'job/failed', '--for=condition=Failed');
  await install('--set=backoffLimit=0,ttlSecondsAfterFinished=1');
  await createJob('expiring', 'Failed');
  await waitUntil('the Job has expired', async () => (await listJobs()) === 'failed running succeeded');

  await using programs = await scratchFolder('programs');
  await symlink(await kubernetes('kubectl'), join(programs.path, 'kubectl'));
  const [, command = ''] = /### Failed Jobs.*?```sh\n(.*?)```/s.exec(read('docs/monitoring.md')) ?? [];
  const env = { ...server.api.env, PATH: `${programs.path}:${process.env.PATH}` };
  // The second time, there is nothing to delete.
  await runProgram('sh', ['-euc', command.repeat(2)], { env });
  assert.equal(await listJobs(), 'running succeeded');
});
