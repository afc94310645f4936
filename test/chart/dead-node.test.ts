import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type CronJob, getCronJob, render } from '../support/kubernetes/chart.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { waitUntil } from '../support/util/wait.ts';

/** The same CronJob, but it starts every few seconds, on a node without a kubelet, and its deadline passes at once. */
function moveToDeadNode(original: CronJob, name: string): CronJob {
  const cronJob = structuredClone(original);
  const { spec } = cronJob.spec.jobTemplate;
  cronJob.metadata.name = name;
  cronJob.spec.schedule = '@every 5s';
  spec.activeDeadlineSeconds = 1;
  spec.template.spec['nodeName'] = 'dead';
  return cronJob;
}

test('a Job on a dead node does not block the next run, backup, drill or check', async () => {
  await using etcd = await startCluster();
  await using api = await startApiServer({ etcd });
  await using _controllers = await startControllers(api);
  const manifests = await render({ values: { backup: { schedule: '@hourly' }, drill: { enabled: true } } });
  const cronJobs = ([undefined, 'backup', 'drill', 'guard'] as const).map((component) =>
    moveToDeadNode(getCronJob(manifests, component), component ?? 'run'),
  );
  const control = moveToDeadNode(getCronJob(manifests), 'forbid');
  control.spec.concurrencyPolicy = 'Forbid';
  await apply(api, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'dead' } });
  for (const manifest of [...manifests.filter(({ kind }) => kind === 'ServiceAccount'), control, ...cronJobs])
    await apply(api, manifest);
  // Without a kubelet no pod is ever removed, so there is one for each Job.
  let pods: string[] = [];
  const countPods = (name: string): number => pods.filter((pod) => pod.startsWith(`pod/${name}-`)).length;
  await waitUntil('a second Job of each', async () => {
    pods = (await api.kubectl('--namespace=kube-system', 'get', 'pods', '--output=name')).split('\n');
    return cronJobs.every(({ metadata }) => countPods(metadata.name) >= 2);
  });
  assert.equal(countPods('forbid'), 1);
});
