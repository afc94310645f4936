import assert from 'node:assert/strict';
import { chmod, cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { findRepository } from '../../../src/repository/open.ts';
import { RELEASED_STORE } from '../../support/backups/released-store.ts';
import { assertCommandEnded, runCommand, runJson } from '../../support/process/run-command.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { runAsNonRoot } from '../../support/stores/mount-tmpfs.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

test('an unreadable directory is named, and counts as a cluster only if there is no other', async () => {
  await using scratch = await scratchFolder('folders');
  const folder = (name: string) => join(scratch.path, name);
  await chmod(scratch.path, 0o755);
  await mkdir(folder('lost+found'), { mode: 0o700 });
  const notes: string[] = [];
  // env-var loads a module on first use, and the other user may be unable to read the checkout.
  const settings = loadStoreSettings({ BACKUP_STORE: `file://${scratch.path}` });
  const find = () =>
    runAsNonRoot(() =>
      findRepository(settings, { env: {}, note: (text) => notes.push(text), signal: neverAbort() }),
    );

  assert.equal((await find()).kind, 'nothing');
  assertMentions(notes.splice(0).join(), 'lost+found', 'EACCES');

  await mkdir(folder('closed'), { mode: 0o700 });
  await assert.rejects(find(), { errorCode: 'store-access-denied', message: /\/closed.*EACCES/ });
  notes.length = 0;

  await cp(RELEASED_STORE, scratch.path, { recursive: true });
  await chmod(folder('prod'), 0o755);
  const found = await find();
  assert.ok(found.kind === 'repository');
  assert.equal(found.repository.cluster, 'prod');
  assert.equal(notes.length, 2);
});

test('a directory without a backup is not a cluster', async () => {
  await using scratch = await scratchFolder('folders');
  const env = { BACKUP_STORE: `file://${scratch.path}` };
  for (const name of [
    'lost+found',
    '@eaDir/prod',
    '#recycle/prod',
    '$RECYCLE.BIN',
    'System Volume Information',
    'photos',
  ])
    await mkdir(join(scratch.path, name), { recursive: true });
  await writeFile(join(scratch.path, 'photos', 'cat.jpg'), '');
  assert.deepEqual(await runJson(['list'], env), { backups: [] });
  await cp(RELEASED_STORE, scratch.path, { recursive: true });
  for (const command of ['list', 'history', 'usage', 'verify'])
    assert.equal((await runJson([command], env, command === 'verify' ? 2 : 0)).cluster, 'prod');
  const { stderr } = assertCommandEnded(await runCommand(['list'], { ...env, CLUSTER_NAME: 'other' }), 0);
  assertMentions(stderr, join(scratch.path, 'other'), 'prod');
});
