import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { type ApiServer, startApiServer } from '../support/kubernetes/apiserver.ts';
import { type CronJob, getCronJob, render } from '../support/kubernetes/chart.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { CONTROL_PLANE } from '../support/kubernetes/kubeadm.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { waitUntil } from '../support/util/wait.ts';

/** The chart's pods with a real scheduler and real controllers. The nodes have no kubelet, so no pod ever starts. */

const namespace = 'kube-system';
const CHECK_EVERY_SECONDS = 600;

interface Pod {
  metadata: { name: string; deletionTimestamp?: string };
  spec: {
    nodeName?: string;
    containers: [{ resources: { requests: { cpu: string; memory: string } } }];
  };
  status: { conditions?: object[] };
}

async function startKubernetes(values: object = {}) {
  await using stack = new AsyncDisposableStack();
  const etcd = stack.use(await startCluster());
  // Nothing taints the nodes for their missing kubelet.
  const extraArgs = ['--disable-admission-plugins=TaintNodesByCondition'];
  const api = stack.use(await startApiServer({ etcd, extraArgs }));
  stack.use(await startControllers(api, ['--controllers=*,-node-lifecycle-controller']));
  const manifests = await render({ values });
  await apply(api, ...manifests.filter(({ kind }) => kind === 'ServiceAccount'));
  await addNode(api, 'cp-1');
  return Object.assign(stack.move(), { api, manifests });
}

const addNode = (api: ApiServer, name: string): Promise<void> =>
  apply(api, {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels: { [CONTROL_PLANE]: '', 'kubernetes.io/os': 'linux' } },
    status: { capacity: { cpu: '2', memory: '2Gi', pods: '110' } },
  });

const buildJob = ({ spec }: CronJob, name: string) => ({
  apiVersion: 'batch/v1',
  kind: 'Job',
  metadata: { name, namespace },
  spec: spec.jobTemplate.spec,
});

const buildApplication = (cpu: string) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'application', namespace },
  spec: {
    serviceAccountName: 'etcd-upkeep',
    containers: [{ name: 'main', image: 'none', resources: { requests: { cpu, memory: '1Gi' } } }],
  },
});

async function listPods(api: ApiServer, prefix: string): Promise<Pod[]> {
  const pods: Pod[] = JSON.parse(
    await api.kubectl('get', `--raw=/api/v1/namespaces/${namespace}/pods`),
  ).items;
  return pods.filter(({ metadata }) => metadata.name.startsWith(prefix));
}

/** Creates objects with one pod each, and waits until the scheduler has placed or refused all of those. */
async function schedule(api: ApiServer, prefix: string, ...objects: object[]): Promise<Pod[]> {
  await apply(api, ...objects);
  let pods: Pod[] = [];
  await waitUntil(`the scheduler has seen ${prefix}`, async () => {
    pods = (await listPods(api, prefix)).filter(({ status }) => status.conditions);
    return pods.length >= objects.length;
  });
  return pods;
}

/** The checks that exist together, however long they fail to start: Kubernetes ends the older ones at their deadline. */
function pileUpChecks(api: ApiServer, guard: CronJob): Promise<Pod[]> {
  const length = Math.ceil(guard.spec.jobTemplate.spec.activeDeadlineSeconds / CHECK_EVERY_SECONDS);
  return schedule(api, 'check', ...Array.from({ length }, (_, at) => buildJob(guard, `check-${at}`)));
}

const sum = (pods: Pod[], resource: 'cpu' | 'memory'): number =>
  pods.reduce(
    (all, { spec }) => all + Number.parseInt(spec.containers[0].resources.requests[resource], 10),
    0,
  );

const formatRequests = (pods: Pod[]): string =>
  `${pods.length} pods request ${sum(pods, 'cpu')}m and ${sum(pods, 'memory')}Mi`;

const listEvicted = async (api: ApiServer): Promise<string[]> =>
  (await listPods(api, '')).flatMap(({ metadata }) => (metadata.deletionTimestamp ? metadata.name : []));

test('pods that never start reserve little, evict nothing, and leave room for a corrected run', async (t) => {
  await using cluster = await startKubernetes();
  const { api, manifests } = cluster;
  await schedule(api, 'application', buildApplication('1550m'));
  const checks = await pileUpChecks(api, getCronJob(manifests, 'guard'));
  const stuck = [...checks, ...(await schedule(api, 'run', buildJob(getCronJob(manifests), 'run')))];
  t.diagnostic(formatRequests(stuck));
  assert.ok(sum(stuck, 'cpu') <= 400 && sum(stuck, 'memory') <= 512, formatRequests(stuck));

  const [corrected] = await schedule(api, 'corrected', buildJob(getCronJob(manifests), 'corrected'));
  assert.equal(corrected?.spec.nodeName, 'cp-1');
  assert.deepEqual(await listEvicted(api), []);
});

test('checks that do not fit on a full node wait', async () => {
  await using cluster = await startKubernetes();
  const { api, manifests } = cluster;
  await schedule(api, 'application', buildApplication('1990m'));
  const checks = await pileUpChecks(api, getCronJob(manifests, 'guard'));
  assert.equal(checks.filter(({ spec }) => spec.nodeName).length, 2);
  assert.deepEqual(await listEvicted(api), []);
});

test("control: with a run's requests and priority, the checks evict the application", async (t) => {
  const requests = { cpu: '100m', memory: '192Mi' };
  await using cluster = await startKubernetes({
    guard: { requests, priorityClassName: 'system-cluster-critical' },
  });
  const { api, manifests } = cluster;
  await schedule(api, 'application', buildApplication('1550m'));
  t.diagnostic(formatRequests(await pileUpChecks(api, getCronJob(manifests, 'guard'))));
  await waitUntil('an eviction', async () => (await listEvicted(api)).includes('application'));
});

test('later checks leave an unfinished one alone, and move to another node if its node dies', async () => {
  await using cluster = await startKubernetes();
  const { api, manifests } = cluster;
  const guard = getCronJob(manifests, 'guard');
  // The first check starts at once. A Job is named after its minute, so the others come one per minute.
  guard.spec.schedule = '@every 3s';
  const listOn = async (node: string) =>
    (await listPods(api, '')).filter(({ spec }) => spec.nodeName === node);
  await apply(api, guard);
  await waitUntil('a second check', async () => (await listOn('cp-1')).length >= 2);
  assert.deepEqual(await listEvicted(api), []);

  await api.kubectl('taint', 'node', 'cp-1', 'node.kubernetes.io/unreachable:NoSchedule');
  await addNode(api, 'cp-2');
  await waitUntil('a check on the other node', async () => (await listOn('cp-2')).length > 0);
});
