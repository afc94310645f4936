import assert from 'node:assert/strict';
import { test } from 'node:test';
import { between, GROWING, LARGE } from '../../support/etcd/aged-data.ts';
import { setAlarm } from '../../support/etcd/alarm.ts';
import type { Cluster } from '../../support/etcd/cluster.ts';
import { compactEveryMember, compactLikeApiServer, readRevision } from '../../support/etcd/compaction.ts';
import { deleteAll, fill, fillUntilFull, fillWithLiveData } from '../../support/etcd/fill.ts';
import {
  ageUntilFull,
  floodUntilFull,
  raiseQuota,
  SCALED_ETCD,
  SCALED_SETTINGS,
  startNearlyFull,
} from '../../support/etcd/nearly-full.ts';
import { runJson } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { getReport } from '../../support/run/report.ts';
import { checkOutSources } from '../../support/util/check-out.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

// NOSPACE with files whose size after a defragmentation is far from their size in use.

const SMALL = between(400, 900);
const EXPENDABLE = { GUARD_EXPENDABLE: 'events' };
const UNMEASURED = { BACKUP_CHECK_STRUCTURE: 'false' };
const NO_BACKUPS = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' };
const DISARMED = { code: 0, isFull: false };

for (const [factor, env, warnings] of [
  [1.25, {}, undefined],
  [1.05, {}, 1],
  [1.125, UNMEASURED, 1],
  [1.125, NO_BACKUPS, 1],
  [1.125, EXPENDABLE, 1],
  [1.5, {}, 0],
] as const)
  test(`after the quota was raised by a factor of ${factor}, the guard only disarms: ${JSON.stringify(env)}`, async (t) => {
    await using full = await startNearlyFull(GROWING, 0.9);
    await ageUntilFull(full.cluster, GROWING);
    await raiseQuota(full.cluster, factor);
    const check = await full.observe(t, 'guard', env);
    assert.partialDeepStrictEqual(check, { ...DISARMED, defragmented: 0, deleted: 0 });
    if (warnings !== undefined) assert.equal(check.warnings.length, warnings);
  });

for (const [name, sizes, inUse, below] of [
  ['history', GROWING, 0.6, 0.75],
  ['half-empty pages', SMALL, 0.9, 0.65],
] as const)
  for (const action of ['a raised quota', 'a compaction by hand'])
    test(`after ${action} at NOSPACE, a run still reclaims ${name}`, async (t) => {
      await using full = await startNearlyFull(sizes, inUse);
      await floodUntilFull(full.cluster);
      if (action === 'a raised quota') await raiseQuota(full.cluster, 1.125);
      else await compactEveryMember(full.cluster, await readRevision(full.cluster));
      const run = await full.observe(t, 'run');
      assert.partialDeepStrictEqual(run, { ...DISARMED, defragmented: 3, warnings: [] });
      assert.ok(run.usage < below);
    });

test('the guard deletes Events that a defragmentation grows, until the result fits', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.1);
  await ageUntilFull(full.cluster, GROWING);
  const check = await full.observe(t, 'guard', EXPENDABLE);
  assert.partialDeepStrictEqual(check, { ...DISARMED, defragmented: 3 });
  assert.ok(check.deleted > 0 && check.usage > 0.8 && check.usage < 0.9);
});

test('if the measurement fails, the guard deletes Events by the prediction, and does not measure again', async () => {
  await using proxied = await startProxiedCluster(SCALED_ETCD);
  const { cluster, store } = proxied;
  await ageUntilFull(cluster, GROWING);
  let streams = 0;
  proxied.before('Maintenance/Snapshot', () => {
    streams += 1;
    return streams === 1 ? undefined : { code: 7, message: 'etcdserver: permission denied' };
  });
  const env = { ...cluster.env, ...SCALED_SETTINGS, ...EXPENDABLE, BACKUP_STORE: store };
  const report = getReport(await runJob(env, { args: ['guard'] }));
  assert.deepEqual([report.exitCode, streams], [0, 2]);
  assert.ok(
    report.warningCodes.includes('analysis-skipped') && report.warningCodes.includes('objects-deleted'),
  );
  await cluster.etcdctl('put', 'a', 'b');
});

