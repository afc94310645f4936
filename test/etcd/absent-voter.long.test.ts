import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { setAlarm } from '../support/etcd/alarm.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { LOW_THRESHOLDS } from '../support/run/settings.ts';

// MEMBER_WAIT, which the chart sets for scheduled runs.

const cluster = await startCluster({ size: 3, tls: true });
after(() => cluster[Symbol.asyncDispose]());
const local = cluster.member(0);
const env = {
  ...cluster.env,
  ...LOW_THRESHOLDS,
  ETCDCTL_ENDPOINTS: local.clientUrl,
  ETCD_DEFAULT_DATA_DIR: local.dataDir,
  COMPACTION_RETENTION: '0',
  MEMBER_WAIT: '2m',
};

for (const [what, member, seconds] of [
  ['the local member restarts', local, 12],
  ['the third node boots later', cluster.member(2), 25],
] as const)
  test(`a run maintains the cluster if ${what}`, async () => {
    await fill(cluster, { keys: 20, valueBytes: 100_000, overwrites: 3 });
    await member.stop();
    const [result] = await Promise.all([
      runInNewStore(env),
      sleep(seconds * 1000).then(() => member.start()),
    ]);
    assertSteps(assertRunEnded(result, 0, 'ok'), { compact: 'done', defragment: 'done' });
  });

test('if the member stays away, the run takes its backup after the wait, and no other command waits', async () => {
  await cluster.member(2).stop();
  await cluster.waitHealthy();
  const impatient = { ...env, ETCDCTL_DIAL_TIMEOUT: '1s' };
  const report = assertRunEnded(await runInNewStore({ ...impatient, MEMBER_WAIT: '5s' }), 5, 'partial');
  assertSteps(report, { backup: 'done', compact: 'refused' });

  await setAlarm(cluster, 'NOSPACE');
  for (const args of [['status'], ['check'], ['guard'], ['backup'], ['run', '--dry-run']]) {
    // The wait would be longer than the test's limit.
    const { code } = await runInNewStore({ ...impatient, MEMBER_WAIT: '10m' }, { args, timeoutMs: 60_000 });
    assert.equal(code, args.includes('--dry-run') ? 0 : 5, args.join(' '));
  }
});
