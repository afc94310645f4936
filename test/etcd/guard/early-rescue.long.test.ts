import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { MIB } from '../../support/util/units.ts';

const QUOTA = 256 * MIB;

for (const isLoop of [false, true])
  test(`during a write loop, a rescue at 58 % does not delay ${isLoop ? 'guard --every' : 'a check'} at 83 %`, async () => {
    await using cluster = await startCluster({ size: 3, quotaBytes: QUOTA });
    const env = {
      ...cluster.env,
      BACKUP_STORE: join(cluster.folder, 'store'),
      GUARD_QUOTA_USAGE: '0.5',
      DEFRAG_WAIT: '0s',
    };
    // With values of this size, the default window fills about 40 %.
    async function growTo(usage: number): Promise<void> {
      for (let left; (left = usage * QUOTA - (await waitForStableSize(cluster))) > 0;)
        await fill(cluster, { keys: 1, valueBytes: 10_000, overwrites: Math.ceil(left / 12_000) + 20 });
    }
    const check = () => runJob(env, { args: ['guard'] });

    await growTo(0.58);
    assert.partialDeepStrictEqual((await check()).report, { compaction: { window: 10_000 } });
    await growTo(0.64);
    assert.equal((await check()).report, undefined);
    await using loop = isLoop ? await startJob(env, { args: ['guard', '--every', '5s'] }) : undefined;
    await loop?.waitForLine(hasMessage('no second run so soon'));

    // These writes stand for hours. At their real pace, the guard would stop them as a write loop.
    loop?.kill('SIGSTOP');
    await growTo(0.79);
    await fill(cluster, { keys: 1, valueBytes: 10_000, overwrites: 1000 });
    loop?.kill('SIGCONT');
    const report = loop ? await loop.waitForLine(hasMessage('report'), 90_000) : (await check()).report;
    assert.partialDeepStrictEqual(report, { outcome: 'ok', compaction: { window: 1000 } });
    assert.ok((await waitForStableSize(cluster)) < 0.2 * QUOTA);
  });
