import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { after, test } from 'node:test';
import { CHART } from '../support/kubernetes/chart.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { guardProcess } from '../support/process/process-guard.ts';
import { runProgram } from '../support/process/run-program.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { createNamespaces, startServer } from './server.ts';

// Jobs without a pod, with real controllers. There is no kubelet, so the test ends a pod through its status.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const server = stack.use(await startServer());
const { api } = server;
stack.use(await startControllers(api));
const { path: bin } = stack.use(await scratchFolder('bin'));
await symlink(await kubernetes('kubectl'), join(bin, 'kubectl'));
await createNamespaces(api, 'ops');

const kubectl = (...args: string[]) => api.kubectl('--namespace=ops', ...args);
const install = (...flags: string[]) =>
  server.helm('4.3', 'ops', 'upgrade', '--install', 'etcd-upkeep', CHART, '--set=suspend=true', ...flags);
const createJob = (name: string) => kubectl('create', 'job', name, '--from=cronjob/etcd-upkeep');

async function waitForPod(job: string): Promise<string> {
  const find = () => kubectl('get', 'pods', `--selector=job-name=${job}`, '--output=name');
  await waitUntil(`a pod of ${job}`, async () => (await find()) !== '');
  return (await find()).trim();
}

const PLUGIN = join(REPOSITORY, 'bin/kubectl-etcd_upkeep');
const env = { ...api.env, PATH: `${bin}:${process.env.PATH}` };

/** The columns EXIT and SUMMARY of a Job in `kubectl etcd-upkeep runs`. */
async function readRow(job: string): Promise<string[]> {
  const table = await runProgram(PLUGIN, ['runs', '-n', 'ops'], { env });
  const rows = table.split('\n').map((line) => line.split(/ {2,}/));
  return rows.find(([, name]) => name === job)?.slice(3) ?? [];
}

test('runs shows that a Job has succeeded, even if its pod is gone', async () => {
  await install();
  await createJob('evicted');
  const pod = await waitForPod('evicted');
  await kubectl('patch', pod, '--subresource=status', '--patch={"status": {"phase": "Succeeded"}}');
  await kubectl('wait', 'job/evicted', '--for=condition=Complete', '--timeout=120s');
  await kubectl('delete', pod);
  const [exit, summary = ''] = await readRow('evicted');
  assert.deepEqual([exit, summary.includes('no pod')], ['0', false]);
});

async function endPod(job: string, status: object): Promise<string> {
  const pod = await waitForPod(job);
  await kubectl('patch', pod, '--subresource=status', `--patch=${JSON.stringify({ status })}`);
  return pod;
}

test('runs shows an earlier attempt that the Job has not counted', async () => {
  await createJob('retried');
  await waitForPod('retried');
  assert.doesNotMatch(String(await readRow('retried')), /earlier attempt/);
  await sleep(11_000); // the gap that shows the attempt
  const conditions = [{ type: 'DisruptionTarget', status: 'True' }];
  await kubectl('delete', await endPod('retried', { phase: 'Failed', conditions }));
  await waitForPod('retried');
  assert.match(String(await readRow('retried')), /earlier attempt/);
});

const listStatusJobs = async () =>
  JSON.parse(await kubectl('get', 'jobs', '--selector=etcd-upkeep/command=status', '--output=json')).items;

/** What the plugin tells `status` of the last drill, without its time. */
async function readLastDrill(...flags: string[]): Promise<string> {
  const plugin = spawn(PLUGIN, ['status', '-n', 'ops', ...flags], { env, stdio: 'ignore' });
  guardProcess(plugin);
  await waitUntil('a Job of status', async () => (await listStatusJobs()).length > 0);
  const variables: { name: string; value: string }[] = (await listStatusJobs())[0].spec.template.spec
    .containers[0].env;
  plugin.kill();
  await once(plugin, 'close');
  const value = variables.find(({ name }) => name === 'ETCD_UPKEEP_LAST_DRILL')?.value;
  return value?.replace(/^\S+ /, '').trim() ?? 'unknown';
}

test('status gets the result of the last drill that has ended, also after its Job is gone', async () => {
  assert.equal(await readLastDrill(), 'off');
  await install('--set=drill.enabled=true');
  const drill = (name: string) => kubectl('create', 'job', name, '--from=cronjob/etcd-upkeep-drill');
  await drill('bad');
  assert.equal(await readLastDrill(), 'none');

  const message = 'warning: "x" [config-suspicious]\netcd-upkeep: it is [a] "b" [cluster-ambiguous]\n';
  const state = { terminated: { exitCode: 2, reason: 'Error', message } };
  await endPod('bad', { phase: 'Failed', initContainerStatuses: [{ name: 'fetch', state }] });
  await kubectl('wait', 'job/bad', '--for=condition=Failed', '--timeout=120s');
  assert.equal(await readLastDrill(), 'failed cluster-ambiguous');
  assert.match(String(await readRow('bad')), /^2,drill: failed .*fetch.*\[cluster-ambiguous]$/);

  await drill('good');
  assert.equal(await readLastDrill(), 'failed cluster-ambiguous');
  await endPod('good', { phase: 'Succeeded' });
  await kubectl('wait', 'job/good', '--for=condition=Complete', '--timeout=120s');
  await kubectl('wait', 'cronjob/etcd-upkeep-drill', '--for=jsonpath={.status.lastSuccessfulTime}');
  assert.equal(await readLastDrill(), 'passed');
  await kubectl('delete', 'job/good');
  assert.equal(await readLastDrill(), 'passed');

  const lastScheduleTime = new Date(Date.now() + 2000).toISOString().replace(/\.\d+/, '');
  const patch = `--patch=${JSON.stringify({ status: { lastScheduleTime } })}`;
  await kubectl('patch', 'cronjob/etcd-upkeep-drill', '--subresource=status', patch);
  assert.equal(await readLastDrill(), 'failed');

  await kubectl('create', 'role', 'few', '--verb=get,list', '--resource=cronjobs,pods,pods/log');
  await kubectl('create', 'role', 'jobs', '--verb=create,delete', '--resource=jobs');
  for (const role of ['few', 'jobs'])
    await kubectl('create', 'rolebinding', role, `--role=${role}`, '--user=few');
  assert.equal(await readLastDrill('--as=few'), 'unknown');
  await install('--set=drill.enabled=false');
});

test("runs shows a LimitRange whose default CPU limit is too low, and the manual's value helps", async () => {
  const limits = [{ type: 'Container', default: { cpu: '50m' } }];
  const metadata = { name: 'small', namespace: 'ops' };
  await apply(api, { apiVersion: 'v1', kind: 'LimitRange', metadata, spec: { limits } });
  await install();
  await createJob('refused');
  await waitUntil('the refusal', async () =>
    String(await readRow('refused')).includes('must be less than or equal to cpu limit'),
  );
  await install('--set=resources.limits.cpu=100m');
  await createJob('limited');
  await waitForPod('limited');
});
