import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { CHART } from '../support/kubernetes/chart.ts';
import { waitForApiServers } from './accident.ts';
import { poll } from './api.ts';
import { placeOn } from './full-release.ts';
import { completeJob, runHelmOn } from './release.ts';
import { createConfigMap, createPrograms, listConfigMaps, typeRestore } from './restore-setup.ts';
import { MINUTE_MS, startSmallQuota } from './small-quota.ts';

// One kubeadm node whose live data fills 82 % of the quota, with a check every minute.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const guard = { enabled: true, schedule: '* * * * *', staticPod: { enabled: true } };
const nodes = await startSmallQuota(stack, { guard }, 1);
const { plane, kube, waitForWatchingCheck } = nodes;
await nodes.addLiveData(82);

const CHECKS = '--selector=app.kubernetes.io/component=guard,job-name';
const OPTIONS = { timeout: 12 * MINUTE_MS };

async function countChecks(...phases: string[]): Promise<number> {
  const listed = await kube('get', 'pods', CHECKS, '--output=jsonpath={.items[*].status.phase}');
  return listed.split(' ').filter((phase) => phases.includes(phase)).length;
}

test('a run and an upgrade work beside a check that stays, and checks do not pile up', OPTIONS, async () => {
  await waitForWatchingCheck();
  await completeJob(plane, 'beside');
  await runHelmOn(
    plane,
    'upgrade',
    'etcd-upkeep',
    CHART,
    '--reuse-values',
    '--set=guard.minPause=20m',
    '--wait',
  );
  for (let look = 0; look < 18; look += 1) {
    await sleep(10_000);
    assert.ok((await countChecks('Pending', 'Running')) <= 2);
  }
  assert.equal(await countChecks('Failed'), 0);
});

test('a drain evicts the check, and those that have waited catch up', OPTIONS, async () => {
  await waitForWatchingCheck();
  await kube('drain', 'cp-1', '--timeout=30s');
  await poll('three waiting checks', async () => (await countChecks('Pending')) >= 3 || sleep(2000, false));
  await kube('uncordon', 'cp-1');
  await poll('no waiting check', async () => (await countChecks('Pending')) === 0 || sleep(2000, false));
  assert.doesNotMatch(await kube('get', 'jobs'), /Failed/);
});

/** Waits for a check that has just started, so that a flood does not fall between two pods. */
async function waitForNewCheck(): Promise<void> {
  const previous = await waitForWatchingCheck(8 * MINUTE_MS);
  await poll('the next check', async () => (await waitForWatchingCheck()) !== previous || sleep(2000, false));
}

test('a check ends NOSPACE on the only member, also beside the static pod', OPTIONS, async (t) => {
  await waitForNewCheck();
  t.diagnostic(`writes return after ${await nodes.flood()} s`);
  await waitForApiServers(plane);

  await placeOn(nodes.first, await createPrograms(stack));
  await waitForNewCheck();
  t.diagnostic(`with the static pod, after ${await nodes.flood()} s`);
  await waitForApiServers(plane);
});

test('a restore works beside a check that stays, and the checks resume', OPTIONS, async () => {
  await createConfigMap(plane, 'kept');
  await completeJob(plane, 'before-restore');
  await createConfigMap(plane, 'made-later');
  await waitForNewCheck();
  await using terminal = typeRestore(nodes.first, 'latest', '--replace-healthy', '--yes');
  await terminal.expectExit(0);
  assert.deepEqual(await listConfigMaps(plane), ['kept']);

  await waitForNewCheck();
  await poll('at most two checks', async () => (await countChecks('Pending', 'Running')) <= 2);
  await completeJob(plane, 'after-restore');
});

test('an uninstall ends a check that stays', OPTIONS, async () => {
  await waitForWatchingCheck(8 * MINUTE_MS);
  await runHelmOn(plane, 'uninstall', 'etcd-upkeep', '--wait');
  await poll('no check', async () => (await countChecks('Pending', 'Running')) === 0);
});
