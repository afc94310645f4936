import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setAlarm } from '../../support/etcd/alarm.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { compactEveryMember, readRevision } from '../../support/etcd/compaction.ts';
import { deleteAll, fill, fillRevisions } from '../../support/etcd/fill.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { runJson } from '../../support/process/run-command.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { getReport } from '../../support/run/report.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { assertMentions } from '../../support/util/mentions.ts';

// When a run shortens the retention window, judged by the revisions that etcd can still read.

type Env = Record<string, string>;

const EARLY_GUARD = { GUARD_QUOTA_USAGE: '0.5' };
const KEPT_AND_FREED = { hasRun: true, isKept: true, isFreed: true };
const CUT_AND_FREED = { hasRun: true, isKept: false, isFreed: true };
const UNTOUCHED = { hasRun: false, isKept: true, isFreed: false };

/** Three members whose file takes `usage` of the quota. `free` and `history` are in megabytes, and the history has 3,000 revisions. */
async function setUp(
  { usage, free = 0, history = 0.1 }: { usage: number; free?: number; history?: number },
  settings: Env = {},
) {
  const stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster({ size: 3 }));
  const webhook = stack.use(await startWebhook());
  await fill(cluster, { prefix: '/flood/', keys: 10 * free, valueBytes: 100_000 });
  await deleteAll(cluster, '/flood/');
  await fill(cluster, { keys: 200, valueBytes: 10 });
  const start = await readRevision(cluster);
  await fill(cluster, { prefix: '/busy/', keys: 1, valueBytes: Math.round(history * 333), overwrites: 3000 });
  await compactEveryMember(cluster, start);
  // A member counts the freed pages only some commits later.
  for (let commit = 0; commit < 3; commit += 1) {
    await fillRevisions(cluster, 1);
    await waitForStableSize(cluster);
  }
  const size = await waitForStableSize(cluster);
  const env: Env = {
    ...cluster.env,
    ...webhook.env,
    BACKUP_STORE: join(cluster.folder, 'store'),
    QUOTA_BYTES: String(Math.round(size / usage)),
    DEFRAG_MIN_RECLAIM: '4Mi',
    DEFRAG_WAIT: '0s',
    ...settings,
  };
  async function call(command: string, more: Env = {}) {
    const result = await runJob({ ...env, ...more }, { args: [command] });
    assert.equal(result.code, 0, result.stdout);
    const effect = {
      hasRun: result.report !== undefined,
      isKept: await cluster.etcdctl('get', 'key', `--rev=${start}`).then(
        () => true,
        () => false,
      ),
      isFreed: (await waitForStableSize(cluster)) < size / 2,
    };
    return { ...result, effect, text: webhook.take()[0]?.text };
  }
  return { cluster, env, size, call, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

describe('a file at 85 % of the quota', { concurrency: 2 }, () => {
  for (const [command, retention] of [
    ['run', '10000'],
    ['guard', '72h'],
  ] as const)
    for (const [cause, expected] of [
      ['free', KEPT_AND_FREED],
      ['history', CUT_AND_FREED],
    ] as const)
      test(`${command} with ${retention} ${expected.isKept ? 'keeps the window for free pages' : 'cuts the window for history'}, as status and a dry run predict`, async () => {
        await using it = await setUp({ usage: 0.85, [cause]: 20 }, { COMPACTION_RETENTION: retention });
        const { steps } = await runJson(['status'], it.env);
        const dryRun = getReport(await it.call(command, { DRY_RUN: 'true' }));
        const run = await it.call(command);
        assert.deepEqual(run.effect, expected);
        assert.equal(steps.compact.would, expected.isKept ? 'skip' : 'do');
        assert.equal(dryRun.compaction?.windowFrom, getReport(run).compaction?.windowFrom);
      });

  test('with defragmentation off, free pages cut the window on no night', async () => {
    await using it = await setUp({ usage: 0.85, free: 20 }, { DEFRAG_ENABLED: 'false' });
    for (let night = 0; night < 2; night += 1)
      assert.deepEqual((await it.call('run')).effect, { ...UNTOUCHED, hasRun: true });
  });

  test('with compaction off, a rescue that frees too little names that setting, which frees the file', async () => {
    await using it = await setUp(
      { usage: 0.89, free: 0.5, history: 20 },
      { COMPACTION_ENABLED: 'false', DEFRAG_MIN_RECLAIM: '64Ki' },
    );
    const rescue = await it.call('guard');
    for (const text of [rescue.text, getReport(rescue).warnings.join()])
      assertMentions(text, 'COMPACTION_ENABLED=true');
    assert.deepEqual((await it.call('run', { COMPACTION_ENABLED: 'true' })).effect, CUT_AND_FREED);
  });

  test('guard --every with a long GUARD_MIN_PAUSE acts as soon as the file passes 90 %', async () => {
    await using it = await setUp({ usage: 0.85, free: 20 }, { GUARD_MIN_PAUSE: '6h' });
    const growTo = async (usage: number) => {
      for (let left; (left = (it.size * usage) / 0.85 - (await waitForStableSize(it.cluster))) > 0;)
        await fill(it.cluster, { keys: 1, valueBytes: 8000, overwrites: Math.ceil(left / 12_000) + 20 });
    };
    await it.call('guard');
    await growTo(0.81);
    await using job = await startJob(it.env, { args: ['guard', '--every', '200ms'] });
    await job.waitForLine(hasMessage('no second run so soon'));
    await fill(it.cluster, { keys: 1, valueBytes: 8000, overwrites: 400 });
    assert.equal((await job.waitForLine(hasMessage('report'), 60_000)).outcome, 'ok');
  });
});

describe('a file at 57 % of the quota, with GUARD_QUOTA_USAGE=0.5', { concurrency: 2 }, () => {
  test('history inside the window stays until the usage that the warning names', async () => {
    await using it = await setUp(
      { usage: 0.57, history: 20 },
      { ...EARLY_GUARD, COMPACTION_RETENTION: '30d' },
    );
    const { effect, text, stdout } = await it.call('guard');
    assert.deepEqual(effect, UNTOUCHED);
    for (const warning of [text, stdout]) assertMentions(warning, '80 %', 'DEFRAG_QUOTA_USAGE');
    assert.deepEqual((await it.call('guard', { DEFRAG_QUOTA_USAGE: '0.5' })).effect, CUT_AND_FREED);
  });

  test('free pages are returned, also below DEFRAG_MIN_DB_SIZE', async () => {
    await using it = await setUp({ usage: 0.57, free: 20 }, EARLY_GUARD);
    assert.ok((await it.call('guard')).effect.isFreed);
  });

  for (const lifted of [{ DEFRAG_MAX_PAUSE: '1m' }, { DEFRAG_QUOTA_USAGE: '0.55' }] as Env[])
    test(`no run starts if it would exceed DEFRAG_MAX_PAUSE, until ${Object.keys(lifted).join()} allows it`, async () => {
      await using it = await setUp(
        { usage: 0.57, free: 20, history: 2 },
        { ...EARLY_GUARD, DEFRAG_MAX_PAUSE: '1ms' },
      );
      const { effect, text } = await it.call('guard');
      assert.deepEqual(effect, UNTOUCHED);
      assertMentions(text, ...Object.keys(lifted));
      assert.doesNotMatch(text ?? '', /COMPACTION_RETENTION/);
      assert.deepEqual((await it.call('guard', lifted)).effect, KEPT_AND_FREED);
    });

  test('if DEFRAG_MAX_PAUSE would be exceeded, one run still compacts the history beyond the window', async () => {
    const limits = { DEFRAG_MAX_PAUSE: '1ms', GUARD_MIN_PAUSE: '0s', COMPACTION_RETENTION: '1500' };
    await using it = await setUp({ usage: 0.57, history: 20 }, { ...EARLY_GUARD, ...limits });
    const { compaction, steps } = getReport(await it.call('guard'));
    assert.deepEqual(
      [steps.compact.status, compaction?.window, steps.defragment.code],
      ['done', 1500, 'defrag-pause-too-long'],
    );
    await fill(it.cluster, { prefix: '/busy/', keys: 1, valueBytes: 6660, overwrites: 300 });
    assert.equal((await it.call('guard', { DEFRAG_MIN_RECLAIM: '1Mi' })).effect.hasRun, false);
  });

  test('after a suspected loss, the rescue keeps the history, and the next run compacts', async () => {
    await using it = await setUp({ usage: 0.57, free: 20 }, { ...EARLY_GUARD, COMPACTION_RETENTION: '10' });
    await it.call('backup');
    await deleteAll(it.cluster);
    const dryRun = getReport(await it.call('guard', { DRY_RUN: 'true' }));
    assert.deepEqual((await it.call('guard')).effect, KEPT_AND_FREED);
    assert.equal(dryRun.steps.compact.code, 'data-loss-suspected');
    assert.equal((await it.call('run')).effect.isKept, false);
  });

  test('at NOSPACE, the rescue cuts the window and ignores DEFRAG_MAX_PAUSE', async () => {
    await using it = await setUp({ usage: 0.57, history: 20 }, { ...EARLY_GUARD, DEFRAG_MAX_PAUSE: '1ms' });
    await setAlarm(it.cluster, 'NOSPACE');
    assert.deepEqual((await it.call('guard')).effect, CUT_AND_FREED);
    await it.cluster.etcdctl('put', 'a', 'b');
  });
});
