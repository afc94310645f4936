import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Usage } from '../../../src/bolt/usage/usage.ts';
import { RUN_METRICS } from '../../../src/run/metrics.ts';
import { buildReport } from '../../../src/run/report.ts';
import { createRunState } from '../../../src/run/state.ts';
import { buildGauges, pushMetrics, writeTextfile } from '../../../src/sinks/prometheus.ts';
import { buildLargestUsage, buildUsage } from '../../support/bolt/usage.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { startPushgateway } from '../../support/tools/pushgateway.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { share } from '../fixtures.ts';

const gateway = share(await startPushgateway());
const scratch = share(await scratchFolder('usage'));
const NOW = new Date('2026-03-04T01:00:00Z');

const buildRegistry = (usage?: Usage) =>
  buildGauges(
    RUN_METRICS,
    buildReport({ ...createRunState('1.2.3', NOW), ...(usage && { usage }) }, NOW),
    'prod',
    NOW,
  );

/** Each series of the metric as `resource kind value`. */
const listSeries = (text: string): string[] =>
  (text.match(/^etcd_upkeep_usage_bytes\{.*$/gm) ?? [])
    .map((line) =>
      [/resource="([^"]*)"/, /kind="([^"]*)"/, / (\S+)$/].map((part) => part.exec(line)?.[1]).join(' '),
    )
    .toSorted();

test('usage metrics report live data and history for at most 51 resources', async () => {
  const few = listSeries(await buildRegistry(buildUsage({ pods: [500, 20], events: [0, 7] })).metrics());
  assert.deepEqual(few, ['events history 7', 'events live 0', 'pods history 20', 'pods live 500']);
  const many = listSeries(await buildRegistry(buildLargestUsage(80)).metrics());
  assert.equal(many.length, 51 * 2);
  assert.ok(many.includes('other live 12345') && many.includes('other history 678'), many.join('\n'));
});

const signal = neverAbort();

const sinks = {
  'at a Pushgateway': async (usage?: Usage) => {
    const group = { job: 'etcd-upkeep', cluster: 'prod' };
    await pushMetrics(new URL(gateway.url), buildRegistry(usage), group, { signal });
    return gateway.metrics();
  },
  'in a file': async (usage?: Usage) => {
    const path = join(scratch.path, 'etcd.prom');
    await writeTextfile(path, buildRegistry(usage), signal);
    return readFile(path, 'utf8');
  },
};
for (const [where, send] of Object.entries(sinks)) {
  test(`the metrics of a deleted resource disappear: ${where}`, async () => {
    assert.equal(listSeries(await send(buildUsage({ pods: [5, 1], jobs: [3, 0] }))).length, 4);
    const pods = ['pods history 2', 'pods live 6'];
    assert.deepEqual(listSeries(await send(buildUsage({ pods: [6, 2] }))), pods);
    assert.deepEqual(listSeries(await send()), pods, 'a run that did not look keeps what the last one saw');
    assert.deepEqual(listSeries(await send(buildUsage({}))), ['other history 0', 'other live 0']);
  });
}
