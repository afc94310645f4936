import assert from 'node:assert/strict';
import { test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { startPrometheus } from '../support/tools/prometheus.ts';
import { startPushgateway } from '../support/tools/pushgateway.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { ALL_ALERTS, listRules, renderRules } from './rules.ts';

test("the manual's command ends the alerts on a second store that was removed", async () => {
  await using cluster = await startCluster();
  await using store = await scratchFolder('store');
  await using gateway = await startPushgateway();
  const rules = listRules(await renderRules({ values: ALL_ALERTS })).filter(({ alert }) =>
    /(CopyFailed|(Upkeep|Backup)NoSuccess)$/.test(alert),
  );
  await using prometheus = await startPrometheus({
    jobs: { pushgateway: gateway.url },
    rules: { groups: [{ name: 'copies', rules }] },
  });
  const waitForAlerts = (...names: string[]) =>
    waitUntil(`the alerts are [${names.join()}]`, async () => {
      const alerts = (await prometheus.alerts()).map(({ labels }) => labels['alertname'] ?? '');
      return alerts.toSorted().join() === names.join();
    });
  const env = {
    ...cluster.env,
    ...BACKUP_ONLY,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: store.path,
    METRICS_PUSHGATEWAY_URL: gateway.url,
  };
  async function runBoth(more = {}): Promise<void> {
    for (const command of ['run', 'backup'])
      assertCommandEnded(await runJob({ ...env, ...more }, { args: [command] }), 0);
  }

  await runBoth({ BACKUP_COPY_STORE: '/proc/no' });
  await runBoth();
  await waitForAlerts('EtcdUpkeepBackupCopyFailed', 'EtcdUpkeepCopyFailed');

  const [, script = ''] =
    /^### Delete old metrics$[^]*?```sh\n([^]*?)```/m.exec(read('docs/monitoring.md')) ?? assert.fail();
  await runProgram('bash', ['-ec', script], { env: plainEnv({ PUSHGATEWAY: gateway.url, CLUSTER: 'prod' }) });
  await waitForAlerts();
  await runBoth();
  assert.match(await gateway.metrics(), /^etcd_upkeep_last_success_timestamp_seconds/m);
  assert.doesNotMatch(await gateway.metrics(), /copy_success/);
});
