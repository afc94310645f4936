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
import { omitNodeLimit, POD_HASH } from './node-limit.ts';

/** The guard's CronJob, which checks often and becomes a run if necessary. */

const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution';

const findGuard = (manifests: Manifest[]) => getCronJob(manifests, 'guard').spec;
const getNames = (manifests: Manifest[]) => manifests.filter(isCronJob).map(({ metadata }) => metadata.name);

test("the guard exists by default, and its Jobs differ from a run's only in the command, the deadline and the priority", async () => {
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
  const activeDeadlineSeconds = Object(jobOfRun).activeDeadlineSeconds + 600;
  assert.deepEqual(job, { ...jobOfRun, activeDeadlineSeconds, ttlSecondsAfterFinished: 1800 });
  const [{ args, env }] = template.spec.containers;
  assert.deepEqual(args?.slice(0, 2), ['guard', '--stay=600s']);
  const container = { ...ofRun.spec.containers[0], args, env };
  const { priorityClassName: _ofRun, ...withoutPriority } = omitNodeLimit(ofRun.spec);
  assert.deepEqual(omitNodeLimit(template.spec), { ...withoutPriority, containers: [container] });
  const { labels } = template.metadata;
  const own = { 'app.kubernetes.io/component': 'guard', [POD_HASH]: labels[POD_HASH] };
  assert.deepEqual(labels, { ...ofRun.metadata.labels, ...own });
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

const readStay = (manifests: Manifest[]) => getPod(manifests, 'guard').containers[0].args?.[1];

test('a check stays for the shortest interval of its schedule, and at most an hour', async () => {
  const stays = {
    '* * * * *': 60,
    '*/7 * * * *': 240,
    '5,50 9-17 * * 1-5': 900,
    '@every 90s': 90,
    '@every 6h': 3600,
    '@daily': 3600,
  };
  const rendered = await renderEach(Object.keys(stays).map((schedule) => ({ guard: { schedule } })));
  assert.deepEqual(
    rendered.map(readStay),
    Object.values(stays).map((seconds) => `--stay=${seconds}s`),
  );
});

const mount = (source: object) => ({
  extraVolumes: [{ name: 'more', ...source }],
  extraVolumeMounts: [{ name: 'more', mountPath: '/more' }],
});

test('a check does not stay with a volume that may be attached to only one node', async () => {
  const shared = { backup: { persistence: { enabled: true, accessModes: ['ReadWriteMany'] } } };
  const exclusive = [
    { backup: { persistence: { enabled: true } } },
    { backup: { persistence: { enabled: true, existingClaim: 'mine' } } },
    { ...shared, ...mount({ persistentVolumeClaim: { claimName: 'other' } }) },
    mount({ iscsi: { targetPortal: '192.0.2.1', iqn: 'iqn.2001-04.com.example:disk', lun: 0 } }),
  ];
  const others = [shared, mount({ nfs: { server: '192.0.2.1', path: '/' } }), mount({ emptyDir: {} })];
  assert.deepEqual((await renderEach([...exclusive, ...others])).map(readStay), [
    ...exclusive.map(() => undefined),
    ...others.map(() => '--stay=600s'),
  ]);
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
