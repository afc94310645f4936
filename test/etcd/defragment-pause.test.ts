import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Report } from '../../src/run/report.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { delayAtFailPoint, disableFailPoint } from '../support/etcd/fail-point.ts';
import { fill } from '../support/etcd/fill.ts';
import { assertCommandEnded, runCommand, runJson } from '../support/process/run-command.ts';
import { startJob } from '../support/process/run-job.ts';
import { getReport } from '../support/run/report.ts';
import { MIB } from '../support/util/units.ts';

const POINT = 'defragBeforeCopy';
const TOO_LONG = 'defrag-pause-too-long';

const buildEnv = (cluster: Cluster) => ({
  ...cluster.env,
  BACKUP_STORE: join(cluster.folder, 'store'),
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  DEFRAG_WAIT: '0s',
});

const countDefragmented = ({ members }: Report): number =>
  members.filter(({ defragmented }) => defragmented).length;

test('after a pause above DEFRAG_MAX_PAUSE, all members wait until the limit is raised or the quota is at risk', async () => {
  await using cluster = await startCluster({ size: 3, failPoints: true, quotaBytes: 16 * MIB });
  await fill(cluster, { keys: 200, valueBytes: 10_000 });
  const env = { ...buildEnv(cluster), DEFRAG_MAX_PAUSE: '1s' };
  const run = async (more = {}) =>
    getReport(assertCommandEnded(await runCommand(['run'], { ...env, ...more }), 0));
  for (const member of cluster.members) await delayAtFailPoint(member, POINT, 1500);

  const first = await run();
  assert.deepEqual([countDefragmented(first), first.warningCodes], [1, [TOO_LONG]]);
  assert.equal(first.members.filter(({ code }) => code === TOO_LONG).length, 2);

  const { members, steps } = await runJson(['status'], env);
  for (const { expectedPauseSeconds } of members) assert.ok(expectedPauseSeconds >= 1.5);
  assert.partialDeepStrictEqual(steps.defragment, { would: 'skip', code: TOO_LONG });
  const second = await run();
  assert.deepEqual(
    [countDefragmented(second), second.steps.defragment.code, second.warningCodes],
    [0, TOO_LONG, [TOO_LONG]],
  );

  for (const member of cluster.members) await disableFailPoint(member, POINT);
  assert.equal(countDefragmented(await run({ DEFRAG_QUOTA_USAGE: '0.1' })), 3);
  assert.equal(countDefragmented(await run({ DEFRAG_MAX_PAUSE: '10m' })), 3);
});

test('a member that grows during a run is reported with the size that its defragmentation found', async () => {
  await using cluster = await startCluster({ size: 3 });
  await using job = await startJob({ ...buildEnv(cluster), DEFRAG_WAIT: '1s' }, { isCold: true });
  await job.waitForLine(({ msg }) => msg === 'member defragmented');
  job.kill('SIGSTOP');
  await fill(cluster, { keys: 4, valueBytes: 500_000, overwrites: 5 });
  const { header } = JSON.parse(await cluster.etcdctl('put', 'last', 'x', '-w=json'));
  await cluster.etcdctl('compact', '--physical', String(header.revision));
  job.kill('SIGCONT');

  const { members, reclaimedBytes } = getReport(await job.finished);
  assert.ok(members.some(({ before }) => Number(before?.dbSize) > 10 * MIB));
  assert.ok(reclaimedBytes > 8 * MIB, `${reclaimedBytes}`);
});
