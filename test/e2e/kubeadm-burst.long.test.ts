import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { COMPACT_REV_KEY } from '../support/etcd/compaction.ts';
import { waitUntil } from '../support/util/wait.ts';
import { completeJob, createJob } from './release.ts';
import { MINUTE_MS, startSmallQuota } from './small-quota.ts';

// Three kubeadm nodes. All sizes are percent of the quota.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const nodes = await startSmallQuota(stack, { suspend: true }, 3);
const { plane, kube, readUsage } = nodes;

test('a check that comes early in a burst stays, and prevents NOSPACE', {
  timeout: 30 * MINUTE_MS,
}, async (t) => {
  await nodes.addLiveData(72);
  await completeJob(plane, 'night');
  const readKey = () => plane.etcdctl('get', COMPACT_REV_KEY);
  const key = await readKey();
  await waitUntil(
    "kube-apiserver's next compaction",
    async () => (await readKey()) !== key || sleep(2000, false),
    11 * MINUTE_MS,
  );

  const room = 100 - (await readUsage());
  const check = sleep(3.8 * MINUTE_MS).then(() => createJob(plane, 'check', 'etcd-upkeep-guard'));
  await Promise.all([check, nodes.write(room, 10)]);
  const lines = (await kube('logs', 'job/check'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const reports = lines.filter(({ msg }) => msg === 'report');
  t.diagnostic(
    `room ${room.toFixed(1)}; ${lines[0].reason}; ${reports.length} backups; the end at ${(await readUsage()).toFixed(1)}`,
  );
  assert.equal(reports[0]?.steps.compact.status, 'done');
  assert.equal(await plane.etcdctl('alarm', 'list'), '');
});

test('a check that stays ends NOSPACE after a flood', { timeout: 10 * MINUTE_MS }, async (t) => {
  await nodes.waitForWatchingCheck();
  t.diagnostic(
    `a flood from ${(await readUsage()).toFixed(1)}: writes return after ${await nodes.flood()} s`,
  );
  assert.ok((await readUsage()) < 80);
});
