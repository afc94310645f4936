import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import {
  CHART,
  type Container,
  getCronJob,
  getEnv,
  getPod,
  isCronJob,
  type Manifest,
  render,
} from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';

/** The guard's CronJob, which checks often and becomes a run if necessary. */

const HASH = 'etcd-upkeep/pod-spec-hash';
const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution';

const findGuard = (manifests: Manifest[]) => getCronJob(manifests, 'guard').spec;
const getNames = (manifests: Manifest[]) => manifests.filter(isCronJob).map(({ metadata }) => metadata.name);

test("the guard exists by default, and its Jobs differ from a run's only in the command, the priority and the anti-affinity", async () => {
  const manifests = await render();
  const { jobTemplate, ...guard } = findGuard(manifests);
  const run = getCronJob(manifests).spec;
  assert.match(guard.schedule, /^\d-59\/10 \* \* \* \*$/);
  assert.deepEqual(
    { ...guard, schedule: run.schedule, jobTemplate: undefined },
    {
      ...run,
      concurrencyPolicy: 'Allow',
      startingDeadlineSeconds: 7200,
      successfulJobsHistoryLimit: 1,
      failedJobsHistoryLimit: 1,
      jobTemplate: undefined,
    },
  );
  const { template, ...job } = jobTemplate.spec;
  const { template: ofRun, ...jobOfRun } = run.jobTemplate.spec;
  assert.deepEqual(job, { ...jobOfRun, ttlSecondsAfterFinished: 1800 });
  const [{ env }] = template.spec.containers;
  const container = { ...ofRun.spec.containers[0], args: ['guard'], env };
  const matchLabels = { [HASH]: template.metadata.labels[HASH] };
  const podAntiAffinity = {
    [REQUIRED]: [{ topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels } }],
  };
  const affinity = { ...Object(ofRun.spec.affinity), podAntiAffinity };
  const { priorityClassName: _ofRun, ...withoutPriority } = ofRun.spec;
  assert.deepEqual(template.spec, { ...withoutPriority, affinity, containers: [container] });
  const component = { 'app.kubernetes.io/component': 'guard' };
  assert.deepEqual(template.metadata.labels, { ...ofRun.metadata.labels, ...component, ...matchLabels });
});

test("every value reaches the guard's CronJob", async () => {
  const own = { schedule: '@hourly', successfulJobsHistoryLimit: 3, failedJobsHistoryLimit: 0 };
  const values = { guard: { ...own, ttlSecondsAfterFinished: 600 }, suspend: true, timeZone: '' };
  const { jobTemplate, ...spec } = findGuard(await render({ values }));
  assert.deepEqual(spec, {
    ...own,
    suspend: true,
    concurrencyPolicy: 'Allow',
    startingDeadlineSeconds: 7200,
  });
  assert.equal(Object(jobTemplate.spec).ttlSecondsAfterFinished, 600);
});

test('there is no guard if it is disabled, or if a run could free no space', async () => {
  const off = { enabled: false };
  for (const values of [{ guard: off }, { compaction: off, defrag: off }])
    assert.deepEqual(getNames(await render({ values })), ['etcd-upkeep']);
});

test('the guard exists without backups, and shares the PVC of the runs', async () => {
  const without = { backup: { enabled: false, skipConfirmed: true } };
  assert.deepEqual(getNames(await render({ values: without })), ['etcd-upkeep', 'etcd-upkeep-guard']);
  const manifests = await render({ file: join(CHART, 'presets/external.yaml') });
  assert.match(JSON.stringify(findGuard(manifests)), /"claimName":"etcd-upkeep-backups"/);
});

/** DEFRAG_MOVE_LEADER of the run, the guard's CronJob and the static pod. */
function readMoveLeader(manifests: Manifest[]): (string | undefined)[] {
  const { data } = Object(manifests.find(({ kind }) => kind === 'ConfigMap'));
  const { env }: Container = parse(data['pod.yaml']).spec.containers[0];
  const name = 'DEFRAG_MOVE_LEADER';
  return [
    getEnv(manifests)[name],
    getEnv(manifests, 'guard')[name],
    env.find((one) => one.name === name)?.value,
  ];
}

test('runs and the guard transfer leadership as defrag.moveLeader says, by default with auto', async () => {
  const guard = { staticPod: { enabled: true } };
  const given = [undefined, '', true, false, 'auto'];
  const rendered = await renderEach(given.map((moveLeader) => ({ guard, defrag: { moveLeader } })));
  assert.deepEqual(rendered.map(readMoveLeader), [
    ['auto', undefined, undefined],
    [undefined, undefined, undefined],
    ['true', 'true', 'true'],
    ['false', 'false', 'false'],
    ['auto', undefined, undefined],
  ]);
});

test("a check has a run's requests and no system priority, unless guard.requests is set", async () => {
  const requests = { memory: '256Mi', 'ephemeral-storage': '1Mi' };
  const rendered = await renderEach([
    { guard: { staticPod: { enabled: true } } },
    { priorityClassName: 'backups', resources: { requests: { cpu: '100m', ...requests } } },
    { priorityClassName: '', guard: { requests: { cpu: '50m' } } },
    { guard: { requests: { memory: '16Mi' } } },
  ]);
  const { data } = Object(rendered[0]?.find(({ kind }) => kind === 'ConfigMap'));
  const pods = [parse(data['pod.yaml']).spec, ...rendered.map((manifests) => getPod(manifests, 'guard'))];
  assert.deepEqual(
    pods.map(({ priorityClassName, containers }) => [priorityClassName, containers[0].resources.requests]),
    [
      ['system-cluster-critical', { cpu: '100m', memory: '192Mi' }],
      [undefined, { cpu: '100m', memory: '192Mi' }],
      ['backups', { cpu: '100m', ...requests }],
      [undefined, { cpu: '50m', memory: '0' }],
      ['system-cluster-critical', { cpu: '0', memory: '16Mi' }],
    ],
  );
});

test("a check keeps the values' anti-affinity, and has none of its own without the host network", async () => {
  const term = { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app: 'busy' } } };
  const affinity = { podAntiAffinity: { [REQUIRED]: [term] } };
  const rendered = await renderEach([{ affinity }, { affinity, hostNetwork: false }]);
  const [onHost, elsewhere] = rendered.map(
    (manifests) => Object(getPod(manifests, 'guard').affinity).podAntiAffinity[REQUIRED],
  );
  assert.deepEqual([onHost.length, onHost[0], elsewhere], [2, term, [term]]);
});
