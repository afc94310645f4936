import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { fill, fillWithLiveData } from '../../support/etcd/fill.ts';
import { floodUntilFull, raiseQuota } from '../../support/etcd/nearly-full.ts';
import { QUOTA, type SteadyCluster, startSteadyCluster } from '../../support/etcd/steady.ts';
import { isNearlyFullWarning } from '../../support/run/log-lines.ts';
import { getReport } from '../../support/run/report.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { MIB } from '../../support/util/units.ts';

// Follows the figures and the advice of a nearly full etcd under kube-apiserver. All sizes are percent of the quota.

const VALUE_BYTES = 40_000;
const PREFIX = '/registry/secrets/shop/';
const toKey = (index: number): string => `${PREFIX}${String(index).padStart(6, '0')}`;
const countValues = (bytes: number): number => Math.ceil(bytes / VALUE_BYTES);

/** A fifth of the quota is in objects that a test can delete. */
async function startWithSecrets(live: number): Promise<SteadyCluster> {
  const steady = await startSteadyCluster({ live: live - 20 });
  await fill(steady.cluster, { prefix: PREFIX, keys: countValues(0.195 * QUOTA), valueBytes: VALUE_BYTES });
  return steady;
}

const deleteBytes = ({ cluster }: SteadyCluster, bytes: number) =>
  cluster.etcdctl('del', toKey(0), toKey(countValues(bytes)));

async function startFull(): Promise<SteadyCluster> {
  const steady = await startWithSecrets(80);
  await steady.passIntervals(3, 7);
  await fill(steady.cluster, {
    prefix: '/registry/events/',
    keys: countValues(0.09 * QUOTA),
    valueBytes: VALUE_BYTES,
  });
  await assert.rejects(steady.passIntervals(3, 7), /database space exceeded/);
  return steady;
}

test('after deleting what the file has to shrink by, NOSPACE does not return', async (t) => {
  await using steady = await startFull();
  const { stdout, after } = await steady.start('run');
  const [sentence, mib] = /has to shrink by ([\d.]+) MiB[^"]*/.exec(stdout) ?? assert.fail(stdout);
  await deleteBytes(steady, Number(mib) * MIB);
  await steady.passIntervals(2, 0);
  await steady.start('run');
  await steady.passIntervals(4, 7);
  const usage = await steady.readUsage();
  t.diagnostic(`the run ends at ${after.toFixed(1)}; ${sentence}; then steady at ${usage.toFixed(1)}`);
  assert.ok(usage > 85 && usage < 91);
});

for (const live of [20, 84])
  test(`the history of an earlier flood on live data of ${live} is not part of that amount`, async (t) => {
    await using steady = await startSteadyCluster({ live });
    await steady.passIntervals(2, 2);
    await floodUntilFull(steady.cluster);
    assert.equal((await steady.start('run')).code, 0);
    await fillWithLiveData(steady.cluster, PREFIX);
    const { stdout, after } = await steady.start('run');
    const [sentence, mib] = /has to shrink by ([\d.]+) MiB[^"]*/.exec(stdout) ?? assert.fail(stdout);
    t.diagnostic(`the run ends at ${after.toFixed(1)}; ${sentence}`);
    assert.ok(Number(mib) * MIB < ((after - 85) * QUOTA) / 100, sentence);
  });

test('the advice at NOSPACE names the run that must follow a higher quota', async () => {
  await using steady = await startSteadyCluster({ live: 95 });
  await fillWithLiveData(steady.cluster);
  for (const command of ['run', 'guard', 'guard']) {
    const { code, stdout } = await steady.start(command);
    assert.equal(code, 5);
    assertMentions(stdout, '--quota-backend-bytes', 'Then start a run');
  }
  await raiseQuota(steady.cluster, 1.5, QUOTA);
  assert.equal((await steady.start('run')).code, 0);
  await steady.write(1);
});

test('a run that comes too early after a deletion says to wait, which then frees the space', async () => {
  await using steady = await startWithSecrets(91);
  const readAdvice = async () => {
    const { warnings, warningCodes } = getReport(await steady.start('run', { GUARD_QUOTA_USAGE: '0.9' }));
    return warnings[warningCodes.indexOf('quota-nearly-full')];
  };
  await steady.passIntervals(3, 2);
  assertMentions(await readAdvice(), 'delete objects');
  await deleteBytes(steady, 0.08 * QUOTA);
  for (let run = 0; run < 2; run += 1) {
    const advice = await readAdvice();
    assertMentions(advice, 'Wait ten minutes');
    assert.doesNotMatch(advice ?? '', /delete/i);
  }
  await steady.passIntervals(2, 2);
  assert.equal(await readAdvice(), undefined);
});

test('the history of a steady file is no growth, but new objects are', async () => {
  await using steady = await startSteadyCluster({ live: 76 });
  const METRICS_TEXTFILE = `${steady.cluster.folder}/guard.prom`;
  async function readSeconds(extra = {}) {
    const { lines, stdout } = await steady.start('guard', { METRICS_TEXTFILE, ...extra });
    const warning = lines.find(isNearlyFullWarning) ?? assert.fail(stdout);
    const text = await readFile(METRICS_TEXTFILE, 'utf8');
    return [
      warning.secondsUntilQuota,
      /^etcd_upkeep_guard_quota_exhaustion_seconds\S+ (\S+)$/m.exec(text)?.[1],
    ];
  }
  await steady.passIntervals(3, 4);
  assert.equal((await steady.start('run')).pauses, 3);
  await steady.passIntervals(2, 4);
  await steady.write(4);
  // A few keys of the run itself are growth, over the seconds of this test.
  const [steadySeconds = Infinity] = await readSeconds();
  assert.ok(Number(steadySeconds) > 86_400);

  await steady.compact();
  await fill(steady.cluster, { prefix: PREFIX, keys: countValues(0.04 * QUOTA), valueBytes: VALUE_BYTES });
  const [seconds, metric] = await readSeconds();
  assert.ok(Number(seconds) < 3600 && metric === String(seconds));
  assert.deepEqual(await readSeconds({ BACKUP_STORE: `${steady.cluster.folder}/other-node` }), [
    undefined,
    undefined,
  ]);
});
