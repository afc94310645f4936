import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { type ApiServer, startApiServer } from '../support/kubernetes/apiserver.ts';
import {
  CHART,
  type Component,
  type CronJob,
  getCronJob,
  getPod,
  render,
  runHelm,
} from '../support/kubernetes/chart.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { CONTROL_PLANE } from '../support/kubernetes/kubeadm.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { DAY_MS } from '../support/util/units.ts';
import { waitUntil } from '../support/util/wait.ts';
import { omitNodeLimit } from './node-limit.ts';

/** The chart's pods with a real scheduler and real controllers. The nodes have no kubelet, so no pod ever starts. */

const namespace = 'kube-system';
const CHECK_EVERY_SECONDS = 600;

interface Pod {
  metadata: { name: string; deletionTimestamp?: string };
  spec: {
    nodeName?: string;
    priority: number;
    containers: [{ resources: { requests: { cpu: string; memory: string } } }];
  };
  status: { conditions?: object[]; nominatedNodeName?: string };
}

async function startKubernetes(pods = 110, values: object = {}) {
  await using stack = new AsyncDisposableStack();
  const etcd = stack.use(await startCluster());
  // Nothing taints the nodes for their missing kubelet.
  const extraArgs = ['--disable-admission-plugins=TaintNodesByCondition'];
  const api = stack.use(await startApiServer({ etcd, extraArgs }));
  stack.use(await startControllers(api, ['--controllers=*,-node-lifecycle-controller']));
  const manifests = await render({ values });
  await apply(api, ...manifests.filter(({ kind }) => kind === 'ServiceAccount'));
  await addNode(api, 'cp-1', pods);
  return Object.assign(stack.move(), { api, manifests });
}

const addNode = (api: ApiServer, name: string, pods = 110): Promise<void> =>
  apply(api, {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: {
      name,
      labels: { [CONTROL_PLANE]: '', 'kubernetes.io/os': 'linux', 'kubernetes.io/hostname': name },
    },
    status: { capacity: { cpu: '2', memory: '2Gi', pods: String(pods) } },
  });

const buildJob = ({ spec }: CronJob, name: string) => ({
  apiVersion: 'batch/v1',
  kind: 'Job',
  metadata: { name, namespace },
  spec: spec.jobTemplate.spec,
});

