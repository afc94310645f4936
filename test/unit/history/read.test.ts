import assert from 'node:assert/strict';
import { truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { formatBackupName, toManifestName, readCatalog } from '../../../src/backup/catalog.ts';
import { readRecentManifests } from '../../../src/backup/forecast.ts';
import { overrideMethods } from '../../support/stores/file-store.ts';
import { CLUSTER, putBackup } from '../../support/backups/sample-manifest.ts';
import { createEmptyStore } from '../../support/stores/small-store.ts';
import { buildLargestUsage } from '../../support/bolt/usage.ts';

const HOUR = 3_600_000;
const NOW = Date.UTC(2026, 10, 22, 8);
const formatName = (hours: number): string =>
  formatBackupName({ at: new Date(NOW - hours * HOUR), revision: 100_000 - hours, compression: 'zstd' });

test('history skips a manifest that is too large, broken or misnamed, and reads the next one', async () => {
  await using place = await createEmptyStore();
  for (const hours of [1, 2, 3, 4, 5]) await putBackup(place.store, formatName(hours));
  await truncate(join(place.folder, toManifestName(formatName(1))), 2 ** 20 + 1);
  await truncate(join(place.folder, toManifestName(formatName(2))), 100);
  const { store } = place;
  const past = await readRecentManifests({ store, cluster: CLUSTER.name }, await readCatalog(store), 2);
  assert.deepEqual(
    past.backups.map(({ entry }) => entry.name),
    [formatName(3), formatName(4)],
  );
  assert.deepEqual(
    past.leftOut.map(({ name }) => name),
    [formatName(1), formatName(2)],
  );
  assert.match(past.leftOut[0]?.problem ?? '', /is too large for a manifest/);
  assert.match(past.leftOut[1]?.problem ?? '', /it is not JSON/);
  assert.equal(past.unread, 1);
});

test('history keeps no key and no namespace from the usage data', async () => {
  await using place = await createEmptyStore();
  const usage = buildLargestUsage(1024);
  await putBackup(place.store, formatName(1), { usage });
  await putBackup(place.store, formatName(2));
  const { store } = place;
  const { backups } = await readRecentManifests(
    { store, cluster: CLUSTER.name },
    await readCatalog(store),
    2,
  );
  assert.deepEqual(
    backups.map(({ manifest }) => manifest.usage),
    [{ total: usage.total, resources: usage.resources }, undefined],
  );
});

test('history reads only a hundred of 10,000 invalid manifests', async () => {
  await using place = await createEmptyStore();
  let reads = 0;
  const store = overrideMethods(place.store, {
    list: () =>
      Promise.resolve(
        Array.from({ length: 10_000 }, (_, hours) => formatName(hours)).flatMap((name) =>
          [name, toManifestName(name)].map((file) => ({ name: file, size: 5 })),
        ),
      ),
    readText: () => {
      reads += 1;
      return Promise.resolve('{}');
    },
  });
  const past = await readRecentManifests({ store, cluster: CLUSTER.name }, await readCatalog(store), 60);
  assert.deepEqual([past.backups.length, past.leftOut.length, past.unread], [0, 100, 9_900]);
  assert.ok(reads <= 104, `${reads} manifests were read`);
});
