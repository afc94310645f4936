import assert from 'node:assert/strict';
import { cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { RELEASED_STORE } from '../../support/backups/released-store.ts';
import { assertCommandRefused, runJson } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

test('a directory without a backup is not a cluster', async () => {
  await using scratch = await scratchFolder('folders');
  const env = { BACKUP_STORE: `file://${scratch.path}` };
  for (const name of [
    'lost+found',
    '@eaDir/prod',
    '#recycle/prod',
    '$RECYCLE.BIN',
    'System Volume Information',
  ])
    await mkdir(join(scratch.path, name), { recursive: true });
  await mkdir(join(scratch.path, 'photos'));
  await writeFile(join(scratch.path, 'photos', 'cat.jpg'), '');
  await assertCommandRefused(['list'], env, 0, /there is no backup of any cluster in the store/);
  await cp(RELEASED_STORE, scratch.path, { recursive: true });
  for (const command of ['list', 'history', 'usage', 'verify'])
    assert.equal((await runJson([command], env, command === 'verify' ? 2 : 0)).cluster, 'prod');
  const words = /no backup in .*\/other, but .*prod: check/;
  await assertCommandRefused(['list'], { ...env, CLUSTER_NAME: 'other' }, 0, words);
});
