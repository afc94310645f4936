import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readCatalog } from '../../../src/backup/catalog.ts';
import { explainRetention } from '../../../src/backup/keep.ts';
import { describeLoss } from '../../../src/backup/loss/compare.ts';
import { findOutdated } from '../../../src/backup/prune.ts';
import { findLatest, validateBackup } from '../../../src/backup/validate.ts';
import {
  type Lineage,
  listPauseWarnings,
  parseLineage,
  toPausedKey,
} from '../../../src/etcd/restore-keys.ts';
import { buildManifest, CLUSTER } from '../../support/backups/sample-manifest.ts';
import { DAY_MS, HOUR_MS } from '../../support/util/units.ts';
import {
  type CountingStore,
  createHourlyStore,
  FOREIGN,
  hoursAgo,
  KEEP_NONE,
  listNames,
  NOW,
  putBackup,
} from './counting-store.ts';

const OLD = { cluster: { ...CLUSTER, id: 'a1' } };
const lineage: Lineage = {
  clusterId: CLUSTER.id,
  predecessors: [OLD.cluster.id],
  restoredAt: new Date(NOW.getTime() - 2.5 * HOUR_MS).toISOString(),
  backup: hoursAgo(5),
};
const keep = { ...KEEP_NONE, last: 1 };

/** The predecessor's backups are 3 to 7 hours old, and the oldest is held. Another cluster's is 8 hours old. */
async function createRestoredStore() {
  const place = await createHourlyStore([]);
  for (const hour of [0, 1]) putBackup(place.folder, hoursAgo(hour), { lineage });
  for (const hour of [3, 4, 5, 6]) putBackup(place.folder, hoursAgo(hour), OLD);
  putBackup(place.folder, hoursAgo(7), { ...OLD, hold: 'by hand' });
  putBackup(place.folder, hoursAgo(8), FOREIGN);
  return place;
}

/** Asserts the ages of the backups that a run removes and ignores, and that `list` predicts the same. */
async function assertPruned({ store }: CountingStore, now: Date, removed: number[], ignored: number[]) {
  const repository = { store, cluster: CLUSTER.name };
  const outdated = await findOutdated(
    { ...repository, clusterId: CLUSTER.id, lineage },
    { keep, now, own: hoursAgo(0) },
  );
  const entries = await readCatalog(store);
  assert.deepEqual(listNames(outdated.remove), removed.map(hoursAgo));
  assert.deepEqual(listNames(outdated.ignored), ignored.map(hoursAgo));
  assert.equal(outdated.kept, entries.length - removed.length - ignored.length);
  const validated = await Promise.all(entries.map((entry) => validateBackup(repository, entry)));
  const rules = explainRetention(entries, validated, { keep, now });
  assert.deepEqual(entries.filter((_, index) => rules[index]?.length === 0).toReversed(), outdated.remove);
}

test('one retention covers the predecessor, but keeps the restored and the last backup for a week', async () => {
  await using place = await createRestoredStore();
  await assertPruned(place, NOW, [6, 4, 1], [8]);
  await assertPruned(place, new Date(NOW.getTime() + 7 * DAY_MS), [6, 5, 4, 3, 1], [8]);
});

test('a predecessor that takes a backup after the restore keeps all of its backups', async () => {
  await using place = await createRestoredStore();
  putBackup(place.folder, hoursAgo(2), OLD);
  await assertPruned(place, NOW, [1], [8, 7, 6, 5, 4, 3, 2]);
});

async function findLatestIn({ store }: CountingStore, now = NOW) {
  return findLatest({ store, cluster: CLUSTER.name }, await readCatalog(store), now.getTime());
}

test('the backup of a member that had not joined yet stays, and affects neither retention nor latest', async () => {
  await using place = await createRestoredStore();
  putBackup(place.folder, hoursAgo(2), { ...OLD, problems: ['the cluster has no leader'] });
  await assertPruned(place, NOW, [6, 4, 1], [8, 2]);
  assert.partialDeepStrictEqual(await findLatestIn(place), { kind: 'found', entry: { name: hoursAgo(0) } });
});

test('a predecessor with a quorum counts as gone after eight days without a backup', async () => {
  await using place = await createRestoredStore();
  putBackup(place.folder, hoursAgo(2), OLD);
  const stray = { clusterId: OLD.cluster.id, newest: hoursAgo(2), isStray: true };
  assert.partialDeepStrictEqual(await findLatestIn(place), { kind: 'several-clusters', newest: [stray] });

  const later = new Date(NOW.getTime() + 8 * DAY_MS);
  await assertPruned(place, later, [6, 5, 4, 3, 1], [8, 2]);
  putBackup(place.folder, hoursAgo(-8 * 24), { lineage });
  assert.equal((await findLatestIn(place, later)).kind, 'found');
});

test('an earlier cluster ID that a restore brings back does not make latest ambiguous', async () => {
  await using place = await createHourlyStore([4]);
  putBackup(place.folder, hoursAgo(3), OLD);
  putBackup(place.folder, hoursAgo(0), { lineage });
  const { store } = place;
  assert.equal(
    (await findLatest({ store, cluster: CLUSTER.name }, await readCatalog(store), NOW.getTime())).kind,
    'found',
  );
});

test('an undone restore does not make latest ambiguous, but two successors that take turns do', async () => {
  await using place = await createHourlyStore([]);
  const restoredAt = new Date(NOW.getTime() - 4.5 * HOUR_MS).toISOString();
  const undone = { cluster: { ...CLUSTER, id: 'b2' }, lineage: { ...lineage, clusterId: 'b2', restoredAt } };
  for (const hour of [5, 3]) putBackup(place.folder, hoursAgo(hour), OLD);
  putBackup(place.folder, hoursAgo(4), undone);
  for (const hour of [2, 0]) putBackup(place.folder, hoursAgo(hour), { lineage });
  assert.partialDeepStrictEqual(await findLatestIn(place), { kind: 'found', entry: { name: hoursAgo(0) } });
  putBackup(place.folder, hoursAgo(1), undone);
  assert.equal((await findLatestIn(place)).kind, 'several-clusters');
});

test('a recorded restore explains a lower revision once', () => {
  const previous = buildManifest({
    startedAt: new Date(NOW.getTime() - 3 * HOUR_MS).toISOString(),
    revision: 651,
  });
  const current = buildManifest({ startedAt: NOW.toISOString(), revision: 291, lineage });
  assert.equal(describeLoss(previous, current, { threshold: 0.5 }), undefined);
  assert.ok(describeLoss({ ...previous, lineage }, current, { threshold: 0.5 }));
});

test('keys that a backup has carried into another cluster are ignored', () => {
  assert.equal(parseLineage(lineage, FOREIGN.cluster.id), undefined);
  assert.deepEqual(listPauseWarnings([toPausedKey('1')], [{ id: '2', name: 'cp-1' }]), []);
});
