import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import type { K3sServer } from '../../../src/restore/host/find-control-plane.ts';
import type { Node } from '../../../src/restore/host/paths.ts';
import type { Journal } from '../../../src/restore/journal.ts';
import { outdateKeys, putKeysBack, resetKeyTimes } from '../../../src/restore/k3s-keys.ts';
import type { Target } from '../../../src/restore/target.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { fake } from './facts.ts';

// A real k3s hides a faulty undo: at its start, it replaces older key files with those in etcd.

const TIME = 1_700_000_000;
const [CONFIG, PASSWORDS] = ['encryption-config.json', 'passwd'];

test('a join takes the keys of its cluster, and an undo puts the own ones back with their times', async () => {
  await using scratch = await scratchFolder('k3s-keys');
  const locate = (name: string): string => join(scratch.path, 'cred', name);
  const read = async (name: string) => [
    await readFile(locate(name), 'utf8'),
    (await stat(locate(name))).mtimeMs / 1000,
  ];
  async function write(name: string, content: string, time: number): Promise<void> {
    await writeFile(locate(name), content);
    await utimes(locate(name), time, time);
  }
  const target = fake<Target>({
    node: fake<Node>({ toLocalPath: String }),
    k3s: fake<K3sServer>({ directory: scratch.path }),
  });
  const journal = fake<Journal>({ oldData: 'member-before-restore-1' });
  await mkdir(locate(''));
  for (const name of [CONFIG, PASSWORDS]) await write(name, 'own', TIME);

  await outdateKeys(target, journal);
  assert.deepEqual(await read(CONFIG), ['own', 0]);
  await write(CONFIG, 'restored', TIME - 100);
  await resetKeyTimes(target, journal);
  assert.deepEqual(await read(CONFIG), ['restored', TIME - 100]);
  assert.deepEqual(await read(PASSWORDS), ['own', TIME]);

  // Each phase can be repeated.
  await outdateKeys(target, journal);
  for (const _ of ['first', 'repeated']) await putKeysBack(target, journal);
  for (const name of [CONFIG, PASSWORDS]) assert.deepEqual(await read(name), ['own', TIME]);
  assert.deepEqual(await readdir(scratch.path), ['cred']);
});
