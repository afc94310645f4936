import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { listCgroupPaths } from '../support/kubernetes/cgroup.ts';
import { CONTROL_PLANE } from '../support/kubernetes/kubeadm.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { readSandbox } from '../support/kubernetes/sandbox.ts';
import { runProgram } from '../support/process/run-program.ts';
import { getText } from './api.ts';
import { IMAGE } from './images.ts';
import { buildCrd, buildNamespace } from './objects.ts';
import {
  completeJob,
  fireSchedule,
  install,
  listJobs,
  NAMESPACE,
  parseJobLog,
  upgrade,
  waitForNewJob,
} from './release.ts';
import { listWritesBetween } from './stored-writes.ts';

/** The test node itself, and figures that are compared with those of Kubernetes. */

const GUARD = 'etcd-upkeep-guard';
const MAX_REVISIONS = 40;
/** How often kubelet and the controllers update a pod varies with the load, but its size does not. */
const MAX_BYTES_PER_WRITE = 7_700;

let node: Node;
before(async () => {
  node = await startNode({ apiServerArgs: ['--etcd-count-metric-poll-period=1s'] });
});
after(() => node[Symbol.asyncDispose]());

test("the test node has kubeadm's taint, and keys that only root can read", async () => {
  const taints = await node.kubectl('get', 'node', node.name, '--output=jsonpath={.spec.taints}');
  assert.equal(taints, `[{"effect":"NoSchedule","key":"${CONTROL_PLANE}"}]`);
  for (const name of ['ca', 'server', 'peer', 'healthcheck-client']) {
    const { mode, uid } = await stat(join(node.etcdPki, `${name}.key`));
    assert.deepEqual({ name, mode: mode & 0o777, uid }, { name, mode: 0o600, uid: 0 });
  }
});

test('a restricted namespace rejects a privileged pod', async () => {
  const namespace = 'refusing';
  await apply(node, buildNamespace(namespace, 'restricted'));
  await node.kubectl('wait', '--for=create', 'serviceaccount/default', '-n', namespace, '--timeout=60s');
  const pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'privileged', namespace },
    spec: { containers: [{ name: 'any', image: IMAGE, securityContext: { privileged: true } }] },
  };
  await assert.rejects(apply(node, pod), /violates PodSecurity "restricted:latest": privileged/);
});

test('the object count of every resource matches that of kube-apiserver', async () => {
  await apply(node, buildCrd('Widget', 'example.com'));
  await node.kubectl('wait', '--for=condition=Established', 'crd/widgets.example.com');
  await apply(
    node,
    ...['a', 'b', 'c'].map((name) => ({ apiVersion: 'example.com/v1', kind: 'Widget', metadata: { name } })),
  );
  await node.kubectl('create', 'deployment', 'web', '--image=none', '--replicas=0');
  await node.kubectl('create', 'service', 'clusterip', 'web', '--tcp=80:80');
  await install(node, { values: { suspend: true } });
  const earlier = await readApiCounts();
  const { objects } = parseJobLog(await completeJob(node, 'count')).report;
  assert.ok(objects);
  const later = await readApiCounts();
  const steady = [...earlier].filter(([name, count]) => count > 0 && later.get(name) === count);
  // The keys of Kubernetes' own resources do not name their group.
  const counted = steady.map(([name]) => [
    name,
    objects.byResource[name] ?? objects.byResource[name.split('.')[0] ?? ''],
  ]);
  assert.deepEqual(counted, steady);
  assert.ok(steady.length > 15, `only ${steady.length} resources to compare`);
  const expected = [
    'widgets.example.com',
    'nodes',
    'services',
    'endpointslices.discovery.k8s.io',
    'deployments.apps',
  ];
  for (const name of expected) assert.ok(new Map(steady).has(name), name);
  assert.equal(objects.byResource['widgets.example.com'], 3);
  await node.kubectl('-n', NAMESPACE, 'delete', 'job', 'count', '--cascade=foreground');
});

// There are 144 checks a day, and Kubernetes itself writes their Jobs and pods into etcd.
test('a guard check that finds nothing to do costs etcd little', async () => {
  const revision = async () => (await node.etcd.member(0).status()).revision;
  const from = await revision();
  await upgrade(node, { values: { schedule: '0 0 1 1 *', guard: { schedule: '* * * * *' } } });
  const jobs = [await fireSchedule(node, GUARD)];
  while (jobs.length < 3) jobs.push(await waitForNewJob(node, await listJobs(node)));
  const writes = await listWritesBetween(node.etcd, from, await revision());
  const createdAt = (job = '') => writes.findIndex(({ key }) => key === `/registry/jobs/kube-system/${job}`);
  // From the second check on, the previous one is deleted meanwhile. A deletion has no key here.
  const own = writes
    .slice(createdAt(jobs[1]), createdAt(jobs[2]))
    .filter(({ key }) => key === '' || key.includes(GUARD));
  const bytes = Math.max(...own.map((write) => write.bytes));
  assert.ok(own.length > 10 && own.length <= MAX_REVISIONS, `${own.length} revisions`);
  assert.ok(bytes <= MAX_BYTES_PER_WRITE, `${bytes} bytes`);
});

test('the test node leaves nothing behind when it is disposed', async () => {
  await node[Symbol.asyncDispose]();
  assert.deepEqual(await listTraces(node.folder), []);
});

/** kube-apiserver's object counts by resource and group, as kubectl names them: `deployments.apps`. */
async function readApiCounts(): Promise<Map<string, number>> {
  await sleep(3000); // until it has counted again
  const text = await getText(node, '/metrics');
  const series = text.matchAll(/^apiserver_resource_objects\{group="([^"]*)",resource="([^"]+)"\} (\S+)$/gm);
  return new Map(
    [...series].map(([, group = '', resource = '', count]) => [
      group === '' ? resource : `${resource}.${group}`,
      Number(count),
    ]),
  );
}

/** Lists the traces of a node: processes, mounts, control groups, network devices and files. */
async function listTraces(folder: string): Promise<string[]> {
  const { cgroup } = readSandbox();
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  const processes = await Promise.all(
    pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')), // it has just ended
  );
  const mounts = (await readFile('/proc/mounts', 'utf8')).split('\n');
  const devices = (await runProgram('ip', ['-brief', 'link']))
    .split('\n')
    .filter((line) => line && !line.startsWith('lo'));
  return [
    ...processes
      .map((line) => line.replaceAll('\0', ' '))
      .filter((line) => line.includes(folder) || /kubelet|containerd/.test(line)),
    ...mounts.filter((line) => line.includes(folder)),
    ...(await listCgroupPaths(cgroup)).filter((path) => existsSync(path)),
    ...devices,
    ...(existsSync(folder) ? [folder] : []),
  ];
}
