import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startLoopCluster } from '../../support/etcd/write-loop.ts';
import { runCommand, runJson } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { hasMessage, isNearlyFullWarning } from '../../support/run/log-lines.ts';

test('a check stops a write loop before NOSPACE, and status and the checks of other nodes know of it', async () => {
  // The loop is more than the check's lead away from the quota, so that a slow machine has all of it.
  await using etcd = await startLoopCluster();
  const on = (node: string) => ({
    ...etcd.env,
    NODE_NAME: node,
    BACKUP_STORE: `${etcd.cluster.folder}/${node}`,
  });
  const { refused, pauses, reports, lines } = await etcd.watch(
    { perMinute: 20, until: (_, runs) => runs > 0 },
    on('cp-1'),
  );
  assert.deepEqual([refused, pauses], [0, 0]);
  assert.partialDeepStrictEqual(reports, [{ exitCode: 0, compaction: { windowFrom: 'write-loop' } }]);
  assert.ok((await etcd.readSizes()).inUse < 60);
  assert.ok(Number(lines.find(isNearlyFullWarning)?.secondsUntilQuota) < 120); // twice the truth

  const check = await runJob(on('cp-2'), { args: ['guard'] });
  assert.ok(check.lines.some(hasMessage('no second run so soon')), check.stdout);
  const { lastRescue, verdict } = await runJson(['status'], on('cp-2'));
  assert.partialDeepStrictEqual(lastRescue, { node: 'cp-1', cause: 'write-loop' });
  assert.equal(verdict.needsAction, true);

  // A later backup of that node does not hide the rescue, which by itself needs no action.
  assert.equal((await runJob({ ...on('cp-1'), COMPACTION_RETENTION: '0' })).code, 0);
  for (const env of [on('cp-2'), { ...on('cp-1'), NODE_NAME: '' }])
    assert.partialDeepStrictEqual(await runJson(['status'], env), {
      lastRescue: { name: lastRescue.name },
      verdict: { needsAction: false },
    });
  const [, advice = ''] =
    /etcd-upkeep (usage \S+)/.exec((await runCommand(['status'], on('cp-2'))).stdout) ?? [];
  assert.match((await runCommand(advice.split(' '), on('cp-1'))).stdout, /configmaps\/default\/loop/);
});
