import assert from 'node:assert/strict';
import fs, { readdir } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { mock, test } from 'node:test';
import { NAME, isStoreError } from '../../../support/stores/file-store.ts';
import { createStore } from '../../../support/stores/scratch-store.ts';

test('a backup is published where hard links are refused with 524, which Node has no name for', async () => {
  // NFS reports it. No file system that a test can mount does: FUSE allows no number above 511.
  const code = 'Unknown system error -524';
  const { mock: calls } = mock.method(fs, 'link', async () => {
    throw Object.assign(new Error(`${code}: ${code}, link`), { code, errno: -524, syscall: 'link' });
  });
  syncBuiltinESMExports();
  try {
    await using place = await createStore();
    await place.store.prepare();
    await place.store.writeText(NAME, 'text');
    assert.equal(calls.callCount(), 2, 'prepare tries it, too');
    await assert.rejects(place.store.writeText(NAME, 'other'), isStoreError('taken', /the name is taken/));
    assert.equal(await place.store.readText(NAME), 'text');
    assert.deepEqual(await readdir(place.folder), [NAME]);
  } finally {
    calls.restore();
    syncBuiltinESMExports();
  }
});
