import assert from 'node:assert/strict';
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { isStoreError, NAME, openFileStore } from '../../support/stores/file-store.ts';
import { mountRefusing, type Refusals, WITH_FUSE } from '../../support/stores/mount-refusing.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

/** A store on a file system that refuses some calls, as network shares do. */
async function startShare(refusals: Refusals) {
  await using stack = new AsyncDisposableStack();
  const scratch = stack.use(await scratchFolder('share'));
  const [folder, directory] = [join(scratch.path, 'folder'), join(scratch.path, 'share')];
  await mkdir(folder);
  stack.use(await mountRefusing(folder, directory, refusals));
  const end = stack.move();
  return {
    store: openFileStore({ directory, cluster: 'prod' }),
    folder: join(folder, 'prod'),
    [Symbol.asyncDispose]: () => end.disposeAsync(),
  };
}

describe('a backup is published, and never over another file, on a share', () => {
  const SHARES: Record<string, Refusals> = {
    'without hard links (EINVAL)': { link: 'EINVAL' },
    'without hard links (EIO)': { link: 'EIO' },
    'without hard links (EACCES)': { link: 'EACCES' },
    'without hard links (EPERM)': { link: 'EPERM' },
    'without hard links (EOPNOTSUPP)': { link: 'EOPNOTSUPP' },
    'that makes a link and loses the response': { linked: 'EIO' },
    'that makes a link, and finds the name taken when asked again': { linked: 'EEXIST' },
    'without modes (EINVAL)': { chmod: 'EINVAL' },
    'without modes (EACCES)': { chmod: 'EACCES' },
    'that cannot sync a folder (EOPNOTSUPP)': { fsyncdir: 'EOPNOTSUPP' },
    'that cannot sync a folder (EACCES)': { fsyncdir: 'EACCES' },
  };
  for (const [which, refusals] of Object.entries(SHARES)) {
    test(`a backup is published without overwriting on a share ${which}`, WITH_FUSE, async () => {
      await using mounted = await startShare(refusals);
      const { store, folder } = mounted;
      await store.prepare();
      assert.deepEqual(await readdir(folder), [], 'prepare leaves nothing');
      const [first, second] = [await store.create(NAME), await store.create(NAME)];
      await first.write(Buffer.from('first'));
      await first.publish();
      await assert.rejects(second.publish(), isStoreError('taken'));
      await second.discard();
      assert.deepEqual(await readdir(folder), [NAME]);
      assert.equal(await store.readText(NAME), 'first');
      await first.discard();
      assert.deepEqual(await readdir(folder), []);
    });
  }
});

test('a share that cannot publish files is detected before the snapshot', WITH_FUSE, async () => {
  await using mounted = await startShare({ link: 'EACCES', rename: 'EACCES' });
  await assert.rejects(mounted.store.prepare(), isStoreError('access', 'EACCES', 'rename'));
  assert.deepEqual(await readdir(mounted.folder), []);
});
