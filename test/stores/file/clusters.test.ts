import assert from 'node:assert/strict';
import { chmod, cp, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { findRepository } from '../../../src/repository/open.ts';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { isBackupFailure, neverAbort } from '../../support/stores/file-store.ts';
import { runAsNonRoot } from '../../support/stores/mount-tmpfs.ts';
import { RELEASED_STORE } from '../../support/backups/released-store.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

test('an unreadable directory is named, and counts as a cluster only if there is no other', async () => {
  await using scratch = await scratchFolder('folders');
  const folder = (name: string) => join(scratch.path, name);
  await chmod(scratch.path, 0o755);
  await mkdir(folder('lost+found'), { mode: 0o700 });
  const notes: string[] = [];
  const find = () =>
    runAsNonRoot(() =>
      findRepository(loadStoreSettings({ BACKUP_STORE: `file://${scratch.path}` }), {
        env: {},
        note: (text) => notes.push(text),
        signal: neverAbort(),
      }),
    );

  assert.equal((await find()).kind, 'nothing');
  assert.match(
    notes.splice(0).join('\n'),
    /^ignored the directory lost\+found: could not list .*: permission denied/,
  );

  await mkdir(folder('closed'), { mode: 0o700 });
  await assert.rejects(find(), isBackupFailure(/could not list .*\/closed: permission denied/));
  notes.length = 0;

  await cp(RELEASED_STORE, scratch.path, { recursive: true });
  await chmod(folder('prod'), 0o755);
  const found = await find();
  assert.ok(found.kind === 'repository');
  assert.equal(found.repository.cluster, 'prod');
  assert.equal(notes.length, 2);
});
