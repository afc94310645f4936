import assert from 'node:assert/strict';
import { describe, test, type TestContext } from 'node:test';
import { ALWAYS_DEFRAGMENT } from '../../support/etcd/burst.ts';
import { deleteAll, fill, fillUntilFull } from '../../support/etcd/fill.ts';
import { raiseQuota } from '../../support/etcd/nearly-full.ts';
import { QUOTA, type SteadyCluster, startSteadyCluster } from '../../support/etcd/steady.ts';
import { shiftClock } from '../../support/process/fake-clock.ts';
import { startJob } from '../../support/process/run-job.ts';
import { hasMessage, isNearlyFullWarning } from '../../support/run/log-lines.ts';
import { assertMentions } from '../../support/util/mentions.ts';

// All sizes are percent of the quota.

/** Checks once, and notes the effect in the test's output. */
async function check(t: TestContext, steady: SteadyCluster, extra = {}) {
  const result = await steady.start('guard', extra);
  t.diagnostic(
    `${result.before.toFixed(1)} to ${result.after.toFixed(1)}, ${result.pauses} pauses, ${result.report ? 1 : 0} runs`,
  );
  assert.equal(result.code, 0, result.stdout);
  return result;
}

/** Checks about every ten minutes, at the start or the end of an interval in which 4 is rewritten. @returns the pauses of each check */
async function checkRepeatedly(t: TestContext, steady: SteadyCluster, count: number): Promise<number[]> {
  const pauses: number[] = [];
  while (pauses.length < count) {
    const isLate = pauses.length % 2 === 1;
    await steady.passIntervals(isLate ? 1 : 2, 4);
    if (isLate) await steady.write(4);
    const result = await check(t, steady);
    if (isLate) await steady.compact();
    // At the very end of an interval, a file above 91 has more history than room, like one in a burst.
    const mayCompact = isLate && result.before > 91;
    if (!mayCompact) assert.equal(result.lines.some(isNearlyFullWarning), result.pauses === 0, result.stdout);
    pauses.push(result.pauses);
  }
  return pauses;
}

/** A cluster whose members the night's run has defragmented. */
async function startDefragmented(live: number, interval = 1): Promise<SteadyCluster> {
  const steady = await startSteadyCluster({ live });
  await steady.passIntervals(4, interval);
  assert.equal((await steady.start('run', ALWAYS_DEFRAGMENT)).pauses, 3);
  return steady;
}

