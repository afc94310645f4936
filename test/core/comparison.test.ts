import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { assertUnchanged, changeValue, cluster, DEFRAGMENTS, observe } from '../support/run/comparison.ts';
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
