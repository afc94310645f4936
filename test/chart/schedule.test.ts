import assert from 'node:assert/strict';
import { test } from 'node:test';
import { renderCronJob } from '../support/kubernetes/chart.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { validateValues } from './schema.ts';
import { createValidator } from './validator.ts';

/** The schema and a real kube-apiserver agree on these. */
const ACCEPTED: string[] = [
  ['0 2 * * *', '59 23 31 12 6', '0 0 1 1 0', '00 02 01 01 00', '? ? ? ? ?', '* * * * *'],
  ['*/5 * * * *', '5/15 * * * *', '*/100 * * * *', '0-59/100 * * * *', '5-59/5 * * * *', '?/5 * * * *'],
  ['1-5 * * * *', '5-5 * * * *', '1,2,3 * * * *', '1,2-4,*/3 * * * *', '1/5,7/2 * * * *', '*,* * * * *'],
  ['0 0 1-31 1-12 0-6', '*/1 */1 */1 */1 */1', '1-5/2 1-5/2 1-5/2 1-5/2 1-5/2', '0 2 30 2 *'],
  ['0 2 * JAN *', '0 2 * jan-DEC *', '0 2 * Jan,feb *', '0 2 * dec *', '0 2 * mar-5 *'],
  ['0 2 * * MON', '0 2 * * mon-fri', '0 2 * * sun', '0 2 * * 1-fri', '0 2 * * mon/2', '0 0 * * sUn,MoN'],
  ['@yearly', '@annually', '@monthly', '@weekly', '@daily', '@midnight', '@hourly'],
  ['@every 1h', '@every 24h', '@every 1h30m', '@every 1.5h', '@every .5h', '@every 86400s', '@every 1µs'],
  // Spaces around and between the fields.
  [' 0 2 * * *', '0 2 * * * ', '0  2 * * *', '\t0\t2 * * *\n'],
].flat();

/** Schedules that the schema and kube-apiserver both refuse, by the part that is wrong. */
const REFUSED: Record<string, string[]> = {
  'minute, the first field': [
    ['60 2 * * *', '99 2 * * *', 'H 2 * * *', '-5 2 * * *', '1.5 2 * * *', '*/0 * * * *', '*/00 * * * *'],
    ['5/0 * * * *', '5-59/0 * * * *', '0-60 * * * *', '1- * * * *', '1-2-3 * * * *', '1/2/3 * * * *'],
    ['/5 * * * *', '*/ * * * *', '** * * * *', '*5 * * * *', '1-* * * * *', 'MON 2 * * *'],
    ['*/99999999999999999999 * * * *'],
  ].flat(),
  'hour, the second field': ['0 24 * * *', '0 0-24 * * *', '0 2h * * *'],
  'day of the month, the third field': ['0 0 0 * *', '0 0 32 * *', '0 0 0-5 * *', '0 2 L * *', '0 2 15W * *'],
  'month, the fourth field': ['0 0 * 0 *', '0 0 * 13 *', '0 2 * january *', '0 2 * mon *'],
  'day of the week, the fifth field': [
    ['0 0 * * 7', '0 2 * * 0-7', '0 2 * * MON#1', '0 2 * * monday', '0 2 * * jan', '0 2 * * 5L'],
  ].flat(),
  'number of fields': [
    '0 2 * *',
    '2',
    'daily',
    '"@hourly"',
    '"0 2 * * *"',
    '0 0 2 * * *',
    '0 2 * * * #x',
    '0 2 * * * TZ',
  ],
  'time zone': ['TZ=UTC 0 2 * * *', 'CRON_TZ=UTC 0 2 * * *'],
  macro: [
    ['@Daily', '@EVERY 1h', '@reboot', '@daily @weekly', '@every', '@every  1h', '@every 1d', '@every 1'],
    ['@every 9999999h', '@every 1h 30m'],
  ].flat(),
};

/** Mistakes that kube-apiserver accepts and the chart refuses. */
const STRICTER = [
  ['1,,2 * * * *', '1, * * * *', '+5 2 * * *', '*-5 * * * *', '007 2 * * *'],
  // Never.
  [', * * * *', '0 2 * * ,'],
  // Every second.
  ['@every -1h'],
  // A non-breaking space, as copied from a web page.
  ['0\u00a02 * * *'],
].flat();

/** Only kube-apiserver refuses these: a pattern cannot compare the ends of a range. */
const LEFT_TO_APISERVER = ['5-2 * * * *', '0 22-4 * * *', '0 2 * * fri-mon', '0 2 * * sat-sun'];

test('the schema accepts valid schedules, and explains invalid ones, for runs and drills', async (t) => {
  const invalid = [...Object.values(REFUSED).flat(), ...STRICTER];
  const schedules = [...invalid, ...ACCEPTED, ...LEFT_TO_APISERVER, '', '  '];
  const reported = await validateValues(schedules.map((schedule) => ({ schedule, drill: { schedule } })));
  const byMessage: Record<string, string[]> = {};
  for (const [index, schedule] of schedules.entries()) {
    const problems = reported[index] ?? [];
    const expected = invalid.includes(schedule) ? ['/drill/schedule', '/schedule'] : [];
    assert.deepEqual(problems.map(({ at }) => at).toSorted(), expected, schedule);
    for (const message of new Set(problems.map((one) => one.message)))
      (byMessage[message] ??= []).push(schedule);
  }
  t.assert.snapshot(byMessage);
});

test('spaces around a schedule are removed, and a blank schedule is empty', async () => {
  const values = { schedule: '\t@daily ', drill: { enabled: true, schedule: ' @weekly ' } };
  assert.equal((await renderCronJob({ values })).spec.schedule, '@daily');
  assert.equal((await renderCronJob({ values }, 'drill')).spec.schedule, '@weekly');
  assert.deepEqual(await renderCronJob({ values: { schedule: '  ' } }), await renderCronJob());
});

const all = (schedules: string[], taken: boolean) => schedules.map((schedule) => [schedule, taken]);

test('a real kube-apiserver accepts and refuses the same schedules as the schema', async () => {
  await using cluster = await startCluster();
  await using api = await startApiServer({ etcd: cluster });
  const verdict = await createValidator(api);
  const cronJob = await renderCronJob();
  const validate = (schedules: string[]) =>
    Promise.all(
      schedules.map(async (schedule) => {
        // The template removes the spaces around a schedule.
        const spec = { ...cronJob.spec, schedule: schedule.trim() };
        return [schedule, (await verdict({ ...cronJob, spec })) === undefined];
      }),
    );
  for (const schedules of [ACCEPTED, STRICTER])
    assert.deepEqual(await validate(schedules), all(schedules, true));
  for (const schedules of [...Object.values(REFUSED), LEFT_TO_APISERVER]) {
    assert.deepEqual(await validate(schedules), all(schedules, false));
  }
});
