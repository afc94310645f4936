import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parse } from 'yaml';
import { loadConfig } from '../../src/config/config.ts';
import {
  type Component,
  getCronJob,
  getEnv,
  isCronJob,
  type Manifest,
  type PodSpec,
  render,
} from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { assertAlerts, type Rules, renderRules } from './rules.ts';
import { omitNodeLimit } from './node-limit.ts';

const HOURLY = { schedule: '@hourly' };
const NO_TLS = { etcd: { endpoints: ['http://127.0.0.1:2379'], tls: { enabled: false } } };
const COPY_VOLUME = {
  extraVolumes: [{ name: 'copy', emptyDir: {} }],
  extraVolumeMounts: [{ name: 'copy', mountPath: '/copy' }],
};

const getJob = (manifests: Manifest[], component?: Component) =>
  getCronJob(manifests, component).spec.jobTemplate.spec;

const formatRules = (keep: object = {}): string =>
  Object.entries(keep)
    .flatMap(([rule, count]) => (count > 0 ? `${count} ${rule}` : []))
    .join(', ') || 'every backup';

test("a backup has the run's pod, but its own heartbeat, and neither its lock wait nor its deadline", async () => {
  const manifests = await render({
    release: 'a-release-whose-name-is-as-long-as-helm-lets-it-be-xx',
    values: {
      ...COPY_VOLUME,
      suspend: true,
      dryRun: true,
      activeDeadlineSeconds: 20_000,
      commonLabels: { 'app.kubernetes.io/component': 'backup' },
      heartbeat: { existingSecret: 'monitors' },
      backup: {
        schedule: ' 7 * * * * ',
        heartbeat: { existingSecret: 'monitors', secretKey: 'backup' },
        copy: { store: '/copy' },
      },
    },
  });
  const { metadata, spec } = getCronJob(manifests, 'backup');
  assert.match(metadata.name, /^.{45}-backup$/);
  assert.partialDeepStrictEqual(spec, { schedule: '7 * * * *', suspend: true, concurrencyPolicy: 'Allow' });
  const run = omitNodeLimit(getJob(manifests).template.spec);
  const [container] = run.containers;
  const env = container.env
    .filter(({ name }) => !['LOCK_WAIT', 'MEMBER_WAIT', 'ACTIVE_DEADLINE_SECONDS'].includes(name))
    .map((variable) =>
      variable.name === 'HEARTBEAT_URL'
        ? { name: 'BACKUP_HEARTBEAT_URL', valueFrom: { secretKeyRef: { name: 'monitors', key: 'backup' } } }
        : variable,
    );
  assert.deepEqual(omitNodeLimit(spec.jobTemplate.spec.template.spec), {
    ...run,
    containers: [{ ...container, args: ['backup'], env }],
  });
});

test('every pod that prunes keeps 24 hourly backups on top of the same rules, in both stores', async () => {
  const cases: [rules: object, expected: string][] = [
    [{}, '7 last, 24 hourly, 7 daily, 4 weekly'],
    [{ keepMonthly: 12 }, '7 last, 24 hourly, 7 daily, 4 weekly, 12 monthly'],
    [{ keepDaily: 30 }, '7 last, 24 hourly, 30 daily'],
    [{ keepWeekly: 8 }, '7 last, 24 hourly, 8 weekly'],
    [{ keepDaily: 0 }, '7 last, 24 hourly'],
    [{ keepLast: 40 }, '40 last, 24 hourly'],
    [{ keepLast: 0, keepDaily: 5 }, '24 hourly, 5 daily'],
    [{ keepLast: 0 }, 'every backup'],
    [{ keepLast: '00', keepMonthly: 0 }, 'every backup'],
    [{ keepHourly: 0 }, '7 last, 7 daily, 4 weekly'],
    [{ keepHourly: 6, keepDaily: 3 }, '6 hourly, 3 daily'],
  ];
  const rows = cases.map(([rules]) => ({
    ...NO_TLS,
    ...COPY_VOLUME,
    guard: { staticPod: { enabled: true } },
    backup: { ...HOURLY, ...rules, copy: { store: '/copy', ...rules } },
  }));
  for (const [index, manifests] of (await renderEach(rows)).entries()) {
    const [run, backup, guard] = ([undefined, 'backup', 'guard'] as const).map(
      (component) => loadConfig(getEnv(manifests, component)).backup,
    );
    const { data } = Object(manifests.find(({ kind }) => kind === 'ConfigMap'));
    const { containers }: PodSpec = parse(data['pod.yaml']).spec;
    const staticPod = loadConfig(
      Object.fromEntries(containers[0].env.map(({ name, value }) => [name, value])),
    );
    for (const store of [run, run?.copy, backup, backup?.copy, guard, staticPod.backup])
      assert.equal(formatRules(store?.keep), cases[index]?.[1]);
  }
});