for (const [name, inUse, fillUp, env] of [
  ['history', 0.78, floodUntilFull, {}],
  ['Events', 0.1, (cluster: Cluster) => ageUntilFull(cluster, GROWING), EXPENDABLE],
] as const)
  test(`after an upgrade, the guard ends a NOSPACE by ${name} on which 0.5.14 has given up`, async (t) => {
    await using scratch = await scratchFolder('release');
    const script = await checkOutSources('b44610e5', scratch.path);
    await using full = await startNearlyFull(GROWING, inUse);
    await fillUp(full.cluster);
    const checkReleased = () => runJob({ ...full.env, ...env }, { script, args: ['guard'] });
    assert.equal((await checkReleased()).code, 5);
    assert.partialDeepStrictEqual(await checkReleased(), { code: 5, report: undefined });
    assert.partialDeepStrictEqual(await full.observe(t, 'guard', env), DISARMED);
  });

test('the guard deletes no Events if a defragmentation alone makes room', async (t) => {
  await using full = await startNearlyFull(SMALL, 0.1);
  await ageUntilFull(full.cluster, SMALL);
  const { steps } = await runJson(['status'], full.env, 5);
  assert.partialDeepStrictEqual(steps.disarm, { would: 'do', conditional: true });
  const check = await full.observe(t, 'guard', EXPENDABLE);
  assert.partialDeepStrictEqual(check, { ...DISARMED, defragmented: 3, deleted: 0 });
  assert.ok(check.usage < 0.65);
});

for (const isNeeded of [false, true])
  test(`Events that cannot reach 90 % are ${isNeeded ? 'deleted if that ends' : 'kept if a defragmentation ends'} NOSPACE`, async (t) => {
    await using full = await startNearlyFull(LARGE, 0.91);
    const { cluster } = full;
    if (isNeeded) await fillWithLiveData(cluster, '/registry/events/');
    else {
      await fill(cluster, { prefix: '/registry/events/', keys: 10, valueBytes: 30_000 });
      await floodUntilFull(cluster);
    }
    const check = await full.observe(t, 'guard', EXPENDABLE);
    assert.partialDeepStrictEqual(check, DISARMED);
    assert.deepEqual([check.deleted > 0, check.usage > 0.9], [isNeeded, true]);
  });

test('if live objects leave no room, three checks take one backup, and the advised deletion ends NOSPACE', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.9);
  await ageUntilFull(full.cluster, GROWING);
  const first = await full.observe(t, 'guard');
  assert.partialDeepStrictEqual(first, { code: 5, isFull: true, streams: 1 });
  assertMentions(first.report?.error, 'Delete what is not needed', 'has to shrink by');
  for (let check = 0; check < 2; check += 1)
    assert.partialDeepStrictEqual(await full.observe(t, 'guard'), { code: 5, isFull: true, streams: 0 });
  await deleteAll(full.cluster, '/registry/configmaps/0/');
  assert.partialDeepStrictEqual(await full.observe(t, 'guard'), DISARMED);
});

test('with live data at 95 %, each NOSPACE costs one rescue, which keeps the scheduled backups, and growth ends the rescues', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.8);
  const { cluster, env } = full;
  await compactLikeApiServer(cluster);
  const keep = { BACKUP_KEEP_LAST: '2' };
  const nightly = [(await full.run(keep)).backup?.name, (await full.run(keep)).backup?.name];
  for (let outage = 0; outage < 4; outage += 1) {
    await floodUntilFull(cluster);
    assert.partialDeepStrictEqual(await full.observe(t, 'guard', keep), { ...DISARMED, streams: 1 });
    await cluster.etcdctl('put', '/registry/leases/last', 'x');
    assert.partialDeepStrictEqual(await full.observe(t, 'guard', keep), { ...DISARMED, streams: 0 });
  }
  const names = JSON.stringify(await runJson(['list'], env));
  assertMentions(names, ...nightly.map(String));

  let rescues = 0;
  for (let code = 0; code === 0; rescues += 1) {
    assert.ok(rescues < 5);
    await assert.rejects(async () => {
      for (let batch = 0; ; batch += 1)
        await fill(cluster, { prefix: `/registry/pods/${rescues}/${batch}/`, keys: 10, valueBytes: 20_000 });
    }, /database space exceeded/);
    code = (await full.observe(t, 'guard', keep)).code ?? -1;
  }
  assert.partialDeepStrictEqual(await full.observe(t, 'guard', keep), { code: 5, streams: 0 });
});

