import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { getCronJob, getEnv, render } from '../support/kubernetes/chart.ts';
import { SETTING_ROWS } from '../support/setting-rows.ts';
import { type Fault, getWindowHours, listRunHours, simulate } from './alert-timeline.ts';
import { assertFiredBy, listRules, renderRules } from './rules.ts';

/** The alerts over weeks of runs, for each row of settings. */

for (const { name, values, env } of SETTING_ROWS) {
  describe(name, async () => {
    const manifests = await render({ values: { ...values, prometheusRule: { enabled: true } } });
    const rules = listRules(await renderRules({ values }));
    const runHours = listRunHours(getCronJob(manifests).spec.schedule);
    const gap = Math.max(24, ...runHours.slice(1).map((hour, index) => hour - (runHours[index] ?? 0)));
    const window = getWindowHours(values);
    const [first = 0, second = 0] = runHours;
    /** A run that compacts, because the window is full. */
    const lastGood = runHours.find((hour) => hour > first + Math.max(window, 48)) ?? assert.fail();
    const faultHours: Record<Fault, number> = {
      'no metrics arrive': 0,
      'objects are deleted': first + 1,
      'runs stop': lastGood + 1,
      'compactions stop': lastGood + 1,
    };

    /** Asserts that these alerts have not fired by the first hour, and have by the second. */
    async function assertDetected(kind: Fault, alerts: string[], quietHour: number, endHour: number) {
      await assertFiredBy(
        rules.filter(({ alert }) => alerts.includes(alert)),
        simulate({ values, runHours, endHour, fault: { kind, fromHour: faultHours[kind] } }),
        [quietHour, []],
        [endHour, alerts],
      );
    }

    test('the values set the variables of the row', () => {
      assert.deepEqual({ ...getEnv(manifests), ...env }, getEnv(manifests));
    });

    test('no alert fires while every run does as told', async () => {
      const endHour = lastGood + 8 * 24;
      await assertFiredBy(rules, simulate({ values, runHours, endHour }), [endHour, []]);
    });

    test('missing runs fire within hours of the longest gap', () =>
      assertDetected(
        'runs stop',
        ['EtcdUpkeepJobNoSuccess', 'EtcdUpkeepNoSuccess'],
        lastGood + gap + 2,
        lastGood + gap + 4,
      ));

    test('missing metrics fire within hours of the longest gap', () =>
      assertDetected('no metrics arrive', ['EtcdUpkeepNotSeen'], gap + 1, gap + 2));

    test('deleted objects fire with the next run, or after a day of runs', () =>
      assertDetected(
        'objects are deleted',
        ['EtcdUpkeepBackupShrank'],
        second - 1,
        Math.max(second, first + 24),
      ));

    test('missing compactions fire', () => {
      const { retention = 10_000, enabled = true } = values.compaction ?? {};
      const isUsual = !enabled || (gap === 24 && Number(retention) <= 10_000);
      const numberWait = isUsual ? 0 : gap + 2;
      const wait = typeof retention === 'string' ? window + 2 * (gap + 2) : numberWait;
      // Two more hours are for the alert's `for`, and for a failed scrape.
      return assertDetected('compactions stop', ['EtcdNotCompacted'], lastGood, lastGood + 26 + wait + 3);
    });
  });
}
