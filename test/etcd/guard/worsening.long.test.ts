import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { describe, test } from 'node:test';
import { compactAll, LARGE } from '../../support/etcd/aged-data.ts';
import { deleteAll, fill, fillWithLiveData } from '../../support/etcd/fill.ts';
import { floodUntilFull, QUOTA, startNearlyFull } from '../../support/etcd/nearly-full.ts';
import { runJob } from '../../support/process/run-job.ts';
import { countCalls, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { assertMentions } from '../../support/util/mentions.ts';

describe('the chat hears of it when etcd gets worse', { concurrency: 2 }, () => {
  test('one message each at 80, 90 and 97 %, and every check reports the usage', async () => {
    await using full = await startNearlyFull(LARGE, 0.73, 0, { size: 1 });
    await using hook = await startWebhook();
    const textfile = `${full.cluster.folder}/guard.prom`;
    const counts = [];
    let batch = 0;
    for (const usage of [0.5, 0.81, 0.84, 0.91, 0.972]) {
      while ((await full.readUsage()) < usage)
        await fill(full.cluster, {
          prefix: `/registry/events/${(batch += 1)}/`,
          keys: 3,
          valueBytes: 40_000,
        });
      await full.check({ ...hook.env, METRICS_TEXTFILE: textfile });
      counts.push(hook.take().length);
      const metrics = await readFile(textfile, 'utf8');
      const reported = Number(/^etcd_upkeep_quota_usage_ratio\S+ (\S+)$/m.exec(metrics)?.[1]);
      assert.ok(Math.abs(reported - (await full.readUsage())) < 0.005, metrics);
      assert.doesNotMatch(metrics, /exhaustion_seconds/, 'no backup shows the growth');
    }
    assert.deepEqual(counts, [0, 1, 0, 1, 1]);
  });

  test('each outage is posted once, whichever command meets it', async () => {
    await using full = await startNearlyFull(LARGE, 0.3, 0, { size: 1 });
    await using hook = await startWebhook();
    async function start(command: string) {
      const { code } = await runJob({ ...full.env, ...hook.env }, { args: [command] });
      const messages = hook.take();
      for (const { text } of messages) assertMentions(text, 'NOSPACE', 'Next step');
      for (const { text } of messages) assert.doesNotMatch(text, /\d{7} bytes/);
      return [code, messages.length];
    }
    for (const command of ['guard', 'guard', 'run']) {
      await floodUntilFull(full.cluster);
      assert.deepEqual(
        [await start(command), await start(command)],
        [
          [0, 1],
          [0, 0],
        ],
        command,
      );
    }
    for (let outage = 0; outage < 2; outage += 1) {
      await compactAll(full.cluster);
      await fillWithLiveData(full.cluster, '/registry/events/');
      assert.deepEqual(
        [await start('guard'), await start('guard')],
        [
          [5, 1],
          [5, 0],
        ],
      );
      await deleteAll(full.cluster, '/registry/events/');
      assert.deepEqual(await start('guard'), [0, 1]);
    }
  });

  test('a guard posts nothing if another one has just recorded the same message in etcd', async () => {
    await using proxied = await startProxiedCluster({ size: 1, quotaBytes: QUOTA });
    await using hook = await startWebhook();
    await fill(proxied.cluster, { keys: 670, valueBytes: 40_000 });
    proxied.before('Auth/RoleAdd', async (_, request) => {
      const [role = ''] = /etcd-upkeep\/notified\/[\w-]+/.exec(String(request)) ?? [];
      await proxied.cluster.member(0).etcdctl('role', 'add', role);
    });
    const env = proxied.env({ ...hook.env, BACKUP_STORE: '/dev/null/backups' });
    const { stdout } = await runJob(env, { args: ['guard'] });
    assert.deepEqual([countCalls(proxied, 'Auth/RoleAdd'), hook.take()], [1, []], stdout);
  });
});
