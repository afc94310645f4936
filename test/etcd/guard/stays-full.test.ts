import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { deleteAll, fill, fillWithLiveData } from '../../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, fillToQuota, QUOTA } from '../../support/etcd/full-cluster.ts';
import { type ProxiedCluster, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertUnlocked, grantLease } from '../../support/run/lock.ts';

const WOULD_NOT_HELP = 'etcd is full, and another run would not help';
const CHANGES = /Snapshot|Compact|Defragment|MoveLeader|RoleAdd/;

/** A check on one of several nodes, each with a store of its own. */
const check = (proxied: ProxiedCluster, node: number, extra = {}) =>
  runJob(proxied.env({ ...QUOTA_RULE_ONLY, BACKUP_STORE: join(proxied.store, `node-${node}`), ...extra }), {
    args: ['guard'],
  });

async function assertCheckWaits(proxied: ProxiedCluster, node: number): Promise<void> {
  const before = proxied.proxies.map(({ calls }) => calls.length);
  const { code, lines, stdout } = await check(proxied, node);
  assert.deepEqual(
    [code, ...lines.map(({ level, msg }) => [level, msg])],
    [5, ['warn', WOULD_NOT_HELP]],
    stdout,
  );
  const calls = proxied.proxies.flatMap((proxy, index) => proxy.calls.slice(before[index]));
  assert.doesNotMatch(calls.join(' '), CHANGES);
}

describe('a cluster that stays full of live data', () => {
  test('a cluster that stays full gets one run, whichever node checks, and the next one after data is deleted', async () => {
    await using proxied = await startProxiedCluster({ size: 3, quotaBytes: QUOTA });
    const { cluster } = proxied;
    const lease = await grantLease(cluster, 3600);
    await cluster.etcdctl('put', '/registry/events/default/a', 'x', '--lease', lease);
    await fill(cluster, { prefix: '/registry/pods/default/', keys: 2, valueBytes: 10 });
    await fillWithLiveData(proxied.cluster);
    assertRunEnded(await check(proxied, 0), 5, 'partial');
    await assertCheckWaits(proxied, 1);

    await cluster.etcdctl('lease', 'revoke', lease);
    await assertCheckWaits(proxied, 2);

    await cluster.etcdctl('del', '/registry/pods/default/000000');
    assertRunEnded(await check(proxied, 0), 5, 'partial');
    await cluster.etcdctl('del', '/registry/pods/default/000001');
    await assertCheckWaits(proxied, 1);

    await deleteAll(cluster);
    assertRunEnded(await check(proxied, 2), 0, 'ok');
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
    await assertUnlocked(cluster);
  });

  test('a full cluster gets another run after a setting changes that can help', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    await fillWithLiveData(proxied.cluster);
    assertRunEnded(await check(proxied, 0), 5, 'partial');
    assertRunEnded(await check(proxied, 0, { GUARD_EXPENDABLE: 'configmaps' }), 0, 'ok');
  });

  // expendable.test.ts has history that must stay.
  for (const cause of ['deleted data', 'compacted data']) {
    test(`no expendable object is deleted if the cluster is full of ${cause}`, async () => {
      await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
      const { cluster } = proxied;
      await fill(cluster, { prefix: '/registry/events/default/', keys: 100, valueBytes: 1000 });
      await fillWithLiveData(proxied.cluster);
      await deleteAll(cluster);
      const { revision } = await cluster.member(0).status();
      if (cause === 'compacted data') await cluster.etcdctl('compaction', String(revision), '--physical');
      const report = assertRunEnded(await check(proxied, 0, { GUARD_EXPENDABLE: 'events' }), 0, 'ok');
      assert.equal(report.deleted, undefined);
    });
  }

  test('a full cluster is backed up once while a member is down, and gets a run when that member is back', async () => {
    await using proxied = await startProxiedCluster({ size: 3, quotaBytes: QUOTA });
    await fillToQuota(proxied);
    const [member] = await proxied.cluster.followers();
    await member?.stop();
    assertRunEnded(await check(proxied, 0), 5, 'partial');
    await assertCheckWaits(proxied, 1);
    await member?.start();
    assertRunEnded(await check(proxied, 1), 0, 'ok');
  });

  test('the guard backs off after a failed defragmentation, but retries immediately after a failed backup', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    await fillToQuota(proxied);
    assertRunEnded(await check(proxied, 0, { BACKUP_STORE: '/dev/null/backups' }), 4, 'failed');
    proxied.before('Maintenance/Defragment', () => ({ code: 2, message: 'no space left on device' }));
    assertRunEnded(await check(proxied, 0), 5, 'partial');
    await assertCheckWaits(proxied, 0);
  });
});
