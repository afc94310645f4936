import assert from 'node:assert/strict';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { assertCommandRefused, runJson } from '../support/process/run-command.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { flipMiddleBit, startThreeBackups, type ThreeBackups } from '../support/backups/three-backups.ts';

let backedUp: ThreeBackups;

before(async () => {
  backedUp = await startThreeBackups();
});

after(() => backedUp[Symbol.asyncDispose]());

const nameAt = (index: number): string => backedUp.nameAt(index);

test('verify accepts latest, a backup name or all, and changes nothing', async () => {
  const files = await listFiles(backedUp.root);
  const namesIn = async (...args: string[]): Promise<unknown> => {
    const { backups } = await runJson(['verify', ...args], backedUp.env);
    assert.ok(backups.every(({ whole }: { whole: boolean }) => whole));
    return backups.map(({ name }: { name: string }) => name);
  };
  assert.deepEqual(await namesIn(), [nameAt(-1)]);
  assert.deepEqual(await namesIn('latest'), [nameAt(-1)]);
  assert.deepEqual(await namesIn(nameAt(1)), [nameAt(1)]);
  assert.deepEqual(await namesIn('all'), backedUp.names.toReversed());
  assert.deepEqual(await listFiles(backedUp.root), files);
});

describe('a damaged backup', () => {
  test('fetch latest refuses a damaged newest backup, and does not fall back to an older one', async () => {
    await using scratch = await scratchFolder('store');
    await cp(backedUp.folder, join(scratch.path, 'prod'), { recursive: true });
    await flipMiddleBit(join(scratch.path, 'prod', nameAt(-1)));
    await using out = await scratchFolder('out');
    const env = { BACKUP_STORE: `file://${scratch.path}` };
    await assertCommandRefused(['fetch', 'latest', join(out.path, 'db')], env, 4, new RegExp(nameAt(-1)));
    assert.deepEqual(await listFiles(out.path), []);
  });
});
