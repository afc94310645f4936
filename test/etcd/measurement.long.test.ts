import assert from 'node:assert/strict';
import { test } from 'node:test';
import { between, fillAged, GROWING, LARGE, SHRINKING } from '../support/etcd/aged-data.ts';
import { compactLikeApiServer } from '../support/etcd/compaction.ts';
import { fill } from '../support/etcd/fill.ts';
import { listFailedCalls } from '../support/etcd/metrics.ts';
import {
  addHistory,
  countDefragmented,
  fillNearly,
  QUOTA,
  SCALED_ETCD,
  SCALED_SETTINGS,
  startNearlyFull,
} from '../support/etcd/nearly-full.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { runJob } from '../support/process/run-job.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { getReport } from '../support/run/report.ts';
import { assertMentions } from '../support/util/mentions.ts';

// A run measures the size after a defragmentation once it has compacted. The guard has only the newest backup's prediction.

const SMALL = between(200, 900);
const NO_BACKUPS = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' };
const NO_HISTORY = { COMPACTION_RETENTION: '0' };

test('without backups, a run does not grow a file to its quota, and shrinks one that is loosely packed', async (t) => {
  await using dense = await startNearlyFull(GROWING, 0.87, 0.9);
  const run = await dense.observe(t, 'run', NO_BACKUPS);
  assert.partialDeepStrictEqual(run, { code: 0, isFull: false, defragmented: 0, streams: 1 });
  assert.equal(run.warnings.length, 1);
  assert.deepEqual((await listFailedCalls(dense.cluster)).flat(), []);
  await using loose = await startNearlyFull(SHRINKING, 0.9);
  assert.partialDeepStrictEqual(await loose.observe(t, 'run', NO_BACKUPS), { defragmented: 3, streams: 1 });
});

test('the first run on an etcd that was never compacted shrinks the half-empty pages that it leaves', async (t) => {
  await using full = await startNearlyFull(SMALL, 0);
  await fillAged(full.cluster, {
    sizes: between(600, 1000),
    inUse: 0.92 * QUOTA,
    renewals: 1,
    renewalBytes: 400,
    compacts: false,
  });
  const run = await full.observe(t, 'run', NO_HISTORY);
  assert.partialDeepStrictEqual(run, { code: 0, defragmented: 3, warnings: [] });
  assert.ok(run.usage < 0.7);
});

test('a single member shrinks if its history is keys with empty values', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.34, 0, { size: 1 });
  const history = { renewals: 4, renewalBytes: 0, compacts: false };
  await fillAged(full.cluster, {
    sizes: between(200, 300),
    inUse: 0.87 * QUOTA,
    prefix: '/registry/pods/',
    ...history,
  });
  const run = await full.observe(t, 'run', NO_HISTORY);
  assert.partialDeepStrictEqual(run, { code: 0, defragmented: 1 });
  assert.ok(run.usage < 0.75);
});

test('a run does not grow a file by 44 % after its compaction', async (t) => {
  await using full = await startNearlyFull(SMALL, 0);
  await fillAged(full.cluster, { sizes: () => 1240, inUse: 0.69 * QUOTA, renewals: 1 });
  await addHistory(full.cluster, 0.975);
  const run = await full.observe(t, 'run', NO_HISTORY);
  assert.partialDeepStrictEqual(run, { code: 0, isFull: false, defragmented: 0 });
  assert.equal(run.warnings.length, 1);
});

test('a run measures only if the result can change a decision', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.4, 0.7);
  assert.partialDeepStrictEqual(await full.observe(t, 'run'), { defragmented: 0, streams: 1 });
  await addHistory(full.cluster, 0.9);
  assert.partialDeepStrictEqual(await full.observe(t, 'run', NO_HISTORY), { defragmented: 3, streams: 1 });
  const always = await full.observe(t, 'run', { DEFRAG_QUOTA_USAGE: '0' });
  assert.partialDeepStrictEqual(always, { defragmented: 0, streams: 2 });
  const off = await full.observe(t, 'run', { DEFRAG_QUOTA_USAGE: '0', BACKUP_CHECK_STRUCTURE: 'false' });
  assert.partialDeepStrictEqual(off, { defragmented: 0, streams: 1 });
});

for (const [name, sizes, inUse, defragmented] of [
  ['grow', GROWING, 0.87, 0],
  ['shrink', SHRINKING, 0.87, 3],
  ['lose their history', GROWING, 0.7, 3],
] as const)
  test(`if the measurement fails or hangs, the backup's prediction decides about files that would ${name}`, async () => {
    await using proxied = await startProxiedCluster(SCALED_ETCD);
    const { cluster, store } = proxied;
    await fillNearly(cluster, sizes, inUse);
    await addHistory(cluster, 0.9);
    const env = {
      ...cluster.env,
      ...SCALED_SETTINGS,
      ...NO_HISTORY,
      BACKUP_STORE: store,
      BACKUP_TIMEOUT: '10s',
    };
    const sources: string[] = [];
    proxied.before('Maintenance/Snapshot', (member) => {
      if (sources.push(member) === 1) return undefined;
      return defragmented > 0 ? { code: 7, message: 'etcdserver: permission denied' } : new Promise(() => {});
    });
    const report = getReport(await runJob(env));
    assert.deepEqual([report.exitCode, countDefragmented(report)], [0, defragmented]);
    assert.ok(report.warningCodes.includes('analysis-skipped'));
    assert.deepEqual(sources, [report.backup?.member.name, report.backup?.member.name]);
    assert.notEqual(sources[0], (await cluster.leader()).name);
    assert.ok((await waitForStableSize(cluster)) < 0.93 * QUOTA);
  });

