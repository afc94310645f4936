import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { COMPACT_REV_KEY, compactLikeApiServer } from '../../support/etcd/compaction.ts';
import { floodUntilFull } from '../../support/etcd/nearly-full.ts';
import { startLoopCluster } from '../../support/etcd/write-loop.ts';
import { runJson } from '../../support/process/run-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { hasMessage, isNearlyFullWarning } from '../../support/run/log-lines.ts';
import { getReport } from '../../support/run/report.ts';
import { BUCKET, buildAwsEnv, startS3 } from '../../support/stores/s3-server.ts';
import { MIB } from '../../support/util/units.ts';

// All sizes are percent of the quota.

describe('a write loop', { concurrency: 2 }, () => {
  for (const size of [1, 3] as const)
    test(`on ${size} members, it is stopped again and again without a refused write, a pause or a larger file`, async () => {
      await using etcd = await startLoopCluster({ size });
      let peak = 0;
      const { refused, pauses, reports } = await etcd.watch({
        perMinute: 25,
        until(inUse, runs) {
          peak = Math.max(peak, inUse);
          return runs === 4;
        },
      });
      assert.deepEqual(
        [refused, pauses, new Set(reports.map(({ exitCode }) => exitCode))],
        [0, 0, new Set([0])],
      );
      assert.ok((await etcd.readSizes()).file < 97 && peak > 80, `${peak}`);
      assert.ok(etcd.hook.take().length <= 4);
    });

  test('one that writes a large value every few seconds is stopped again and again', async () => {
    await using etcd = await startLoopCluster({ size: 3, quotaBytes: 80 * MIB, valueBytes: 1_000_000 });
    const { refused, reports } = await etcd.watch({ perMinute: 14, until: (_, runs) => runs === 2 });
    assert.deepEqual([refused, reports.map(({ exitCode }) => exitCode)], [0, [0, 0]]);
  });

  test('the next check stops it too, before it has used up the free pages', async () => {
    await using etcd = await startLoopCluster({ file: 88 });
    const watchOnce = () => etcd.watch({ perMinute: 25, until: (_, runs) => runs > 0 });
    await watchOnce();
    const { file } = await etcd.readSizes();
    const { refused, reports } = await watchOnce();
    assert.partialDeepStrictEqual([refused, reports], [0, [{ compaction: { windowFrom: 'write-loop' } }]]);
    assert.ok((await etcd.readSizes()).file < file + 1);
  });

  test('it is stopped although an assessment hangs', async () => {
    await using etcd = await startLoopCluster({ file: 72 });
    await using s3 = await startS3();
    await using proxy = await startS3Proxy(s3.url);
    proxy.fail(({ operation, count }) =>
      operation === 'ListObjectsV2' && count === 0 ? { kind: 'hang' } : undefined,
    );
    const bucket = { ...buildAwsEnv(proxy.url), BACKUP_STORE: `s3://${BUCKET}`, CLUSTER_NAME: 'prod' };
    const { refused, reports, lines } = await etcd.watch(
      { perMinute: 15, until: (_, runs) => runs > 0 },
      bucket,
    );
    assert.ok(!lines.some(hasMessage('earlier backups not read')));
    assert.partialDeepStrictEqual([refused, reports], [0, [{ compaction: { windowFrom: 'write-loop' } }]]);
  });

  test('one that stops at 88 keeps its window', async () => {
    await using etcd = await startLoopCluster({ size: 3 });
    let stoppedAt = Infinity;
    const loop = etcd
      .write({ perMinute: 11, until: (inUse) => inUse >= 88 })
      .then(() => (stoppedAt = Date.now()));
    const { reports } = await etcd.watch({ perMinute: 0, until: () => Date.now() > stoppedAt + 45_000 });
    await loop;
    assert.doesNotMatch(JSON.stringify(reports), /"windowFrom":"(write-loop|NOSPACE)/);
  });

  test('without kube-apiserver, its first rescue also shrinks the file', async () => {
    await using etcd = await startLoopCluster({ size: 3, live: 20 });
    await etcd.cluster.etcdctl('del', COMPACT_REV_KEY);
    const env = { COMPACTION_RETENTION: '100' };
    const { refused } = await etcd.watch({ perMinute: 10, until: (_, runs) => runs > 0 }, env);
    assert.equal(refused, 0);
    assert.ok((await etcd.readSizes()).file < 60);
  });

  for (const [what, isLive, settings] of [
    ['of live data', true, {}],
    ['with COMPACTION_SHORTEN_WHEN_FULL=false', false, { COMPACTION_SHORTEN_WHEN_FULL: 'false' }],
    ['with COMPACTION_ENABLED=false', false, { COMPACTION_ENABLED: 'false' }],
    ['with backups off', false, { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' }],
  ] as const)
    test(`one ${what} gets no run before NOSPACE`, async () => {
      await using etcd = await startLoopCluster();
      const { lines } = await etcd.watch({ perMinute: 25, isLive, until: (_, runs) => runs > 0 }, settings);
      assert.match(String(lines.find(({ msg }) => msg === 'starting a run')?.reason), /NOSPACE/);
    });

  test('a file beyond an outdated QUOTA_BYTES gets no rescue for its heartbeats', async () => {
    await using etcd = await startLoopCluster({ size: 3, live: 50, file: 0 });
    const end = Date.now() + 40_000;
    const { reports } = await etcd.watch(
      { perMinute: 0.5, until: () => Date.now() > end },
      { QUOTA_BYTES: String(20 * MIB) },
    );
    assert.deepEqual(reports, []);
  });

  test('updates that fit into the free pages keep their window', async () => {
    await using etcd = await startLoopCluster({ size: 3, live: 62, file: 88 });
    await compactLikeApiServer(etcd.cluster);
    const { reports } = await etcd.watch(
      { perMinute: 25, until: (inUse, runs) => inUse > 84 || runs > 0 },
      { DEFRAG_ENABLED: 'false' },
    );
    assert.doesNotMatch(JSON.stringify(reports), /"windowFrom":"write-loop/);
  });

  test('a burst in a file that is mostly free raises no alarm, and the next check defragments', async () => {
    await using etcd = await startLoopCluster({ size: 3, live: 37, file: 88 });
    await compactLikeApiServer(etcd.cluster);
    const { lines } = await etcd.watch({ perMinute: 25, until: (inUse) => inUse > 52 });
    assert.deepEqual([lines.filter(isNearlyFullWarning), etcd.hook.take()], [[], []]);
    await etcd.watch({ perMinute: 0, until: (_, runs) => runs > 0 });
    assert.ok((await etcd.readSizes()).file < 60);
  });

  test('the wait for a burst ends for a flood of live data', async () => {
    await using etcd = await startLoopCluster({ size: 3, live: 50, file: 95 });
    await compactLikeApiServer(etcd.cluster);
    await using job = await startJob(etcd.env, { args: ['guard', '--stay=1h'], timeoutMs: 3_600_000 });
    const isWaiting = () => job.lines.some(hasMessage('a run has to wait'));
    const hasRun = () => job.lines.some(hasMessage('starting a run'));
    await etcd.write({ perMinute: 20, until: () => isWaiting() || hasRun() });
    assert.ok(!hasRun());
    await etcd.write({ perMinute: 30, isLive: true, until: (inUse) => inUse > 76 });
    await etcd.write({ perMinute: 10, isLive: true, until: (inUse) => hasRun() || inUse > 92 });
    assert.ok(hasRun(), JSON.stringify(job.lines));
  });

  test('if its backup fails, nothing is compacted', async () => {
    await using etcd = await startLoopCluster();
    const { reports } = await etcd.watch(
      { perMinute: 25, until: (_, runs) => runs > 0 },
      { BACKUP_STORE: '/dev/null/store' },
    );
    assert.partialDeepStrictEqual(reports, [{ exitCode: 4 }]);
    assert.ok((await etcd.readSizes()).inUse > 80);
  });

  test("a file that grows during its rescue gets only that rescue's message", async () => {
    await using etcd = await startLoopCluster();
    await using job = await startJob(etcd.env, { args: ['guard', '--stay=1h'], timeoutMs: 3_600_000 });
    const loop = etcd.write({ perMinute: 20, until: () => job.lines.some(hasMessage('starting a run')) });
    await job.waitForLine(({ step }) => step === 'lock', 120_000);
    job.kill('SIGSTOP');
    await loop;
    const grownAt = Date.now() + 7000;
    await etcd.write({ perMinute: 60, until: () => Date.now() > grownAt });
    etcd.hook.take(); // the warning from before the rescue
    job.kill('SIGCONT');
    await job.waitForLine(hasMessage('report'));
    const end = Date.now() + 25_000;
    await etcd.write({ perMinute: 5, until: () => Date.now() > end });
    const texts = etcd.hook.take().map(({ text }) => text);
    assert.equal(texts.length, 1, texts.join('\n'));
  });

  test('the pause after its rescue ends for a flood of live data', async () => {
    await using etcd = await startLoopCluster({ size: 3 });
    await using job = await startJob(etcd.env, { args: ['guard', '--stay=1h'], timeoutMs: 3_600_000 });
    const countRuns = () => job.lines.filter(hasMessage('report')).length;
    await etcd.write({ perMinute: 20, until: () => countRuns() > 0 });
    const before = job.lines.length;
    await etcd.write({ perMinute: 30, isLive: true, until: (inUse) => inUse > 75 });
    // While a run would still free something, the ordinary pause applies, so the flood has to go on.
    const hasActed = () =>
      job.lines.slice(before).some((line) => hasMessage('starting a run')(line) || isNearlyFullWarning(line));
    await etcd.write({ perMinute: 10, isLive: true, until: (inUse) => hasActed() || inUse > 96 });
    assert.ok(hasActed(), JSON.stringify(job.lines.slice(before)));
  });

  test('status shows NOSPACE that began during the backup of a rescue', async () => {
    await using etcd = await startLoopCluster({ file: 88 });
    await using job = await startJob(etcd.env, { args: ['guard', '--stay=1h'] });
    const loop = etcd.write({ perMinute: 20, until: () => job.lines.some(hasMessage('starting a run')) });
    await job.waitForLine(({ step }) => step === 'lock', 120_000);
    job.kill('SIGSTOP');
    await Promise.all([loop, floodUntilFull(etcd.cluster)]);
    job.kill('SIGCONT');
    await job.waitForLine(hasMessage('report'));
    assert.partialDeepStrictEqual(await runJson(['status'], etcd.env), { lastRescue: { cause: 'nospace' } });
  });

  test('status shows a rescue at NOSPACE', async () => {
    await using etcd = await startLoopCluster();
    const end = Date.now() + 5000;
    assert.ok((await etcd.write({ perMinute: 600, until: () => Date.now() > end })) > 0);
    assert.equal((await runJob(etcd.env, { args: ['guard'] })).code, 0);
    assert.partialDeepStrictEqual(await runJson(['status'], etcd.env), {
      lastRescue: { cause: 'nospace' },
      verdict: { needsAction: false },
    });
  });
});

test('the guard, a run, status and check agree on whether etcd is nearly full', async () => {
  await using etcd = await startLoopCluster({ live: 78, file: 86 });
  for (const [GUARD_QUOTA_USAGE, isNearlyFull] of [
    ['', true],
    ['0.6', true],
    ['0.89', false],
  ] as const) {
    const env = { ...etcd.env, GUARD_QUOTA_USAGE };
    const warnings = [
      getReport(await runJob(env)).warningCodes.includes('quota-nearly-full'),
      (await runJob(env, { args: ['guard'] })).lines.some(isNearlyFullWarning),
      (await runJson(['status'], env)).verdict.needsAction,
      (await runJob(env, { args: ['check'] })).stdout.includes('quota-nearly-full'),
    ];
    assert.deepEqual(warnings, Array(4).fill(isNearlyFull), GUARD_QUOTA_USAGE);
  }
});

for (const variable of ['GUARD_QUOTA_USAGE', 'DEFRAG_QUOTA_USAGE'])
  test(`with a low ${variable}, a run advises no deletion, but the threshold that ends its warning`, async () => {
    await using etcd = await startLoopCluster({ file: 56 });
    const listWarnings = async (env = {}) =>
      getReport(await runJob({ ...etcd.env, [variable]: '0.5', ...env })).warnings.join();
    assert.doesNotMatch(await listWarnings(), /^$|delete/);
    assert.equal(await listWarnings({ GUARD_QUOTA_USAGE: '0.7' }), '');
  });

test('without kube-apiserver, the advice of a run ends the warning about kept history', async () => {
  await using etcd = await startLoopCluster({ live: 5, file: 92 });
  await etcd.cluster.etcdctl('del', COMPACT_REV_KEY);
  const warnings = getReport(await runJob(etcd.env)).warnings.join();
  const [, name = '', value = ''] = /If it is history, .*?(\w+)=(\w+)/.exec(warnings) ?? [];
  assert.deepEqual(getReport(await runJob({ ...etcd.env, [name]: value })).warningCodes, []);
  assert.equal((await runJson(['status'], etcd.env)).verdict.needsAction, false);
});

test("with kube-apiserver, slower clients end a run's warning about kept history", async () => {
  await using etcd = await startLoopCluster({ live: 5, file: 92 });
  assert.deepEqual(getReport(await runJob(etcd.env)).warningCodes, ['quota-nearly-full']);
  const end = Date.now() + 3000;
  await etcd.write({ perMinute: 1, until: () => Date.now() > end });
  await compactLikeApiServer(etcd.cluster);
  assert.deepEqual(getReport(await runJob(etcd.env)).warningCodes, []);
  assert.equal((await runJson(['status'], etcd.env)).verdict.needsAction, false);
});
