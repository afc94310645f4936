import assert from 'node:assert/strict';
import { symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { CHART } from '../support/kubernetes/chart.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { CONTROL_PLANE } from '../support/kubernetes/kubeadm.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { startComponent } from '../support/process/component.ts';
import { helm, kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { createNamespaces, startServer } from './server.ts';

// Where a real scheduler puts the pods of recover.sh and of a drill, with backups in a bucket. The nodes have no kubelet, so no pod starts.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const server = stack.use(await startServer(['--disable-admission-plugins=TaintNodesByCondition']));
const { api } = server;
stack.use(await startControllers(api, ['--controllers=*,-node-lifecycle-controller']));
const { path: home } = stack.use(await scratchFolder('home'));
await symlink(await kubernetes('kubectl'), join(home, 'kubectl'));
await symlink(await helm(), join(home, 'helm'));

const LINUX = { 'kubernetes.io/os': 'linux' };
const CONTROL_PLANE_NODES = ['cp-1', 'cp-2', 'cp-3'];

await apply(
  api,
  ...CONTROL_PLANE_NODES.map((name) => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels: { ...LINUX, [CONTROL_PLANE]: '' } },
    spec: { taints: [{ key: CONTROL_PLANE, effect: 'NoSchedule' }] },
    status: { capacity: { cpu: '64', memory: '256Gi', pods: '110' } },
  })),
);
await createNamespaces(api, 'ops');
const VALUES = 'suspend=true,clusterName=production,backup.store=s3://bucket,drill.enabled=true';
await server.helm('4.3', 'ops', 'install', 'upkeep', CHART, `--set=${VALUES}`);
await writeFile(join(home, 'my key.txt'), 'not read');

const kubectl = (...args: string[]) => api.kubectl('--namespace=ops', ...args);

/** Returns the node of a component's only pod, or why it has none. Then it deletes the pod. */
async function findNode(component: string): Promise<string> {
  const selector = `--selector=app.kubernetes.io/component=${component}`;
  const output = '--output=jsonpath={.items[*].spec.nodeName}{.items[*].status.conditions[*].message}';
  let node = '';
  await waitUntil(`the scheduler has seen the pod of ${component}`, async () => {
    node = await kubectl('get', 'pods', selector, output);
    return node !== '';
  });
  await kubectl('delete', 'jobs,pods', selector, '--force');
  return node;
}

async function scheduleDrill(): Promise<string> {
  await kubectl('create', 'job', 'drill', '--from=cronjob/upkeep-etcd-upkeep-drill');
  return findNode('drill');
}

async function scheduleRecovery(): Promise<string> {
  const env = { ...api.env, HOME: home, PATH: `${home}:${process.env.PATH}` };
  const options = ['--release', 'upkeep', '-n', 'ops', '--identity', join(home, 'my key.txt')];
  const script = join(REPOSITORY, 'docs/browse/recover.sh');
  await using _ = startComponent('recover', ['bash', script, 'start', ...options], home, env);
  return await findNode('browse');
}

test('without workers, recover.sh and a drill get a control-plane node', async () => {
  for (const node of [await scheduleRecovery(), await scheduleDrill()])
    assert.ok(CONTROL_PLANE_NODES.includes(node), node);
});

test('they prefer a worker, even a much smaller one', async () => {
  const status = { capacity: { cpu: '2', memory: '4Gi', pods: '110' } };
  await apply(api, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'worker', labels: LINUX }, status });
  assert.deepEqual([await scheduleRecovery(), await scheduleDrill()], ['worker', 'worker']);
});
