import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { parse } from 'yaml';
import {
  CHART,
  type Container,
  getCronJob,
  getEnv,
  HELM_VERSIONS,
  isCronJob,
  type Manifest,
  render,
} from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';

/** The guard's CronJob, which checks often and becomes a run if necessary. */

const findGuard = (manifests: Manifest[]) => getCronJob(manifests, 'guard').spec;
const getNames = (manifests: Manifest[]) => manifests.filter(isCronJob).map(({ metadata }) => metadata.name);

for (const helm of HELM_VERSIONS) {
  test(`helm ${helm}: the guard exists by default, and its Jobs differ from a run's only in the command`, async () => {
    const manifests = await render({ helm });
    const { jobTemplate, ...guard } = findGuard(manifests);
    const run = getCronJob(manifests).spec;
    assert.match(guard.schedule, /^\d-59\/10 \* \* \* \*$/);
    assert.deepEqual(
      { ...guard, schedule: run.schedule, jobTemplate: undefined },
      {
        ...run,
        concurrencyPolicy: 'Allow',
        successfulJobsHistoryLimit: 1,
        failedJobsHistoryLimit: 1,
        jobTemplate: undefined,
      },
    );
    const { template, ...job } = jobTemplate.spec;
    const { template: toRunValues, ...jobOfRun } = run.jobTemplate.spec;
    assert.deepEqual(job, { ...jobOfRun, ttlSecondsAfterFinished: 1800 });
    const {
      containers: [container],
      ...pod
    } = template.spec;
    const {
      containers: [containerOfRun],
      ...podOfRun
    } = toRunValues.spec;
    assert.deepEqual(pod, podOfRun);
    const { env: _, args, ...rest } = container;
    const { env: __, ...restOfRun } = containerOfRun;
    assert.deepEqual(args, ['guard']);
    assert.deepEqual(rest, restOfRun);
    const component = { 'app.kubernetes.io/component': 'guard' };
    assert.deepEqual(template.metadata.labels, { ...toRunValues.metadata.labels, ...component });
  });
}

test("every value reaches the guard's CronJob", async () => {
  const guard = { schedule: '@hourly', successfulJobsHistoryLimit: 3, failedJobsHistoryLimit: 0 };
  const spec = findGuard(await render({ values: { guard, suspend: true, timeZone: '' } }));
  assert.deepEqual(
    { ...spec, jobTemplate: undefined },
    {
      ...guard,
      suspend: true,
      concurrencyPolicy: 'Allow',
      startingDeadlineSeconds: 7200,
      jobTemplate: undefined,
    },
  );
});

describe('without a guard', () => {
  const cases: Record<string, object> = {
    'if it is off': { guard: { enabled: false } },
    'if a run could free no space': { compaction: { enabled: false }, defrag: { enabled: false } },
  };
  for (const [when, values] of Object.entries(cases)) {
    test(`there is no guard ${when}`, async () =>
      assert.deepEqual(getNames(await render({ values })), ['etcd-upkeep']));
  }
});

test('the guard exists without backups, and shares the PVC of the runs', async () => {
  const without = { backup: { enabled: false, skipConfirmed: true } };
  assert.deepEqual(getNames(await render({ values: without })), ['etcd-upkeep', 'etcd-upkeep-guard']);
  const manifests = await render({ file: join(CHART, 'presets/external.yaml') });
  assert.match(JSON.stringify(findGuard(manifests)), /"claimName":"etcd-upkeep-backups"/);
});

test('the guards of different clusters check in different minutes', async () => {
  const schedules = await Promise.all(
    Array.from(
      { length: 8 },
      async (_, index) => findGuard(await render({ release: `etcd-${index}` })).schedule,
    ),
  );
  assert.ok(new Set(schedules).size >= 4, schedules.join(', '));
});

test('a finished check is deleted after guard.ttlSecondsAfterFinished', async () => {
  const { jobTemplate } = findGuard(await render({ set: ['guard.ttlSecondsAfterFinished=600'] }));
  assert.equal(Object(jobTemplate.spec).ttlSecondsAfterFinished, 600);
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

for (const helm of HELM_VERSIONS) {
  test(`helm ${helm}: runs and the guard transfer leadership as defrag.moveLeader says, by default with auto`, async () => {
    const guard = { staticPod: { enabled: true } };
    const given = [undefined, '', true, false, 'auto'];
    const rendered = await renderEach(
      given.map((moveLeader) => ({ guard, defrag: { moveLeader } })),
      { helm },
    );
    assert.deepEqual(rendered.map(readMoveLeader), [
      ['auto', undefined, undefined],
      [undefined, undefined, undefined],
      ['true', 'true', 'true'],
      ['false', 'false', 'false'],
      ['auto', undefined, undefined],
    ]);
  });
}