test('rules in extraEnv count as set, and one from a Secret may keep every backup', async () => {
  const variables = [
    { name: 'BACKUP_KEEP_DAILY', value: '30' },
    { name: 'BACKUP_KEEP_LAST', value: '0' },
    { name: 'BACKUP_KEEP_LAST', valueFrom: { secretKeyRef: { name: 'a', key: 'b' } } },
  ];
  const rendered = await renderEach(variables.map((one) => ({ ...NO_TLS, backup: HOURLY, extraEnv: [one] })));
  assert.deepEqual(
    rendered.map((manifests) => formatRules(loadConfig(getEnv(manifests, 'backup')).backup.keep)),
    ['7 last, 24 hourly, 30 daily', 'every backup', '7 last, 7 daily, 4 weekly'],
  );
});

/** The minutes of a schedule in one of the forms that the chart chooses. */
function listMinutes(schedule: string): number[] {
  const [field = ''] = schedule.split(' ');
  const first = Number.parseInt(field, 10);
  return field.endsWith('/10')
    ? [0, 10, 20, 30, 40, 50].map((step) => first + step)
    : field.split(',').map(Number);
}

test('run, drill and guard avoid the minutes of the backups, and of each other', async () => {
  const steps = [60, 10, 7, 5, 3, 2];
  const rows = steps.flatMap((step) =>
    ['a', 'b', 'c'].map((clusterName) => ({
      clusterName,
      drill: { enabled: true },
      backup: { schedule: step === 60 ? '@hourly' : `*/${step} * * * *` },
    })),
  );
  for (const [index, manifests] of (await renderEach(rows)).entries()) {
    const schedules = manifests.filter(isCronJob).map(({ spec }) => spec.schedule);
    const minutes = schedules.filter((one) => one !== rows[index]?.backup.schedule).flatMap(listMinutes);
    assert.equal(new Set(minutes).size, 8, schedules.join('; '));
    const step = steps[Math.floor(index / 3)] ?? 1;
    assert.ok(
      minutes.every((minute) => minute % step !== 0),
      schedules.join('; '),
    );
  }
});

test('a backup has time for one attempt, and a run has time to wait for it', async () => {
  const rendered = await renderEach([
    { backup: HOURLY },
    { backup: HOURLY, lockWait: '0s' },
    { backup: HOURLY, activeDeadlineSeconds: 600 },
    { ...COPY_VOLUME, backup: { ...HOURLY, copy: { store: '/copy', timeout: '5m' } } },
  ]);
  assert.deepEqual(
    rendered.map((all) => [getJob(all, 'backup').activeDeadlineSeconds, getJob(all).activeDeadlineSeconds]),
    [
      [4500, 23_450],
      [4500, 23_450],
      [600, 600],
      [4800, 23_750],
    ],
  );
});

test("the alerts on a backup's age follow the longest gap of the schedule, or noSuccessMinutes", async () => {
  const [hour, day] = [60, 1440];
  const gaps = Object.entries({
    '@hourly': hour,
    '*/10 * * * *': 10,
    '*/25 * * * *': 25,
    '50,5,20 * * * *': 30,
    '0 */6 * * *': 6 * hour,
    '0,30 8-18 * * *': 13.5 * hour,
    '@every 1h30m': 90,
    '@daily': day,
    '0 * * * MON-fri': 2 * day + hour,
    '@weekly': 7 * day,
    '0 0 */10 * *': 10 * day,
    '0 0 1,15 * 1': 7 * day,
    '0 0 31 * *': 61 * day,
    '0 0 * jan-nov *': 32 * day,
  });
  const rendered = await renderEach([
    ...gaps.map(([schedule]) => ({ backup: { schedule }, prometheusRule: { enabled: true } })),
    { backup: HOURLY, prometheusRule: { enabled: true, backup: { noSuccessMinutes: '090' } } },
  ]);
  const limits = [...gaps.map(([, gap]) => gap + Math.min(gap, 120) + 15), 90];
  for (const [index, manifests] of rendered.entries()) {
    const { groups }: Rules = Object(manifests.find(({ kind }) => kind === 'PrometheusRule')).spec;
    const found = groups
      .flatMap(({ rules }) => rules)
      .filter(({ alert }) => /Backup(Job)?NoSuccess/.test(alert))
      .map(({ expr }) => Number(/> (\d+) \* 60/.exec(expr)?.[1]));
    assert.deepEqual(found, [limits[index], limits[index]], gaps[index]?.[0]);
  }
});

test('without dryRun, missing metrics of backups are reported within hours', async () => {
  const rules = await renderRules({ values: { backup: HOURLY } });
  const firing = [{ severity: 'critical' }];
  await assertAlerts(rules, 'EtcdUpkeepBackupNotSeen', { series: { up: '1+0x40' }, at: '140m', firing });
});
