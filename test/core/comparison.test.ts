import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { compactEveryMember, compactLikeApiServer } from '../support/etcd/compaction.ts';
import { runInProcess } from '../support/process/in-process-command.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import {
  assertCompared,
  assertUnchanged,
  changeValue,
  cluster,
  DEFAULTS,
  DEFRAGMENTS,
  EACH,
  NONE,
  observe,
  put,
} from '../support/run/comparison.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

// Each command transfers about 100 MB, so the other cases are in test/etcd/comparison.test.ts.

test('one changed byte on either follower is found, and that member is not backed up', async () => {
  for (const member of await cluster.followers()) {
    await using _ = await changeValue(member);
    await using store = await scratchFolder('store');
    const run = await observe('run', { ...DEFRAGMENTS, BACKUP_STORE: store.path }, 5);
    assertUnchanged(run, 'members-differ');
    const { manifest } = await readSingleBackup(store.path);
    assert.notEqual(manifest.member.id, member.id);
    assert.deepEqual(manifest.problems, run.report.problems);
  }
});

test("kube-apiserver's hashes expire, also if another client goes on compacting", async (t) => {
  await compactLikeApiServer(cluster);
  {
    await using _ = await changeValue(cluster.member(0));
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 7 * 60_000 });
    const { stdout } = assertCommandEnded(await runInProcess(['status', '-o', 'json'], DEFAULTS), 5);
    t.mock.timers.reset();
    assert.equal(JSON.parse(stdout).consistency, 'mismatch');
  }
  await compactEveryMember(cluster, (await put('/registry/a', 'z')) - 1);
  await assertCompared('status', {}, 'snapshots', EACH, NONE);
});