test('the advice after NOSPACE was disarmed at over 90 % shrinks the files', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.78);
  await fillUntilFull(full.cluster, { keys: 1, valueBytes: 50_000, overwrites: 10 });
  assertMentions(
    (await full.observe(t, 'run')).warnings[0],
    'Delete what is not needed',
    'COMPACTION_RETENTION=0',
  );
  await deleteAll(full.cluster, '/registry/configmaps/0/');
  const next = await full.observe(t, 'run', { COMPACTION_RETENTION: '0' });
  assert.deepEqual([next.defragmented, next.warnings], [3, []]);
});

test('without a measurement, a run keeps the room of a member, and its advice shrinks the files', async (t) => {
  await using full = await startNearlyFull(LARGE, 0.7, 0.94);
  await setAlarm(full.cluster, 'NOSPACE');
  const run = await full.observe(t, 'run', UNMEASURED);
  assert.partialDeepStrictEqual(run, { ...DISARMED, defragmented: 0 });
  assertMentions(run.warnings[0], 'BACKUP_CHECK_STRUCTURE=true');
  assert.partialDeepStrictEqual(await full.observe(t, 'run'), { defragmented: 3, warnings: [] });
});

test('without a measurement, the advice to remove the history does not bring NOSPACE back', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.95);
  await floodUntilFull(full.cluster);
  const factor = 1.08 * (await full.readUsage());
  await raiseQuota(full.cluster, factor);
  const env = { ...UNMEASURED, COMPACTION_SHORTEN_WHEN_FULL: 'false' };
  const run = await full.observe(t, 'run', env);
  assert.partialDeepStrictEqual(run, { ...DISARMED, defragmented: 0 });
  const advised = [...(run.warnings[0] ?? '').matchAll(/([A-Z_]+)=(\w+)/g)].map(([, ...setting]) => setting);
  const next = await full.observe(t, 'run', { ...env, ...Object.fromEntries(advised) });
  assert.deepEqual([next.report?.steps.compact.status, next.usage < 0.98 * factor], ['done', true]);
  await full.cluster.etcdctl('put', 'a', 'b');
});

test('if the measured gain is too small, the warning does not blame the defragment step', async (t) => {
  await using full = await startNearlyFull(GROWING, 0.72, 0.86);
  await setAlarm(full.cluster, 'NOSPACE');
  const run = await full.observe(t, 'run', { DEFRAG_MIN_RECLAIM: '6Mi' });
  assert.partialDeepStrictEqual(run, { ...DISARMED, defragmented: 0 });
  assertMentions(run.warnings[0], 'Delete what is not needed');
});

for (const env of [UNMEASURED, { DEFRAG_ENABLED: 'false' }])
  test(`after a raised quota, the warning names the setting that keeps the history: ${JSON.stringify(env)}`, async (t) => {
    await using full = await startNearlyFull(LARGE, 0.1);
    await floodUntilFull(full.cluster);
    await raiseQuota(full.cluster, env === UNMEASURED ? 1.2 : 1.5);
    const run = await full.observe(t, 'run', { ...env, COMPACTION_ENABLED: 'false' });
    assert.partialDeepStrictEqual(run, DISARMED);
    assertMentions(run.warnings[0], 'COMPACTION_ENABLED=true');
  });

test('if NOSPACE stays on, the summary names the alarm instead of the nearly full file', async (t) => {
  await using full = await startNearlyFull(LARGE, 0.91, 0, { size: 1 });
  await setAlarm(full.cluster, 'NOSPACE');
  const run = await full.observe(t, 'run', { ALARM_DISARM: 'false' });
  assert.deepEqual([run.code, run.isFull, run.warnings.length], [0, true, 1]);
  assertMentions(run.report?.summary, 'NOSPACE');
});
