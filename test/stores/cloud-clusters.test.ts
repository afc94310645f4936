import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadStoreSettings } from '../../src/config/settings.ts';
import { listClusters } from '../../src/storage/open.ts';
import { CONTAINER, startAzure } from '../support/stores/azure-server.ts';
import { NAME, neverAbort } from '../support/stores/file-store.ts';
import { BUCKET, startGcs } from '../support/stores/gcs-server.ts';

const isBackup = (name: string): boolean => name === NAME;

for (const [root, start] of [
  [`gs://${BUCKET}`, startGcs],
  [`azblob://${CONTAINER}`, startAzure],
] as const) {
  test(`the clusters in ${root} are the directories that hold backups`, async () => {
    await using server = await start();
    const { store } = loadStoreSettings({ ...server.env, BACKUP_STORE: `${root}/etcd` });
    assert.deepEqual(await listClusters(store, isBackup, neverAbort()), { names: [], unreadable: [] });
    for (const path of [`prod/${NAME}`, `lab/${NAME}`, 'notes/text', `deep/er/${NAME}`, 'file'])
      await server.put(`etcd/${path}`, 'x');
    assert.deepEqual(await listClusters(store, isBackup, neverAbort()), {
      names: ['lab', 'prod'],
      unreadable: [],
    });
  });
}