const buildApplication = (cpu: string, memory = '1Gi', name = 'application') => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace },
  spec: {
    serviceAccountName: 'etcd-upkeep',
    containers: [{ name: 'main', image: 'none', resources: { requests: { cpu, memory } } }],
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

/** Creates Jobs that exist together. By default, as many as there can be checks: Kubernetes ends older ones at their deadline. */
function pileUpJobs(
  api: ApiServer,
  cronJob: CronJob,
  length = Math.ceil(cronJob.spec.jobTemplate.spec.activeDeadlineSeconds / CHECK_EVERY_SECONDS),
): Promise<Pod[]> {
  return schedule(api, 'job', ...Array.from({ length }, (_, at) => buildJob(cronJob, `job-${at}`)));
}

const sum = (pods: Pod[], resource: 'cpu' | 'memory'): number =>
  pods.reduce(
    (all, { spec }) => all + Number.parseInt(spec.containers[0].resources.requests[resource], 10),
    0,
  );

const listScheduled = (pods: Pod[]): Pod[] => pods.filter(({ spec }) => spec.nodeName);

const formatRequests = (pods: Pod[]): string =>
  `${pods.length} pods request ${sum(pods, 'cpu')}m and ${sum(pods, 'memory')}Mi, and ${listScheduled(pods).length} have a node`;

const listEvicted = async (api: ApiServer): Promise<string[]> =>
  (await listPods(api, '')).flatMap(({ metadata }) => (metadata.deletionTimestamp ? metadata.name : []));

test('pods that never start reserve little, evict nothing, and leave room for a corrected run and check', async (t) => {
  await using cluster = await startKubernetes();
  const { api, manifests } = cluster;
  await schedule(api, 'application', buildApplication('1550m'));
  const checks = await pileUpJobs(api, getCronJob(manifests, 'guard'));
  const stuck = [...checks, ...(await schedule(api, 'run', buildJob(getCronJob(manifests), 'run')))];
  t.diagnostic(formatRequests(stuck));
  const placed = listScheduled(stuck);
  assert.ok(sum(placed, 'cpu') <= 400 && sum(placed, 'memory') <= 512, formatRequests(stuck));

  const fixed = await render({ values: { image: { repository: 'localhost/etcd-upkeep' } } });
  const jobs = [
    buildJob(getCronJob(fixed), 'fixed-run'),
    buildJob(getCronJob(fixed, 'guard'), 'fixed-check'),
  ];
  assert.equal(listScheduled(await schedule(api, 'fixed', ...jobs)).length, 2);
  assert.deepEqual(await listEvicted(api), []);
});

for (const [where, pods, cpu, values] of [
  ['a node without free CPU', 110, '2', {}],
  ['a node without a free pod slot', 1, '0', {}],
  ['a busy node, without the host network', 110, '1550m', { hostNetwork: false }],
] as const)
  test(`stuck checks evict nothing on ${where}`, async () => {
    await using cluster = await startKubernetes(pods, values);
    const { api, manifests } = cluster;
    await schedule(api, 'application', buildApplication(cpu));
    await pileUpJobs(api, getCronJob(manifests, 'guard'));
    assert.deepEqual(await listEvicted(api), []);
  });

for (const [what, limit] of Object.entries({
  'a minimum': { min: { cpu: '10m', memory: '16Mi' } },
  'a ratio': { default: { cpu: '400m' }, maxLimitRequestRatio: { cpu: '4', memory: '4' } },
}))
  test(`a LimitRange with ${what} admits checks, and stuck ones evict nothing`, async () => {
    await using cluster = await startKubernetes();
    const { api, manifests } = cluster;
    await schedule(api, 'application', buildApplication('2'));
    const spec = { limits: [{ type: 'Container', ...limit }] };
    await apply(api, { apiVersion: 'v1', kind: 'LimitRange', metadata: { name: 'strict', namespace }, spec });
    await pileUpJobs(api, getCronJob(manifests, 'guard'));
    assert.deepEqual(await listEvicted(api), []);

    await addNode(api, 'cp-2');
    await waitUntil('a check has a node', async () => listScheduled(await listPods(api, 'job')).length > 0);
  });

test("with the manual's guard.requests, one check starts on a node without free CPU, and nothing preempts it", async () => {
  await using cluster = await startKubernetes(2, { guard: { requests: { cpu: '0', memory: '0' } } });
  const { api, manifests } = cluster;
  await schedule(api, 'application', buildApplication('2'));
  const [check, ...others] = listScheduled(await pileUpJobs(api, getCronJob(manifests, 'guard')));
  assert.deepEqual([others, await listEvicted(api)], [[], []]);
  // kubelet evicts no pod with such a priority (IsCriticalPod in its pkg/kubelet/types).
  assert.ok(check && check.spec.priority >= 2e9);

  // The highest priority that an application can have. Two such pods need both slots.
  const metadata = { name: 'highest' };
  await apply(api, { apiVersion: 'scheduling.k8s.io/v1', kind: 'PriorityClass', metadata, value: 1e9 });
  const { spec, ...pod } = buildApplication('0');
  const important = ['important-1', 'important-2'].map((name) => ({
    ...pod,
    metadata: { name, namespace },
    spec: { ...spec, priorityClassName: metadata.name },
  }));
  await schedule(api, 'important', ...important);
  await waitUntil('an eviction', async () => (await listEvicted(api)).length > 0);
  assert.deepEqual(await listEvicted(api), ['application']);
});

/** Books 1,960 MiB of the node's 2 GiB, so that a run preempts one application. */
async function bookNode(api: ApiServer): Promise<void> {
  const system = buildApplication('0', '600Mi', 'system');
  await schedule(api, 'system', {
    ...system,
    spec: { ...system.spec, priorityClassName: 'system-node-critical' },
  });
  const applications = Array.from({ length: 8 }, (_, at) =>
    buildApplication('0', '170Mi', `application-${at}`),
  );
  await schedule(api, 'application', ...applications);
}

/** Removes evicted pods, as kubelet would, until the scheduler places no more. @returns how many applications are gone */
async function countPreempted(api: ApiServer, placed: number): Promise<number> {
  await waitUntil(`${placed} of the chart's pods have a node`, async () => {
    for (const name of await listEvicted(api))
      await api.kubectl('delete', 'pod', name, '-n', namespace, '--force');
    const pods = await listPods(api, 'job');
    return (
      listScheduled(pods).length >= placed &&
      pods.every(({ spec, status }) => spec.nodeName ?? !status.nominatedNodeName)
    );
  });
  return 8 - (await listPods(api, 'application')).length;
}

for (const [values, component] of [
  [{ schedule: '@hourly' }, undefined],
  [{ schedule: '0,30 3 * * *' }, undefined],
  [{ schedule: '@hourly', hostNetwork: false }, undefined],
  [{ backup: { schedule: '*/15 * * * *' } }, 'backup'],
  [{ backup: { schedule: '*/2 * * * *' } }, 'backup'],
  [{ guard: { requests: { cpu: '100m', memory: '192Mi' } }, hostNetwork: false }, 'guard'],
] as const)
  test(`Jobs that never start preempt only what one pod needs: ${JSON.stringify(values)}`, async () => {
    await using cluster = await startKubernetes(110, values);
    const { api, manifests } = cluster;
    await bookNode(api);
    await pileUpJobs(api, getCronJob(manifests, component), 6);
    assert.equal(await countPreempted(api, 1), 1);
    assert.equal(listScheduled(await listPods(api, 'job')).length, 1);
  });

test('control: without the limit for each node, they preempt most applications', async () => {
  await using cluster = await startKubernetes();
  const { api, manifests } = cluster;
  await bookNode(api);
  const run = getCronJob(manifests);
  const { template } = run.spec.jobTemplate.spec;
  template.spec = omitNodeLimit(template.spec);
  await pileUpJobs(api, run, 6);
  assert.ok((await countPreempted(api, 6)) > 4);
});

test('a stuck run blocks no backup, no run with other labels or annotations, and no other node', async () => {
  await using cluster = await startKubernetes(110, { backup: { schedule: '@hourly' } });
  const { api, manifests } = cluster;
  assert.equal(listScheduled(await pileUpJobs(api, getCronJob(manifests), 2)).length, 1);

  const jobs = [buildJob(getCronJob(manifests, 'backup'), 'other-backup')];
  for (const key of ['podLabels', 'podAnnotations']) {
    const values = { backup: { schedule: '@hourly' }, [key]: { 'sidecar.istio.io/inject': 'false' } };
    jobs.push(buildJob(getCronJob(await render({ values })), `other-${key.toLowerCase()}`));
  }
  assert.equal(listScheduled(await schedule(api, 'other', ...jobs)).length, 3);

  await addNode(api, 'cp-2');
  await waitUntil(
    'both runs have a node',
    async () => listScheduled(await listPods(api, 'job')).length === 2,
  );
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
  await waitUntil('a second check', async () => (await listPods(api, '')).length >= 2);
  await waitUntil('a check on the node', async () => (await listOn('cp-1')).length === 1);
  assert.deepEqual(await listEvicted(api), []);

  await api.kubectl('taint', 'node', 'cp-1', 'node.kubernetes.io/unreachable:NoSchedule');
  await addNode(api, 'cp-2');
  await waitUntil('a check on the other node', async () => (await listOn('cp-2')).length > 0);
});

function preferSsd(weight: number) {
  const preference = { matchExpressions: [{ key: 'ssd', operator: 'Exists' }] };
  return {
    affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight, preference }] } },
  };
}

