import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type DrillFigures, pushDrill } from '../../../src/drill/sinks.ts';
import { buildDrillReport } from '../../support/backups/drill-report.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { startPushgateway } from '../../support/tools/pushgateway.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { share } from '../fixtures.ts';

const gateway = share(await startPushgateway());
const signal = neverAbort();
const push = (figures: DrillFigures, url = gateway.url) =>
  pushDrill(figures, 'prod', { pushgatewayUrl: new URL(url) }, signal);

/** The values of a metric by resource, or by '' where it has none; of drills alone. */
async function readSeries(name: string): Promise<Record<string, number>> {
  const lines = (await gateway.metrics()).match(new RegExp(`^etcd_upkeep_${name}\\{.*$`, 'gm')) ?? [];
  const own = lines.filter(
    (line) => line.includes('cluster="prod"') && line.includes('job="etcd-upkeep-drill"'),
  );
  assert.equal(own.length, lines.length, lines.join('\n'));
  return Object.fromEntries(
    own.map((line) => [/resource="([^"]*)"/.exec(line)?.[1] ?? '', Number(line.split(' ').at(-1))]),
  );
}

test("a drill's result is pushed to its own group, and a failed drill keeps the last success", async () => {
  assert.equal(await push(buildDrillReport()), undefined);
  assert.deepEqual(await readSeries('drill_last_exit_code'), { '': 0 });
  assert.deepEqual(await readSeries('drill_way_back_seconds'), { '': 5.5 });
  assert.deepEqual(await readSeries('drill_stored_objects'), { secrets: 5, configmaps: 7, orphans: 3 });
  assert.deepEqual(await readSeries('drill_served_objects'), { secrets: 5, configmaps: 7 });
  assert.deepEqual(await readSeries('drill_unreadable_objects'), { secrets: 0, configmaps: 0, orphans: 0 });
  const success = await readSeries('drill_last_success_timestamp_seconds');

  const resources = [{ resource: 'secrets', stored: 5, unreadable: { count: 4 } }];
  assert.equal(await push({ exitCode: 4, resources }), undefined);
  assert.deepEqual(await readSeries('drill_last_exit_code'), { '': 4 });
  assert.deepEqual(await readSeries('drill_unreadable_objects'), { secrets: 4 });
  assert.deepEqual(await readSeries('drill_last_success_timestamp_seconds'), success);
});

test('drill metrics list resources with unreadable objects first', async () => {
  const many = Array.from({ length: 80 }, (_, at) => ({
    resource: `r${at}`,
    stored: 100 + at,
    served: 100 + at,
  }));
  const resources = [...many, { resource: 'secrets', stored: 1, unreadable: { count: 1 } }];
  assert.equal(await push({ exitCode: 4, resources }), undefined);
  const pushed = await readSeries('drill_unreadable_objects');
  assert.equal(Object.keys(pushed).length, 50);
  assert.equal(pushed['secrets'], 1);
  assert.equal(pushed['r79'], 0);
});

test('an unreachable Pushgateway is reported after a drill', async () => {
  const warning = await push(buildDrillReport(), 'http://127.0.0.1:1');
  assertMentions(warning, 'METRICS_PUSHGATEWAY_URL', '127.0.0.1:1', '[sink-failed]');
  assert.equal(await pushDrill(buildDrillReport(), 'prod', {}, signal), undefined);
});
