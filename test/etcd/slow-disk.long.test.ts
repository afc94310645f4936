import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCluster } from '../support/etcd/cluster.ts';
import { commitPuts, connectToLeader, fill } from '../support/etcd/fill.ts';
import { runJob } from '../support/process/run-job.ts';
import { runProgram } from '../support/process/run-program.ts';
import { assertSteps } from '../support/run/assertions.ts';
import { getReport } from '../support/run/report.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { createExt4Disk, WITH_LOOP } from '../support/stores/ext4-disk.ts';
import { WITH_FUSE } from '../support/stores/mount-refusing.ts';

const skip = WITH_LOOP.skip || WITH_FUSE.skip;

test("a backup to the leader's disk of 30 MB/s causes no election", { skip }, async (t) => {
  await using disk = await createExt4Disk(4e9, 30e6);
  await using cluster = await startCluster({
    size: 3,
    unsafeNoFsync: false,
    heartbeatMs: 100,
    electionMs: 1000,
  });
  await fill(cluster, { keys: 1400, valueBytes: 100_000 });
  const leader = cluster.member(0);
  await leader.stop();
  await runProgram('cp', ['-a', leader.dataDir, join(disk.path, 'etcd')]);
  await runProgram('sync', ['-f', disk.path]);
  await leader.start({ extraArgs: [`--data-dir=${disk.path}/etcd`] });

  for (let night = 0; night < 3; night += 1) {
    await cluster.moveLeaderTo(leader);
    const { raftTerm } = await leader.status();
    using connection = await connectToLeader(cluster);
    const state = { isRunning: true, slowestMs: 0 };
    const running = runJob({ ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: join(disk.path, 'backups') });
    void running.finally(() => (state.isRunning = false));
    while (state.isRunning) {
      const began = performance.now();
      await commitPuts(connection, [['/registry/leases/node', Buffer.from('renewed')]]).catch(String);
      state.slowestMs = Math.max(state.slowestMs, performance.now() - began);
      await sleep(20);
    }
    t.diagnostic(`the slowest write took ${Math.round(state.slowestMs)} ms`);
    assertSteps(getReport(await running), { backup: 'done' });
    assert.equal((await leader.status()).raftTerm, raftTerm);
  }
});