describe('a steady file', () => {
  for (const [file, live] of [
    [93, 83.5],
    [85, 75.5],
  ] as const)
    test(`at ${file}, the guard defragments only once`, async (t) => {
      await using steady = await startSteadyCluster({ live });
      await steady.passIntervals(3, 4);
      assert.deepEqual(await checkRepeatedly(t, steady, 6), [3, 0, 0, 0, 0, 0]);
      assert.ok(Math.abs((await steady.readUsage()) - file) < 1.5);
    });

  test("after the night's run, the guard pauses no member on any node, until a day has passed", async (t) => {
    await using steady = await startDefragmented(82.5, 4);
    assert.deepEqual(await checkRepeatedly(t, steady, 4), [0, 0, 0, 0]);

    for (const extra of [
      { BACKUP_STORE: `${steady.cluster.folder}/other-node` },
      { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true', CLUSTER_NAME: 'no-backups' },
    ]) {
      const { pauses, messages } = await check(t, steady, extra);
      assert.equal(pauses, 0);
      assertMentions(messages[0]?.text, 'the guard starts no run', '24 hours', 'quota-nearly-full');
    }
    assert.equal((await check(t, steady, await shiftClock(1))).pauses, 3);

    await steady.passIntervals(2, 4);
    assert.equal((await steady.start('run')).pauses, 3, 'a manual run still defragments');

    await steady.passIntervals(2, 4);
    await raiseQuota(steady.cluster, 1.5, QUOTA);
    assert.ok((await check(t, steady)).lines.some(hasMessage('no run is needed')));
  });

  test('with a batch job before each check, the guard pauses no member', async (t) => {
    await using steady = await startDefragmented(82);
    const pauses = [];
    while (pauses.length < 3) {
      await steady.write(9);
      pauses.push((await check(t, steady)).pauses);
      await steady.compact();
      await steady.passIntervals(1, 1);
    }
    assert.deepEqual(pauses, [0, 0, 0]);
    assert.equal(await steady.cluster.etcdctl('alarm', 'list'), '');
  });

  test('after a burst has ended, the guard advises a run, which frees its space', async (t) => {
    await using steady = await startDefragmented(74);
    await steady.write(13);
    await steady.passIntervals(3, 0);
    const { pauses, messages } = await check(t, steady);
    assert.equal(pauses, 0);
    assertMentions(messages[0]?.text, 'Before you delete objects', 'start a run');
    assert.ok((await steady.start('run')).after < 80);
  });

  test('if a write loop keeps the file large, the guard compacts, and its advice finds the key', async (t) => {
    await using steady = await startSteadyCluster({ live: 52 });
    const loop = () =>
      fill(steady.cluster, { prefix: '/loop/', keys: 1, valueBytes: 100_000, overwrites: 112 });
    const results = [];
    await loop();
    while (results.length < 2) {
      for (const _ of [1, 2]) await steady.compact().then(loop);
      results.push(await check(t, steady, { COMPACTION_RETENTION: '10' }));
    }
    assert.equal(results[1]?.pauses, 0);
    assertMentions(results[1]?.messages[0]?.text, 'written most', 'etcd-upkeep usage');
    assertMentions((await steady.start('usage')).stdout, '/loop/');
  });
});

describe('on the day of a defragmentation, the guard still acts', () => {
  const BURSTS = [
    { name: 'a burst', earlier: [1, 1], now: 14 },
    { name: 'a burst, on a node without backups', earlier: [1, 1], now: 14, store: 'other-node' },
    { name: 'a burst that spans a compaction', earlier: [1, 7], now: 9 },
    { name: 'a burst on top of a busy load', earlier: [5, 5, 5], now: 9 },
  ];
  for (const { name, earlier, now, store = 'store' } of BURSTS)
    test(`before NOSPACE during ${name}`, async (t) => {
      await using steady = await startDefragmented(74);
      for (const percent of earlier) await steady.passIntervals(1, percent);
      await steady.write(now);
      assert.ok((await check(t, steady, { BACKUP_STORE: `${steady.cluster.folder}/${store}` })).report);
      await steady.write(12);
      assert.equal(await steady.cluster.etcdctl('alarm', 'list'), '');
    });

  test('after each write loop has ended', async (t) => {
    await using steady = await startDefragmented(54);
    for (let loop = 0; loop < 2; loop += 1) {
      await steady.write(36);
      await steady.passIntervals(2, 0);
      const { before, after } = await check(t, steady);
      assert.ok(before > 85 && after < 60);
    }
  });

  test('after a third of the objects is deleted, and at NOSPACE', async (t) => {
    await using steady = await startDefragmented(81);
    await steady.passIntervals(2, 4);
    await deleteAll(steady.cluster, '/registry/configmaps/0/');
    await steady.passIntervals(2, 4);
    assert.ok((await check(t, steady)).after < 65);

    await fillUntilFull(steady.cluster, { prefix: '/flood/', keys: 1, valueBytes: 50_000, overwrites: 10 });
    assert.equal((await check(t, steady)).pauses, 3);
    assert.equal(await steady.cluster.etcdctl('alarm', 'list'), '');
  });

  for (const fails of [false, true])
    test(`at every check that finds history, ${fails ? "if kube-apiserver's compactions fail" : 'without kube-apiserver'}`, async (t) => {
      await using steady = await startDefragmented(80);
      if (!fails) await steady.cluster.etcdctl('del', 'compact_rev_key');
      for (let count = 0; count < 3; count += 1) {
        for (let interval = 0; interval < 2; interval += 1) {
          await steady.write(3);
          if (fails) await steady.compact({ fails });
        }
        assert.equal((await check(t, steady, { COMPACTION_RETENTION: '100' })).pauses, 3);
      }
    });
});

/** The file is at about 90, and a run frees about 12. */
async function startScattered(): Promise<SteadyCluster> {
  const steady = await startDefragmented(88);
  for (const group of ['0/10', '0/12', '0/14', '0/16', '0/18', '0/3', '0/5'])
    await deleteAll(steady.cluster, `/registry/configmaps/${group}`);
  await steady.passIntervals(2, 0);
  return steady;
}

describe('if large values do not fit into scattered free pages, the guard acts before NOSPACE', () => {
  let count = 0;
  const addLargeValues = (steady: SteadyCluster) =>
    fill(steady.cluster, { prefix: `/large/${(count += 1)}/`, keys: 2, valueBytes: 330_000 });

  test('in single checks', async (t) => {
    await using steady = await startScattered();
    do await addLargeValues(steady);
    while ((await check(t, steady)).pauses === 0);
    assert.equal(await steady.cluster.etcdctl('alarm', 'list'), '');
  });

  test('with --every, although its next assessment is minutes away', async (t) => {
    await using steady = await startScattered();
    await addLargeValues(steady);
    const env = { ...steady.env, GUARD_MIN_PAUSE: '30m' };
    await using loop = await startJob(env, { args: ['guard', '--every', '200ms'] });
    await loop.waitForLine((line) => isNearlyFullWarning(line) || line.msg === 'starting a run');
    while (!loop.lines.some(hasMessage('starting a run'))) {
      await addLargeValues(steady);
      // The rate of growth: an assessment takes a few seconds.
      await loop.waitForLine(hasMessage('starting a run'), 8000).catch(() => undefined);
    }
    const report = await loop.waitForLine(hasMessage('report'), 60_000);
    t.diagnostic(String(loop.lines.find(hasMessage('starting a run'))?.reason));
    assert.equal(Object(report.steps).disarm.status, 'skipped');
    assert.ok((await steady.readUsage()) < 90);
  });
});
