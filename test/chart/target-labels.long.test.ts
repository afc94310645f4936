import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { startEchoServer } from '../support/run/canaries.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { startPrometheus } from '../support/tools/prometheus.ts';
import { waitUntil } from '../support/util/wait.ts';
import { listRules, renderRules } from './rules.ts';

const clusterName = 'production';
const [QUERY] =
  /etcd_upkeep_build_info\S*/.exec(read('docs/examples/monitoring-values.yaml')) ?? assert.fail();

for (const label of [clusterName, 'other'])
  test(`with the target label cluster=${label}, the example's query agrees with EtcdUpkeepNotSeen, and allClusters sees the run`, async () => {
    await using cluster = await startCluster();
    const METRICS_TEXTFILE = join(cluster.folder, 'run.prom');
    await runInNewStore({ ...cluster.env, CLUSTER_NAME: clusterName, METRICS_TEXTFILE });
    const metrics = await readFile(METRICS_TEXTFILE, 'utf8');
    await using exporter = await startEchoServer(200, () => metrics);
    await using prometheus = await startPrometheus({
      jobs: { node: `http://${exporter.host}` },
      labels: { cluster: label },
    });
    // A later scrape can time out, which hides the metrics.
    let scrapedAt: number | undefined;
    await waitUntil('a scrape', async () => {
      const [sample] = await prometheus.query(
        `timestamp(etcd_upkeep_build_info{exported_cluster="${clusterName}"})`,
      );
      scrapedAt = sample?.value;
      return scrapedAt !== undefined;
    });
    const hasResult = async (expr = '') => (await prometheus.query(expr, scrapedAt)).length > 0;
    async function isSeen(allClusters: boolean): Promise<boolean> {
      const rules = await renderRules({ values: { clusterName, prometheusRule: { runs: { allClusters } } } });
      return !(await hasResult(listRules(rules).find(({ alert }) => alert === 'EtcdUpkeepNotSeen')?.expr));
    }

    const matches = label === clusterName;
    assert.deepEqual(
      [await hasResult(QUERY), await isSeen(false), await isSeen(true)],
      [matches, matches, true],
    );
  });
