import assert from 'node:assert/strict';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { CHART } from '../support/kubernetes/chart.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { apply } from '../support/kubernetes/pods.ts';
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

/** The columns EXIT and SUMMARY of a Job in `kubectl etcd-upkeep runs`. */
async function readRow(job: string): Promise<string[]> {
  const env = { ...api.env, PATH: `${bin}:${process.env.PATH}` };
  const table = await runProgram(join(REPOSITORY, 'bin/kubectl-etcd_upkeep'), ['runs', '-n', 'ops'], { env });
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
