import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { CLUSTERS } from '../../support/ordinary/clusters.ts';
import { FILL_EVENTS, judge, LOSS_EVENTS, playFill, playLoss } from '../../support/ordinary/events.ts';
import { EVENT_BYTES } from '../../support/ordinary/facts.ts';
import { replay } from '../../support/ordinary/replay.ts';
import { assertCommandEnded, runCommand, runJson } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { isNearlyFullWarning } from '../../support/run/log-lines.ts';
import { getReport } from '../../support/run/report.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { assertMentions } from '../../support/util/mentions.ts';

// Some cells of test/{unit,matrix}/ordinary-clusters.test.ts, on real etcd with default values.

const pick = <T>(table: Record<string, T>, name: string): T => table[name] ?? assert.fail(name);
const backUp = async (env: Record<string, string>) =>
  getReport(assertCommandEnded(await runCommand(['backup'], env), 0));

for (const [name, event] of [
  ['Helm releases', 'slow growth'],
  ['100 nodes with Cilium', 'slow growth'],
  ['10 applications', 'a flood of objects'],
  ['10 applications', 'a write loop that has just stopped'],
  ['CI', 'a write loop'],
  ['no Kubernetes', 'a write loop'],
] as const)
  test(`${name}: the guard warns of ${event}`, async (t) => {
    await using cluster = await startCluster({ size: 3 });
    await using webhook = await startWebhook();
    const env = { ...cluster.env, BACKUP_STORE: cluster.folder };
    const { etcd, needed } = playFill(pick(CLUSTERS, name), pick(FILL_EVENTS, event), EVENT_BYTES, 0);
    await replay(etcd, cluster, () => backUp(env));

    const QUOTA_BYTES = String(Math.round((await waitForStableSize(cluster)) / 0.85));
    const { code, lines, stdout } = await runJob(
      { ...env, ...webhook.env, QUOTA_BYTES },
      { args: ['guard'] },
    );
    const warning = lines.find(isNearlyFullWarning);
    assert.deepEqual([code, judge(needed, warning && Object(warning), 0)], [0, undefined], stdout);
    const [{ text } = assert.fail()] = webhook.take();
    t.diagnostic(text);
    assertMentions(text.replaceAll('[.]', '.'), ...Object.values(needed));
  });

for (const [name, title] of [
  ['10 applications', 'the deletion of all applications'],
  ['custom resources', 'the deletion of all applications'],
  ['policy and scanner reports', 'a routine cleanup'],
] as const)
  test(`${name}: the backup from before ${title} stays only if data is lost`, async (t) => {
    await using cluster = await startCluster();
    const env = {
      ...cluster.env,
      BACKUP_STORE: `${cluster.folder}/store`,
      BACKUP_KEEP_LAST: '1',
      BACKUP_KEEP_DAILY: '0',
    };
    const event = pick(LOSS_EVENTS, title);
    await replay(playLoss(pick(CLUSTERS, name), event).after, cluster, () => backUp(env));
    const { suspectedLosses, summary } = await backUp(env);
    t.diagnostic(summary);
    assert.equal(suspectedLosses?.length, Number(event.isLoss));
    await backUp(env);
    assert.equal((await runJson(['list'], env)).backups.length, event.isLoss ? 2 : 1);
  });