test('runs stay on the control-plane node that a weight of 1 prefers, although it has more load', async () => {
  await using cluster = await startKubernetes(110, preferSsd(1));
  const { api, manifests } = cluster;
  await schedule(api, 'application', buildApplication('300m'));
  await api.kubectl('label', 'node/cp-1', 'ssd=');
  for (const name of ['cp-2', 'cp-3']) await addNode(api, name);
  // The values differ, or the runs would not share a node.
  const next = await render({ values: { ...preferSsd(1), dryRun: true } });
  const jobs = [manifests, next].map((one, at) => buildJob(getCronJob(one), `run-${at}`));
  assert.deepEqual(
    (await schedule(api, 'run', ...jobs)).map(({ spec }) => spec.nodeName),
    ['cp-1', 'cp-1'],
  );
});

test('runs reach the tainted control plane beside two larger workers', async () => {
  await using cluster = await startKubernetes();
  const { api } = cluster;
  const labels = { 'kubernetes.io/os': 'linux', 'kubernetes.io/arch': 'amd64' };
  const status = { capacity: { cpu: '64', memory: '256Gi', pods: '110' } };
  for (const name of ['worker-1', 'worker-2'])
    await apply(api, { apiVersion: 'v1', kind: 'Node', metadata: { name, labels }, status });
  await api.kubectl('label', 'node/cp-1', 'kubernetes.io/arch=amd64');
  await api.kubectl('taint', 'node', 'cp-1', `${CONTROL_PLANE}:NoSchedule`);
  await api.kubectl('label', 'node/worker-1', 'ssd=');
  const rows = [
    ...Object.entries(labels).map(([key, value]) => ({ nodeSelector: { [key]: value } })),
    ...[1, 50].map(preferSsd),
    { tolerations: [{ key: CONTROL_PLANE, value: 'true', effect: 'NoSchedule' }] },
  ];
  const jobs = await Promise.all(
    rows.map(async (values, index) => buildJob(getCronJob(await render({ values })), `run-${index}`)),
  );
  const pods = await schedule(api, 'run', ...jobs);
  assert.deepEqual(
    pods.map(({ spec }) => spec.nodeName),
    rows.map(() => 'cp-1'),
  );
});

