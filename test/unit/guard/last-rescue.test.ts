import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { formatBackupName } from '../../../src/backup/catalog.ts';
import { readLastRescue } from '../../../src/guard/last-rescue.ts';
import { CLUSTER, putBackup } from '../../support/backups/sample-manifest.ts';
import { createEmptyStore } from '../../support/stores/small-store.ts';
import { loadPolicy } from '../../support/etcd/cluster-status.ts';

const HOUR = 3_600_000;
const nameAt = (time: number): string =>
  formatBackupName({ at: new Date(time), revision: 100, compression: 'zstd' });

test('a backup that is dated in the future is neither the newest one nor the last run of the guard', async () => {
  await using place = await createEmptyStore();
  const now = new Date().getTime();
  const finishedAt = new Date(now + 1000 * HOUR).toISOString();
  await putBackup(place.store, nameAt(now + 1000 * HOUR), { rescue: true, finishedAt });
  await putBackup(place.store, nameAt(now - 2 * HOUR));
  const config = loadPolicy({ BACKUP_STORE: `file://${dirname(place.folder)}`, CLUSTER_NAME: CLUSTER.name });
  const signal = new AbortController().signal;
  const past = await readLastRescue(config, CLUSTER.id, new Date(now - HOUR), signal);
  assert.equal(past.newest?.name, nameAt(now - 2 * HOUR));
  assert.equal(past.lastRescue, undefined);
});
