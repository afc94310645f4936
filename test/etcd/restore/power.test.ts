import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readdir, readFile, rename, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { test } from 'node:test';
import { readJournal } from '../../../src/restore/journal.ts';
import { sha256 } from '../../support/util/chunks.ts';
import { mountRecorded, listRecordedStates, WITH_FUSE } from '../../support/stores/mount-refusing.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertRunsOn, FORCE, restoreOn, startSavedNode } from './operator.ts';

/** By inode: the states of a disk share their files. */
const hashes = new Map<number, string>();

/** The hash of each file in a folder, by its path. */
async function hashFiles(folder: string): Promise<Map<string, string>> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => []);
  const files = new Map<string, string>();
  for (const path of entries.filter((one) => one.isFile()).map((one) => join(one.parentPath, one.name))) {
    const { ino } = await stat(path);
    const hash = hashes.get(ino) ?? sha256(await readFile(path)).toString('hex');
    hashes.set(ino, hash);
    files.set(relative(folder, path), hash);
  }
  return files;
}

/** Whether a folder has at least these files: etcd creates more when it starts. */
async function hasFiles(folder: string, files: Map<string, string>): Promise<boolean> {
  const found = await hashFiles(folder);
  return [...files].every(([path, hash]) => found.get(path) === hash);
}

test(
  'after a power failure a node has its old database, or the new one, or both and a journal',
  WITH_FUSE,
  async () => {
    await using out = await scratchFolder('power');
    await using node = await startSavedNode();
    const [disk, states] = [join(out.path, 'disk'), join(out.path, 'states')];
    await node.pause();
    await rename(node.data, disk);
    {
      await using _ = await mountRecorded(disk, node.data, states);
      node.resume();
      await restoreOn(node, node.file, ...FORCE);
      await assertRunsOn(node, 'then');
      await node.pause();
    }
    const all = await listRecordedStates(states);
    const old = await hashFiles(join(all[0] ?? '', 'member'));
    const built = all.map((state) => join(state, 'restore/new/member'));
    const restored = await hashFiles(built.findLast((folder) => existsSync(folder)) ?? '');
    assert.ok(old.has('snap/db') && restored.has('snap/db'));
    const seen = new Set();
    for (const data of all) {
      const member = join(data, 'member');
      const is = (await hasFiles(member, old))
        ? 'old'
        : (await hasFiles(member, restored))
          ? 'new'
          : 'neither';
      seen.add(is);
      if (is !== 'neither') continue;
      const before = (await readdir(data)).find((name) => name.startsWith('member-before-')) ?? 'none';
      assert.ok(await readJournal(data), data);
      assert.ok(await hasFiles(join(data, before), old), data);
      assert.ok(await hasFiles(join(data, 'restore/new/member'), restored), data);
    }
    assert.deepEqual([...seen], ['old', 'neither', 'new']);
    const synced = all.findLast((state) => / sync [^/]*$/.test(state)) ?? '';
    assert.ok(await hasFiles(join(synced, 'member'), restored), 'the new database was synced');
  },
);
