import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { formatBackupName, type CatalogEntry, readCatalog } from '../../../src/backup/catalog.ts';
import { findLatest, AHEAD } from '../../../src/backup/validate.ts';
import type { Store } from '../../../src/storage/store.ts';
import { CLUSTER, putBackup } from '../../support/backups/sample-manifest.ts';
import { overrideMethods } from '../../support/stores/file-store.ts';
import { createEmptyStore } from '../../support/stores/small-store.ts';
import { listNames } from './counting-store.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const NOW = Date.UTC(2026, 10, 22, 8);

const toName = (hours: number): string =>
  formatBackupName({
    at: new Date(NOW - hours * HOUR),
    revision: 100_000 - Math.floor(hours),
    compression: 'zstd',
  });

/** Backups this many hours before now, each of the ID beside it. */
async function putAll(store: Store, backups: Record<number, string>): Promise<void> {
  for (const [hours, id] of Object.entries(backups))
    await putBackup(store, toName(Number(hours)), { cluster: { ...CLUSTER, id } });
}

async function findLatestBackup(store: Store) {
  return findLatest({ store, cluster: CLUSTER.name }, await readCatalog(store), NOW);
}

const getLatestName = (latest: Awaited<ReturnType<typeof findLatestBackup>>): string | undefined =>
  latest.kind === 'found' ? latest.entry.name : undefined;

describe('the latest backup', () => {
  test('findLatest returns the newest backup, and skips nothing', async () => {
    await using place = await createEmptyStore();
    await putAll(place.store, { 3: CLUSTER.id, 2: CLUSTER.id, 1: CLUSTER.id });
    const latest = await findLatestBackup(place.store);
    assert.equal(getLatestName(latest), toName(1));
    assert.deepEqual(latest.kind === 'found' && latest.passedOver, []);
  });

  test('findLatest skips a backup without a manifest', async () => {
    await using place = await createEmptyStore();
    await putAll(place.store, { 3: CLUSTER.id });
    await place.store.writeText(toName(1), 'without a manifest');
    const latest = await findLatestBackup(place.store);
    assert.equal(getLatestName(latest), toName(3));
    assert.ok(latest.kind === 'found');
    assert.deepEqual(listNames(latest.passedOver), [toName(1)]);
  });

  test('findLatest accepts a backup dated up to ten minutes in the future', async () => {
    await using place = await createEmptyStore();
    await putAll(place.store, { 3: CLUSTER.id, [-9 / 60]: CLUSTER.id, [-11 / 60]: CLUSTER.id });
    const latest = await findLatestBackup(place.store);
    assert.equal(getLatestName(latest), toName(-9 / 60));
    assert.ok(latest.kind === 'found');
    assert.deepEqual(latest.passedOver, [{ name: toName(-11 / 60), problem: AHEAD }]);
  });

  test('findLatest finds nothing if all backups are dated in the future', async () => {
    await using place = await createEmptyStore();
    await putAll(place.store, { [-3]: CLUSTER.id });
    assert.equal((await findLatestBackup(place.store)).kind, 'none');
  });
});

describe('findLatest among 10,000 backups', () => {
  const entries: CatalogEntry[] = Array.from({ length: 10_000 }, (_, hours) => ({
    name: toName(hours),
    at: new Date(NOW - hours * HOUR),
    revision: 100_000 - hours,
    compression: 'zstd',
    encrypted: false,
    storedSize: 5,
    hasManifest: true,
    isReleased: false,
  }));

  /** Looks for the latest, and counts the manifests that were read for it. */
  async function countReads(text: (name: string) => Promise<string | undefined>) {
    await using place = await createEmptyStore();
    let reads = 0;
    const readText = (name: string): Promise<string | undefined> => {
      reads += 1;
      return text(name);
    };
    const store = overrideMethods(place.store, { readText });
    const latest = await findLatest({ store, cluster: CLUSTER.name }, entries, NOW);
    return { latest, reads };
  }

  test('findLatest reads at most 1,000 invalid manifests', async () => {
    const { latest, reads } = await countReads(() => Promise.resolve('{}'));
    assert.equal(reads, 1000);
    assert.equal(latest.kind === 'none' && latest.unread, 9000);
  });

  test('findLatest skips 10,000 manifests without data files, and finds the good backup before them', async () => {
    await using place = await createEmptyStore();
    await putBackup(place.store, toName(60_000));
    const alone = entries.map((entry) => ({ ...entry, storedSize: undefined }));
    const repository = { store: place.store, cluster: CLUSTER.name };
    const latest = await findLatest(repository, [...alone, ...(await readCatalog(place.store))], NOW);
    assert.equal(getLatestName(latest), toName(60_000));
  });

  test('findLatest reads only the newest of 10,000 good backups', async () => {
    await using place = await createEmptyStore();
    for (let hours = 0; hours < 60; hours += 1) await putBackup(place.store, toName(hours));
    const { latest, reads } = await countReads((name) => place.store.readText(name));
    assert.equal(getLatestName(latest), toName(0));
    assert.ok(reads >= 50 && reads < 60, `${reads}`);
  });
});
