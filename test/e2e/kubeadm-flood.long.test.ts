import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { GATEWAY } from '../support/kubernetes/network.ts';
import { CHART } from '../support/kubernetes/chart.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { completeJob, runHelmOn } from './release.ts';
import { MINUTE_MS, startSmallQuota } from './small-quota.ts';

// A write loop on kubeadm nodes. All sizes are percent of the quota.

const NODES = Number(process.env.NODES ?? 1);
const MINUTES = Number(process.env.MINUTES ?? 20);

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
// The gateway's address exists only after the nodes have started.
const nodes = await startSmallQuota(stack, { suspend: true }, NODES);
const hook = stack.use(await startWebhook(GATEWAY));

test('etcd refuses no write of a long loop that begins at 40, a minute before a check', {
  timeout: (MINUTES + 15) * MINUTE_MS,
}, async (t) => {
  await nodes.addLiveData(40);
  await completeJob(nodes.plane, 'night');
  const first = new Date(Date.now() + 2 * MINUTE_MS).getUTCMinutes() % 10;
  const values = {
    suspend: false,
    guard: {
      schedule: `${first}-59/10 * * * *`,
      successfulJobsHistoryLimit: 10,
      ttlSecondsAfterFinished: 7200,
    },
    extraEnv: [{ name: 'NOTIFY_WEBHOOK_URL', value: hook.env.NOTIFY_WEBHOOK_URL }],
  };
  const flags = Object.entries(values).map(([name, value]) => `--set-json=${name}=${JSON.stringify(value)}`);
  await runHelmOn(nodes.plane, 'upgrade', 'etcd-upkeep', CHART, '--reuse-values', ...flags);

  const listRestarts = () =>
    nodes.kube('get', 'pods', '--selector=tier=control-plane', '--output=jsonpath={..restartCount}');
  const restarts = await listRestarts();
  const seen = await nodes.keepFlooding(11, MINUTES);
  const messages = hook.take();
  t.diagnostic(
    JSON.stringify({ ...seen, restarts: [restarts, await listRestarts()], messages: messages.length }),
  );
  t.diagnostic(await nodes.kube('get', 'pods', '--output=wide'));
  const checks = '--selector=app.kubernetes.io/component=guard';
  const log = await nodes.kube('logs', checks, '--tail=-1');
  for (const line of log
    .split('\n')
    .filter((one) => /"msg":"(report|starting a run|a database is|no second)/.test(one))) {
    const { time, msg, reason, summary } = JSON.parse(line);
    t.diagnostic(`${time} ${msg}: ${summary ?? reason}`);
  }
  assert.deepEqual([seen.refused, await listRestarts()], [0, restarts]);
  assert.ok(messages.length > 0 && messages.length <= 20);
});
