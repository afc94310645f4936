import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertMentions } from '../../support/util/mentions.ts';

test('a guard that cannot do its work warns, and a metric shows it', async (t) => {
  // This member reports no quota.
  await using cluster = await startCluster({ version: '3.5', httpElsewhere: true });
  const textfile = join(cluster.folder, 'guard.prom');
  async function check(extra: Record<string, string>) {
    const env = { ...cluster.env, CLUSTER_NAME: 'prod', METRICS_TEXTFILE: textfile, ...extra };
    const { code, lines } = await runJob(env, { args: ['guard'] });
    const metrics = await readFile(textfile, 'utf8');
    assert.match(metrics, /^etcd_upkeep_guard_last_check_timestamp_seconds{cluster="prod"} \d/m);
    const [, ok] = /^etcd_upkeep_guard_check_ok{cluster="prod"} (\d)$/m.exec(metrics) ?? [];
    const warnings = lines.filter(({ level }) => level === 'warn');
    return {
      code,
      ok,
      warnings: warnings.map(({ reason, warning }) => String(reason ?? warning)).join('\n'),
    };
  }

  await t.test('the guard warns if the quota is unknown', async () => {
    const { code, ok, warnings } = await check({});
    assert.deepEqual([code, ok], [0, '0']);
    assertMentions(warnings, 'QUOTA_BYTES');
    assert.deepEqual(await check({ QUOTA_BYTES: '2Gi' }), { code: 0, ok: '1', warnings: '' });
  });

  await t.test('the guard warns if etcd is unreachable or the configuration is wrong', async () => {
    assert.deepEqual(await check({ ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1' }), {
      code: 3,
      ok: '0',
      warnings: '',
    });
    await check({ QUOTA_BYTES: '2Gi' });
    assert.deepEqual(await check({ GUARD_MIN_PAUSE: 'soon' }), { code: 2, ok: '0', warnings: '' });
  });

  await t.test('the guard warns if a name in GUARD_EXPENDABLE matches no resource', async () => {
    await cluster.etcdctl('put', '/registry/events/default/a', 'x');
    const { warnings } = await check({ QUOTA_BYTES: '2Gi', GUARD_EXPENDABLE: 'event,events' });
    assertMentions(warnings, 'GUARD_EXPENDABLE', '/registry/event/');
    assert.ok(!warnings.includes('/registry/events/'));
  });
});
