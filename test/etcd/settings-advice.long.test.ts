import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import type { Finding } from '../../src/check/finding.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { COMPACT_REV_KEY, readRevision } from '../support/etcd/compaction.ts';
import { deleteAll, fill, fillRevisions, fillWithHistory, fillWithLiveData } from '../support/etcd/fill.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { runJson } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { getReport } from '../support/run/report.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { SETTING_ROWS } from '../support/setting-rows.ts';
import { MIB } from '../support/util/units.ts';

// Follows the advice of a run, `check` and the guard with each row of settings.

type Env = Record<string, string>;

const ROWS = SETTING_ROWS.filter(
  ({ name, env, values }) => name === 'default values' || (Object.keys(env).length > 0 && !values.schedule),
);
const NO_BACKUPS = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' };

async function setUp(settings: Env, options: { size?: number; quotaBytes?: number } = {}) {
  const stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster(options));
  const webhook = stack.use(await startWebhook());
  const env: Env = {
    ...cluster.env,
    ...webhook.env,
    BACKUP_STORE: join(cluster.folder, 'store'),
    DEFRAG_MIN_RECLAIM: '4Mi',
    DEFRAG_WAIT: '0s',
    ...settings,
  };
  async function guard() {
    webhook.take();
    const { lines, stdout } = await runJob(env, { args: ['guard'] });
    return { hasRun: lines.some(hasMessage('starting a run')), text: webhook.take()[0]?.text ?? '', stdout };
  }
  return {
    cluster,
    env,
    guard,
    run: async (more: Env = {}) => getReport(await runJob({ ...env, ...more })),
    async check(): Promise<Finding> {
      const { stdout } = await runJob(env, { args: ['check', '-o', 'json'] });
      return JSON.parse(stdout).checks.find(({ name }: Finding) => name === 'quota');
    },
    async setUsage(usage: number): Promise<number> {
      const size = await waitForStableSize(cluster);
      env.QUOTA_BYTES = String(Math.round(size / usage));
      return size;
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

/** The variables that a message tells to set. */
const findSettings = (text = ''): Env =>
  Object.fromEntries(
    [...text.matchAll(/\b((?:BACKUP|COMPACTION|DEFRAG)_\w+)=(\w+)/g)].map(([, name, value]) => [name, value]),
  );

const isWritable = (cluster: Cluster): Promise<boolean> =>
  cluster.etcdctl('put', 'a', 'b').then(Boolean, () => false);

/** Each overwrite is one revision. */
const writeHistory = (cluster: Cluster, prefix = '/registry/configmaps/default/'): Promise<void> =>
  fill(cluster, { prefix, keys: 1, valueBytes: 8000, overwrites: 3000 });

describe('history fills 84 % of the quota', () => {
  for (const { name, env } of ROWS)
    test(`${name}: the guard frees it or its advice does, and so does the advice of check`, async () => {
      for (const source of ['guard', 'check']) {
        await using it = await setUp(env, { size: source === 'guard' ? 3 : 1 });
        await writeHistory(it.cluster);
        const size = await it.setUsage(0.84);
        if (source === 'check') await it.run(findSettings((await it.check()).message));
        else {
          const { hasRun, text, stdout } = await it.guard();
          const keepsAll = env.BACKUP_ENABLED === 'false' && env.COMPACTION_RETENTION !== '500';
          const lacksStep = env.COMPACTION_ENABLED === 'false' || env.DEFRAG_ENABLED === 'false';
          assert.equal(hasRun, !keepsAll && !lacksStep, stdout);
          if (!hasRun) await it.run(findSettings(text));
        }
        assert.ok((await waitForStableSize(it.cluster)) < size / 2, source);
      }
    });
});

describe('history has caused NOSPACE', () => {
  for (const { name, env } of ROWS)
    test(`${name}: a run or its advice ends it, and the guard and check name the same settings`, async () => {
      await using it = await setUp(env, { quotaBytes: 16 * MIB });
      await fillWithHistory(it.cluster);
      const expected = findSettings((await it.check()).message);
      await it.guard();
      if (await isWritable(it.cluster)) return assert.deepEqual(expected, {});

      const { hasRun, stdout } = await it.guard();
      assert.deepEqual([hasRun, findSettings(stdout)], [false, expected]);
      const { error, exitCode } = await it.run();
      assert.equal(exitCode, 5);
      assert.doesNotMatch(error ?? '', /Delete what/);
      assert.deepEqual(findSettings(error), expected);
      assert.equal((await it.run(expected)).exitCode, 0);
      assert.ok(await isWritable(it.cluster));
    });

  for (const more of [{}, { COMPACTION_ENABLED: 'false' }] as Env[])
    for (const isKubernetes of [false, true])
      test(`the advice of runs with ${Object.keys({ ...NO_BACKUPS, ...more }).join()} ends it${isKubernetes ? ', if kube-apiserver keeps the history' : ''}`, async () => {
        await using it = await setUp({ ...NO_BACKUPS, ...more }, { quotaBytes: 16 * MIB });
        if (isKubernetes) {
          await fillRevisions(it.cluster, 2000, { keys: 1 });
          await it.cluster.etcdctl('put', COMPACT_REV_KEY, String((await readRevision(it.cluster)) - 1500));
        }
        await fillWithHistory(it.cluster);
        const settings: Env = {};
        for (let step = 0; step < (isKubernetes ? 2 : 1); step += 1)
          Object.assign(settings, findSettings((await it.run(settings)).error));
        assert.equal((await it.run(settings)).exitCode, 0);
        assert.ok(await isWritable(it.cluster));
      });
});

describe('without backups', () => {
  const env = { ...NO_BACKUPS, COMPACTION_RETENTION: '500' };

  for (const prefix of ['/registry/secrets/shop/', '/service/shop/', 'key'])
    test(`the guard frees the history of many keys below ${prefix}`, async () => {
      await using it = await setUp(env, { size: 3 });
      await fill(it.cluster, { prefix, keys: 3000, valueBytes: 1000, overwrites: 9 });
      await fillRevisions(it.cluster, 600, { keys: 1 });
      const size = await it.setUsage(0.84);
      assert.ok((await it.guard()).hasRun);
      assert.ok((await waitForStableSize(it.cluster)) < size / 2);
    });

  const LIVE_DATA: Record<string, (cluster: Cluster) => Promise<void>> = {
    'many small objects': (cluster) => fill(cluster, { keys: 20_000, valueBytes: 1000 }),
    'a few large objects': (cluster) => fill(cluster, { keys: 16, valueBytes: 1_500_000 }),
    async 'large values that the sample does not reach'(cluster) {
      await fill(cluster, { prefix: '/app/a/', keys: 2000, valueBytes: 10 });
      await fill(cluster, { prefix: '/app/z/', keys: 200, valueBytes: 100_000 });
    },
  };
  for (const [name, write] of Object.entries(LIVE_DATA))
    test(`the guard starts no run for ${name}, at any check, and its advice measures them`, async () => {
      await using it = await setUp(env, { size: 3 });
      await write(it.cluster);
      // The first writes after large values leave free pages, which are worth a run.
      await fillRevisions(it.cluster, 100, { keys: 5 });
      for (const member of it.cluster.members) await member.etcdctl('defrag');
      await it.setUsage(0.84);
      let advice = '';
      for (let check = 0; check < 3; check += 1) {
        await fillRevisions(it.cluster, 2000, { keys: 5 });
        await fill(it.cluster, { prefix: '/busy/', keys: 1, valueBytes: 100_000 });
        const { hasRun, text, stdout } = await it.guard();
        assert.equal(hasRun, false, stdout);
        advice ||= text;
      }
      assert.match(advice, /etcdctl snapshot save FILE and etcd-upkeep usage FILE/);
      const file = join(it.cluster.folder, 'snapshot.db');
      await it.cluster.member(0).etcdctl('snapshot', 'save', file);
      assert.ok((await runJson(['usage', file], it.env)).total.liveBytes > 15 * MIB);
    });

  test('at NOSPACE from live data, the advice ends with deleting, which works', async () => {
    await using it = await setUp(NO_BACKUPS, { quotaBytes: 16 * MIB });
    await fillWithLiveData(it.cluster);
    const settings = findSettings((await it.run()).error);
    for (const more of [settings, {}]) assert.match((await it.run(more)).error ?? '', /Delete what/);
    assert.deepEqual(findSettings((await it.check()).message), {});
    await deleteAll(it.cluster);
    assert.equal((await it.run(settings)).exitCode, 0);
  });
});