test('every run that leaves a file at 90 % warns, but a backup does not, and nearly full begins at 80 %', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.53);
  assert.deepEqual((await full.observe(t, 'run', { DEFRAG_QUOTA_USAGE: '0' })).warnings, []);
  await full.cluster.etcdctl('defrag');
  await fillAged(full.cluster, { sizes: LARGE, inUse: 0.91 * QUOTA, prefix: '/registry/secrets/' });
  for (const env of [{}, { DEFRAG_ENABLED: 'false' }, { DEFRAG_QUOTA_USAGE: '1' }, NO_BACKUPS]) {
    const { code, warnings } = await full.observe(t, 'run', env);
    assert.deepEqual([code, warnings.length], [0, 1]);
    assertMentions(warnings[0], 'COMPACTION_RETENTION=0');
  }
  assert.deepEqual((await full.observe(t, 'backup')).warnings, []);
  await compactLikeApiServer(full.cluster);
  const [warning] = (await full.observe(t, 'run')).warnings;
  assertMentions(warning, 'kube-apiserver');
  assert.doesNotMatch(warning ?? '', /COMPACTION_RETENTION=0/);
});

test('the guard starts one run for small objects that have grown since the last backup', async (t) => {
  await using full = await startNearlyFull(SMALL, 0.75);
  const env = { DEFRAG_MIN_RECLAIM: '2Mi' }; // more than the free pages
  assert.equal(countDefragmented(await full.run(env)), 0);
  await fillAged(full.cluster, { sizes: SMALL, inUse: 0.93 * QUOTA, prefix: '/registry/configmaps/new' });
  await compactLikeApiServer(full.cluster);
  const check = await full.observe(t, 'guard', env);
  assert.ok(check.defragmented === 3 && check.usage < 0.65);
  await fill(full.cluster, { prefix: '/registry/secrets/', keys: 100, valueBytes: 100_000 });
  await compactLikeApiServer(full.cluster);
  assert.partialDeepStrictEqual(await full.observe(t, 'guard', env), { streams: 0 });
});

test('the guard does not repeat a run that has left the predicted gain', async (t) => {
  await using full = await startNearlyFull(SMALL, 0.91);
  const env = { DEFRAG_MIN_RECLAIM: '2Mi', ETCD_DATA_DIR: full.cluster.folder }; // keeps runs from defragmenting
  await full.observe(t, 'backup');
  for (const starts of [true, false, false]) {
    await compactLikeApiServer(full.cluster);
    assert.equal((await full.observe(t, 'guard', env)).report !== undefined, starts);
  }
});

test('the guard ignores the gain of a backup that was much smaller, or that a run has defragmented', async (t) => {
  for (const inUse of [0.4, 0.9]) {
    await using full = await startNearlyFull(SMALL, inUse);
    await full.run();
    await fillAged(full.cluster, { sizes: LARGE, inUse: 0.83 * QUOTA, prefix: '/registry/secrets/' });
    await compactLikeApiServer(full.cluster);
    assert.partialDeepStrictEqual(await full.observe(t, 'guard', { DEFRAG_MIN_RECLAIM: '2Mi' }), {
      streams: 0,
    });
  }
});

test('a predicted gain starts an early run only within DEFRAG_MAX_PAUSE', async (t) => {
  await using full = await startNearlyFull(SMALL, 0.6);
  await full.observe(t, 'backup');
  await compactLikeApiServer(full.cluster);
  const env = { GUARD_QUOTA_USAGE: '0.5', DEFRAG_MIN_RECLAIM: '2Mi' };
  const limited = await full.observe(t, 'guard', { ...env, DEFRAG_MAX_PAUSE: '1ms' });
  assert.equal(limited.report, undefined);
  assertMentions(limited.stdout, 'DEFRAG_MAX_PAUSE');
  assert.equal((await full.observe(t, 'guard', env)).defragmented, 3);
});

test('with DEFRAG_QUOTA_USAGE=0, check calls a file nearly full only from 80 %', async () => {
  await using full = await startNearlyFull(LARGE, 0.6, 0, { size: 1 });
  await full.run();
  for (const [QUOTA_BYTES, isNearlyFull] of [
    ['32Mi', false],
    ['23Mi', true],
  ] as const) {
    const { stdout } = await runJob(
      { ...full.env, DEFRAG_QUOTA_USAGE: '0', QUOTA_BYTES },
      { args: ['check'] },
    );
    assert.equal(stdout.includes('quota-nearly-full'), isNearlyFull, stdout);
  }
});
