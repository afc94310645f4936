import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { compactLikeApiServer, readRevision } from '../support/etcd/compaction.ts';
import { fill } from '../support/etcd/fill.ts';
import { countDuring, listFailedCalls } from '../support/etcd/metrics.ts';
import { assertCommandEnded, runCommand } from '../support/process/run-command.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { MIB } from '../support/util/units.ts';
import { waitUntil } from '../support/util/wait.ts';

// etcd's stock alert on failed calls divides by the calls of the same method, so one failure of a rare method can raise it.

const RENEWALS = /^grpc_server_started_total\{grpc_method="LeaseKeepAlive".* (\S+)$/m;
const ENDED_RENEWALS = /^grpc_server_handled_total\{grpc_code="OK",grpc_method="LeaseKeepAlive".* (\S+)$/m;
const WATCHES = /^grpc_server_started_total\{grpc_method="Watch".* (\S+)$/m;

const sum = (counts: number[] = []) => counts.reduce((all, one) => all + one, 0);

async function runWithoutFailedCalls(cluster: Cluster, command: string, env: Record<string, string> = {}) {
  const before = await listFailedCalls(cluster);
  const store = { BACKUP_STORE: `${cluster.folder}/backups` };
  const result = assertCommandEnded(await runCommand([command], { ...cluster.env, ...store, ...env }), 0);
  assert.deepEqual(await listFailedCalls(cluster), before, command);
  return result;
}

async function runShortCommands(cluster: Cluster): Promise<void> {
  for (const command of ['status', 'check', 'guard', 'backup']) await runWithoutFailedCalls(cluster, command);
  await runWithoutFailedCalls(cluster, 'run', { DRY_RUN: 'true' });
}

describe('on a healthy cluster, no command adds a failed call', { concurrency: 2 }, () => {
  for (const version of ['3.4', '3.5', '3.6', '3.7'] as const)
    test(`etcd ${version}`, async () => {
      await using cluster = await startCluster({ version, size: 3, tls: true, quotaBytes: 16 * MIB });
      await fill(cluster, { keys: 200, valueBytes: 4096, overwrites: 3 });
      await compactLikeApiServer(cluster);
      await runShortCommands(cluster);

      const slow = { LOCK_TTL: '4s', DEFRAG_WAIT: '10s', DEFRAG_MIN_DB_SIZE: '1Mi' };
      const { result, counts } = await countDuring(cluster, [RENEWALS, ENDED_RENEWALS], () =>
        runWithoutFailedCalls(cluster, 'run', slow),
      );
      assertSteps(assertRunEnded(result, 0, 'ok'), { defragment: 'done' });
      assert.ok(sum(counts[0]) >= 20, `${sum(counts[0])} renewals`);
      assert.deepEqual(counts[1], counts[0]);

      // One watch finds the revision of another client's compaction. If live data fills etcd, a second one samples the writes.
      await cluster.etcdctl('compaction', String((await readRevision(cluster)) - 1));
      await fill(cluster, { prefix: '/registry/secrets/default/', keys: 100, valueBytes: 100_000 });
      const check = await countDuring(cluster, [WATCHES], () =>
        runWithoutFailedCalls(cluster, 'guard', { GUARD_QUOTA_USAGE: '0.5' }),
      );
      assert.ok(sum(check.counts[0]) > 1, check.result.stdout);
    });

  test('with a learner', async () => {
    await using cluster = await startCluster();
    await waitUntil('a learner is added', () =>
      cluster.addMember({ learner: true }).then(Boolean, () => sleep(500, false)),
    );
    await runShortCommands(cluster);
    await runWithoutFailedCalls(cluster, 'run');
  });
});