for (const [cpu, memory] of [
  ['4', '8Gi'],
  ['64', '256Gi'],
])
  test(`a small, busy control plane wins against a preferred worker with ${cpu} CPUs and ${memory}`, async () => {
    await using cluster = await startKubernetes();
    const { api } = cluster;
    // kubeadm's pods, CoreDNS and a network plugin. The scheduler assumes 100m and 200Mi if a request is missing.
    const containers = [
      ...['250m', '200m', '100m', '250m'].map((request) => ({ cpu: request })),
      ...['100Mi', '70Mi', '70Mi'].map((request) => ({ cpu: '100m', memory: request })),
      ...Array.from({ length: 7 }, () => ({})),
    ].map((requests, index) => ({ name: `c${index}`, image: 'none', resources: { requests } }));
    const { spec, ...application } = buildApplication('0');
    await schedule(api, 'application', { ...application, spec: { ...spec, containers } });
    const metadata = { name: 'worker', labels: { 'kubernetes.io/os': 'linux', ssd: '' } };
    // The image that an earlier pod has left on the worker also raises its score.
    const [{ image }] = getPod(cluster.manifests).containers;
    const status = { capacity: { cpu, memory, pods: '110' }, images: [{ names: [image], sizeBytes: 3e8 }] };
    await apply(api, { apiVersion: 'v1', kind: 'Node', metadata, status });
    for (const weight of [1, 10]) {
      const job = buildJob(getCronJob(await render({ values: preferSsd(weight) })), `run-${weight}`);
      const [pod] = await schedule(api, `run-${weight}-`, job);
      assert.equal(pod?.spec.nodeName, 'cp-1', `weight ${weight}`);
      await api.kubectl('delete', 'job', `run-${weight}`, `--namespace=${namespace}`);
      await api.kubectl('delete', 'pod', pod.metadata.name, '-n', namespace, '--force', '--ignore-not-found');
    }
  });

