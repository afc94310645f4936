import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill, fillRevisions } from '../../support/etcd/fill.ts';
import { runJob } from '../../support/process/run-job.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { MIB } from '../../support/util/units.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const BINLOG = 'by-dev/meta/datacoord-meta/binlog/';

test('guard names the prefix that fills a database, and starts a run after its keys were deleted', async () => {
  await using cluster = await startCluster({ size: 3, quotaBytes: 32 * MIB });
  const env = {
    ...cluster.env,
    BACKUP_STORE: `file://${cluster.folder}`,
    GUARD_QUOTA_USAGE: '0.4',
    DEFRAG_MIN_RECLAIM: '8Mi',
    COMPACTION_RETENTION: '1000',
  };
  const backUp = async (): Promise<void> =>
    assert.equal((await runJob({ ...env, DEFRAG_ENABLED: 'false' })).code, 0);
  async function findWarning() {
    const { lines, stdout } = await runJob(env, { args: ['guard'] });
    return (
      lines.find(hasMessage('a database is nearly full, and a run would not help')) ?? assert.fail(stdout)
    );
  }

  await fill(cluster, { prefix: 'by-dev/meta/session/', keys: 10, valueBytes: 16_000 });
  await backUp();
  await fill(cluster, { prefix: BINLOG, keys: 960, valueBytes: 16_000 });
  assertMentions(String((await findWarning()).filledBy), 960, BINLOG);
  await backUp();
  const { prefix, count, growth } = await findWarning();
  assert.deepEqual({ prefix, count, growth }, { prefix: BINLOG, count: 960, growth: 0 });

  await cluster.etcdctl('del', '--prefix', BINLOG);
  await fillRevisions(cluster, 1100, { prefix: 'by-dev/kv/', keys: 1 });
  // The deletion looks like a loss, and the file is below DEFRAG_QUOTA_USAGE, so the first rescue keeps the history.
  const first = await runJob(env, { args: ['guard'] });
  assert.match(first.stdout, /\b1[4-9]\.\d MiB/, 'the estimate of what a run can free');
  assert.partialDeepStrictEqual(first.report?.steps, { compact: { code: 'data-loss-suspected' } });
  await fillRevisions(cluster, 10, { prefix: 'by-dev/kv/', keys: 1 });
  const { code, stdout } = await runJob({ ...env, GUARD_MIN_PAUSE: '0s' }, { args: ['guard'] });
  assert.equal(code, 0, stdout);
  for (const { dbSize } of await cluster.status()) assert.ok(dbSize < 4 * MIB, stdout);
});
