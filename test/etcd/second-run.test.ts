import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { describe, test } from 'node:test';
import { fillAged, LARGE } from '../support/etcd/aged-data.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { fillWithHistory, fillWithLiveData } from '../support/etcd/fill.ts';
import {
  addHistory,
  floodUntilFull,
  QUOTA,
  SCALED_ETCD,
  SCALED_SETTINGS,
} from '../support/etcd/nearly-full.ts';
import { runJob } from '../support/process/run-job.ts';
import { type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** Starts a run, and fills etcd before its second defragmentation. */
async function fillDuringRun(fill: (proxied: ProxiedCluster) => Promise<void>, extra = {}) {
  await using proxied = await startProxiedCluster(SCALED_ETCD);
  await using hook = await startWebhook();
  await fillAged(proxied.cluster, { sizes: LARGE, inUse: 0.6 * QUOTA });
  let calls = 0;
  proxied.before('Maintenance/Defragment', () => ((calls += 1) === 2 ? fill(proxied) : undefined));
  const copies = `${proxied.cluster.folder}/copies`;
  const result = await runJob(
    proxied.env({ ...SCALED_SETTINGS, ...hook.env, BACKUP_COPY_STORE: copies, ...extra }),
  );
  const files = await readdir(copies, { recursive: true });
  return {
    ...result,
    reports: result.lines.filter(hasMessage('report')),
    messages: hook.take(),
    copies: files.filter((name) => name.endsWith('.db.zst')).length,
    usage: Math.max(...(await proxied.cluster.status()).map(({ dbSize }) => dbSize)) / QUOTA,
    isFull: (await proxied.cluster.etcdctl('alarm', 'list')) !== '',
  };
}

describe('if NOSPACE begins during a run', { concurrency: 2 }, () => {
  for (const [what, fill] of [
    ['keeps it on', ({ cluster }: ProxiedCluster) => fillWithHistory(cluster)],
    [
      'leaves just enough room to disarm it',
      async ({ cluster }: ProxiedCluster) => {
        await addHistory(cluster, 0.95);
        await setAlarm(cluster, 'NOSPACE');
      },
    ],
  ] as const)
    test(`a second run with a new backup removes the history that ${what}`, async (t) => {
      const { code, reports, messages, isFull, copies, usage, stdout, terminationMessage } =
        await fillDuringRun(fill);
      t.diagnostic(`exit codes ${reports.map(({ exitCode }) => exitCode).join()}`);
      assert.deepEqual([code, isFull, reports.length, copies], [0, false, 2, 2], stdout);
      assert.ok(usage < 0.7, stdout);
      assert.doesNotMatch(stdout, /Delete what is not needed/);
      assert.equal(JSON.parse(terminationMessage ?? '').exitCode, 0);
      assert.equal(messages.length, 1);
      assertMentions(messages[0]?.text, 'second run', 'NOSPACE');
    });

  test('there is no second run if the first one has made room', async () => {
    const { code, reports, messages, isFull } = await fillDuringRun(({ cluster }) =>
      setAlarm(cluster, 'NOSPACE'),
    );
    assert.deepEqual([code, isFull, reports.length, messages.length], [0, false, 1, 1]);
  });

  test('there is no third run if live data has filled etcd', async () => {
    const { code, reports, messages, isFull } = await fillDuringRun(({ cluster }) =>
      fillWithLiveData(cluster),
    );
    assert.deepEqual([code, isFull, reports.length, messages.length], [5, true, 2, 1]);
    assertMentions(messages[0]?.text, 'Delete what is not needed', 'Then start a run');
  });

  test('there is no second run with ALARM_DISARM=false, and the chat hears of the outage', async () => {
    const { reports, messages, isFull } = await fillDuringRun(({ cluster }) => floodUntilFull(cluster), {
      ALARM_DISARM: 'false',
    });
    assert.deepEqual([isFull, reports.length, messages.length], [true, 1, 1]);
  });
});