test('the notes warn of exactly the tolerations that put a run on an unreachable node, and their advice avoids that node', async () => {
  await using cluster = await startKubernetes();
  const { api } = cluster;
  const key = 'node.kubernetes.io/unreachable';
  await api.kubectl(
    'taint',
    'node',
    'cp-1',
    `${CONTROL_PLANE}:NoSchedule`,
    `${key}:NoSchedule`,
    `${key}:NoExecute`,
  );
  let runs = 0;
  async function install(tolerations: object[]) {
    const [values, name] = [{ tolerations }, `run-${(runs += 1)}`];
    const notes = await runHelm(['install', 'etcd-upkeep', CHART, '--dry-run=client'], { values });
    const [pod] = await schedule(api, `${name}-`, buildJob(getCronJob(await render({ values })), name));
    await api.kubectl('delete', 'job', name, `--namespace=${namespace}`);
    return { advice: /^WARNING[^]*'tolerations=(.*)'/m.exec(notes)?.[1], node: pod?.spec.nodeName };
  }

  const operator = 'Exists';
  for (const match of [
    { operator },
    { key, operator },
    { key },
    { key, value: 'true' },
    { key: 'node.kubernetes.io/not-ready', operator },
  ])
    for (const effect of [undefined, 'NoSchedule', 'PreferNoSchedule', 'NoExecute']) {
      const { advice, node } = await install([{ ...match, effect }]);
      assert.equal(advice !== undefined, node === 'cp-1', JSON.stringify({ ...match, effect }));
    }

  const advised = JSON.parse((await install([{ operator }])).advice ?? assert.fail());
  assert.deepEqual(await install(advised), { advice: undefined, node: undefined });
  await addNode(api, 'cp-2');
  await api.kubectl('taint', 'node', 'cp-2', `${CONTROL_PLANE}:NoSchedule`);
  assert.equal((await install(advised)).node, 'cp-2');
});

test('after an outage, the last missed run, backup or drill starts once, unless the values set a deadline', async () => {
  await using cluster = await startKubernetes();
  const { api } = cluster;
  const kubectl = (...args: string[]) => api.kubectl(`--namespace=${namespace}`, ...args);
  const due = new Date(Date.now() - DAY_MS / 6);
  const daily = `${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
  const earlier = new Date(due.getTime() - 2 * DAY_MS);
  const weekly = `${due.getUTCMinutes()} ${due.getUTCHours()} * * ${earlier.getUTCDay()}`;
  // Kubernetes treats more than 100 missed times differently.
  const cases: [name: string, values: object, daysOff: number, component?: Component][] = [
    ['limited', { schedule: daily, startingDeadlineSeconds: 7200 }, 1],
    ['night', { schedule: daily }, 1],
    ['months', { schedule: daily }, 200],
    ['weekly', { schedule: weekly }, 9],
    ['backup', { backup: { schedule: daily } }, 1, 'backup'],
    ['drill', { drill: { enabled: true, schedule: daily } }, 1, 'drill'],
  ];
  for (const [name, values, daysOff, component] of cases) {
    await apply(api, { ...getCronJob(await render({ values }), component), metadata: { name, namespace } });
    const status = { lastScheduleTime: new Date(due.getTime() - daysOff * DAY_MS) };
    await kubectl('patch', 'cronjob', name, '--subresource=status', `--patch=${JSON.stringify({ status })}`);
  }
  const listJobs = async () => (await kubectl('get', 'jobs', '--output=name')).match(/(?<=\/)[a-z]+/g) ?? [];
  await waitUntil('the missed Jobs exist', async () => (await listJobs()).length >= 5);
  assert.deepEqual(await listJobs(), ['backup', 'drill', 'months', 'night', 'weekly']);
});
