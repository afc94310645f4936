import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { DEGRADED_SETTINGS } from '../support/etcd/degraded-cluster.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { getMember } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { runJob } from '../support/process/run-job.ts';

const cluster = await startCluster({ size: 3 });
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 20, valueBytes: 1_000, overwrites: 10 });

const REFUSED = ['refused', 'cluster-unhealthy'] as const;

for (const fault of ['hangs', 'is down'])
  test(`if one member of three ${fault}, the run only takes a backup and exits with 5`, async () => {
    const [member] = await cluster.followers();
    assert.ok(member);
    await using store = await scratchFolder('store');
    const env = { ...cluster.env, ...DEGRADED_SETTINGS, BACKUP_STORE: `file://${store.path}` };
    if (fault === 'is down') await member.kill();
    const before = await captureState(cluster);
    if (fault === 'hangs') await member.pause();
    const result = await runJob(env);
    if (fault === 'hangs') member.resume();
    const report = assertRunEnded(result, 5, 'partial', 'member-unreachable');
    assertSteps(report, { lock: 'done', backup: 'done', compact: REFUSED, defragment: REFUSED });
    assert.deepEqual(report.problemCodes, ['member-unreachable']);
    assertMentions(report.problems[0], member.name, fault === 'hangs' ? '4 s' : 'ECONNREFUSED');
    assert.partialDeepStrictEqual(getMember(report, member.name), {
      role: 'unknown',
      code: 'member-unreachable',
    });
    const backup = await readSingleBackup(store.path);
    assert.deepEqual(backup.manifest.problems, report.problems);
    await cluster.waitHealthy();
    await assertUntouched(cluster, before, { locked: true });
    if (fault === 'hangs') return;

    await using restored = await restoreBackup(backup);
    assert.ok((await restored.member(0).status()).revision >= before.revision);
    const dry = await runJob({ ...env, DRY_RUN: 'true' });
    assert.deepEqual(assertRunEnded(dry, 0, 'dry-run').problems, report.problems);
  });
