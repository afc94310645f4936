import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { GATEWAY } from '../support/kubernetes/network.ts';
import { CHART } from '../support/kubernetes/chart.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { completeJob, runHelmOn } from './release.ts';
import { MINUTE_MS, startSmallQuota } from './small-quota.ts';

// One kubeadm node, whose only member the guard leaves alone until NOSPACE. All sizes are percent of the quota.

const NODES = 1;
const MINUTES = 30;

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
// The gateway's address exists only after the nodes have started.
const nodes = await startSmallQuota(stack, { suspend: true }, NODES);
const hook = stack.use(await startWebhook(GATEWAY));

test('checks end each NOSPACE of a long flood that begins at 40, two minutes before one of them', {
  timeout: (MINUTES + 15) * MINUTE_MS,
}, async (t) => {
  await nodes.addLiveData(40);
  await completeJob(nodes.plane, 'night');
  const first = new Date(Date.now() + 2.5 * MINUTE_MS).getUTCMinutes() % 10;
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

  const gaps = await nodes.keepFlooding(10, MINUTES);
  const messages = hook.take();
  t.diagnostic(await nodes.kube('get', 'pods').catch(String));
  t.diagnostic(`gaps in seconds: ${gaps.join()}; ${messages.length} messages`);
  assert.ok(gaps.length >= 3 && Math.max(...gaps) < 120);
  assert.ok(messages.length >= 5 && messages.length <= 20);
});
