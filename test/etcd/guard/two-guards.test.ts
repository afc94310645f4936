import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { QUOTA_RULE_ONLY, startFullCluster } from '../../support/etcd/full-cluster.ts';
import { createJwtFlag } from '../../support/etcd/jwt-keys.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { holdCalls, type ProxiedCluster, countCalls } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { assertUnlocked } from '../../support/run/lock.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { awaitOrTimeOut } from '../../support/util/wait.ts';

const args = ['guard'];

/** Each node has a store of its own. */
const nodeEnv = (proxied: ProxiedCluster, node: number, extra = {}) =>
  proxied.env({
    ...QUOTA_RULE_ONLY,
    BACKUP_STORE: join(proxied.store, `node-${node}`),
    DEFRAG_WAIT: '10s',
    ...extra,
  });

describe('at NOSPACE one run works at a time', () => {
  test('of two guards that claim the lock at once and a later one, one starts a run', async () => {
    await using proxied = await startFullCluster({ size: 3 });
    const bothClaim = Promise.withResolvers<void>();
    proxied.before('Auth/RoleAdd', () => {
      if (countCalls(proxied, 'Auth/RoleAdd') >= 2) bothClaim.resolve();
      return bothClaim.promise;
    });
    const results = await Promise.all(
      proxied.proxies.map(async ({ url }, node) => {
        if (node === 2) await awaitOrTimeOut(bothClaim.promise, 'two claims').then(() => sleep(700));
        return runJob(nodeEnv(proxied, node, { ETCDCTL_ENDPOINTS: url }), { args });
      }),
    );
    for (const { code, stdout } of results) assert.equal(code, 0, stdout);
    const [winner, ...others] = results.filter(({ lines }) => lines.some(hasMessage('starting a run')));
    assert.ok(winner);
    assert.deepEqual(others, []);
    const report = assertRunEnded(winner, 0, 'ok');
    assert.equal(report.leaderTransfer, undefined, 'a rescue defragments a small leader in place');
    assert.equal(countCalls(proxied, 'Maintenance/Defragment'), 3);
    assert.match(await proxied.cluster.etcdctl('put', 'a', 'b'), /OK/);
    await assertUnlocked(proxied.cluster);
  });

  test('a guard takes over from one that was killed, and not from one that is alive', async () => {
    await using proxied = await startFullCluster({ size: 3 });
    const snapshot = holdCalls(proxied, 'Maintenance/Snapshot');
    await using first = await startJob(nodeEnv(proxied, 0, { LOCK_TTL: '3s' }), { args });
    await snapshot.reached();
    const busy = await runJob(nodeEnv(proxied, 1), { args });
    assert.deepEqual([busy.code, busy.lines.at(-1)?.msg], [0, 'another run is at work'], busy.stdout);
    assertRunEnded(await runJob(nodeEnv(proxied, 1)), 6, 'busy');
    first.kill('SIGKILL');
    await first.finished;
    snapshot.release();
    const moving = nodeEnv(proxied, 2, { DEFRAG_MOVE_LEADER: 'true' });
    const report = assertRunEnded(await runJob(moving, { args }), 0, 'ok');
    assert.ok(report.leaderTransfer?.note);
    await assertUnlocked(proxied.cluster);
  });

  test('a run that was paused for longer than LOCK_TTL changes nothing while another one holds the lock', async () => {
    await using proxied = await startFullCluster();
    const snapshot = holdCalls(proxied, 'Maintenance/Snapshot');
    await using paused = await startJob(nodeEnv(proxied, 0, { LOCK_TTL: '2s' }));
    await snapshot.reached();
    paused.kill('SIGSTOP');
    snapshot.release();
    const compaction = holdCalls(proxied, 'KV/Compact');
    const second = runJob(nodeEnv(proxied, 1));
    await compaction.reached();
    paused.kill('SIGCONT');
    assertRunEnded(await paused.finished, 5, 'partial', 'lock-held');
    compaction.release();
    assertRunEnded(await second, 0, 'ok');
    await assertUnlocked(proxied.cluster);
  });

  for (const version of ['3.5', '3.7'] as const) {
    test(`the lock works with etcd ${version} and JWT tokens, which each change of a role invalidates`, async () => {
      await using keys = await scratchFolder('jwt');
      const auth = { user: 'root', password: 'a word' };
      const extraArgs = [createJwtFlag(keys.path)];
      await using proxied = await startFullCluster({ version, auth, extraArgs });
      const env = nodeEnv(proxied, 0, { LOCK_TTL: '2s', DEFRAG_WAIT: '2s' });
      assertRunEnded(await runJob(env, { args }), 0, 'ok');
      await assertUnlocked(proxied.cluster);
    });
  }
});
