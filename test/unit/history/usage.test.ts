import assert from 'node:assert/strict';
import { truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { findLargestResource, computeResourceSizes } from '../../../src/history/runs.ts';
import { formatBackupName, toManifestName, readCatalog } from '../../../src/backup/catalog.ts';
import { readRecentManifests } from '../../../src/backup/forecast.ts';
import { buildLargestUsage, buildUsage } from '../../support/bolt/usage.ts';
import { fakeDailyRuns, NOW } from './daily-runs.ts';
import { HOUR_MS } from '../../support/util/units.ts';
import { overrideMethods } from '../../support/stores/file-store.ts';
import { CLUSTER, putBackup } from '../../support/backups/sample-manifest.ts';
import { createEmptyStore } from '../../support/stores/small-store.ts';

describe('resource sizes over the runs', () => {
  test('resource sizes name the largest resources of any run, and sum up the others', () => {
    const runs = fakeDailyRuns(3, {
      0: { usage: buildUsage({ jobs: [900, 50], pods: [100, 10], leases: [5, 20], other: [1, 2] }) },
      2: { usage: buildUsage({ pods: [200, 20], nodes: [3, 0], leases: [7, 30] }) },
    });
    assert.deepEqual(computeResourceSizes(runs, 2), [
      { resource: 'jobs', live: [900, undefined, 0], history: [50, undefined, 0] },
      { resource: 'pods', live: [100, undefined, 200], history: [10, undefined, 20] },
      { resource: 'other', live: [6, undefined, 10], history: [22, undefined, 30] },
    ]);
    const [, , , , last] = computeResourceSizes(runs, 4);
    assert.equal(last?.resource, 'other', 'what no manifest names');
  });

  test('resource sizes omit the others if all are named, and are empty without usage data', () => {
    const runs = fakeDailyRuns(2, { 1: { usage: buildUsage({ pods: [200, 20] }) } });
    assert.deepEqual(
      computeResourceSizes(runs, 7).map(({ resource }) => resource),
      ['pods'],
    );
    assert.deepEqual(computeResourceSizes(fakeDailyRuns(2), 7), []);
    assert.deepEqual(computeResourceSizes(fakeDailyRuns(1, { 0: { usage: buildUsage({}) } }), 7), []);
  });

  test('resource sizes lose no byte of a manifest with the maximum number of resources', () => {
    const usage = buildLargestUsage(80);
    const fillings = computeResourceSizes(fakeDailyRuns(1, { 0: { usage } }), 7);
    assert.equal(fillings.length, 8);
    const sum = fillings.reduce((bytes, { live, history }) => bytes + (live[0] ?? 0) + (history[0] ?? 0), 0);
    assert.equal(sum, usage.total.liveBytes + usage.total.historyBytes);
  });
});

const pods = (live: number, history: number) => ({
  usage: buildUsage({ jobs: [50, 0], pods: [live, history] }),
});

describe('the largest resource', () => {
  test('the largest resource comes from the newest run with usage data, with its growth', () => {
    const runs = fakeDailyRuns(4, { 0: pods(100, 10), 1: pods(150, 20), 2: pods(80, 5) });
    assert.deepEqual(findLargestResource(runs), {
      resource: 'pods',
      bytes: 85,
      historyBytes: 5,
      growth: { bytes: -25, runs: 2 },
    });
  });

  test('the growth of the largest resource ignores runs before a restore, and starts at zero for a new resource', () => {
    const restored = fakeDailyRuns(4, {
      0: pods(100, 10),
      1: { ...pods(60, 0), revision: 10 },
      3: pods(70, 0),
    });
    assert.deepEqual(findLargestResource(restored)?.growth, { bytes: 10, runs: 2 });
    assert.equal(
      findLargestResource(fakeDailyRuns(2, { 0: pods(9, 9), 1: { ...pods(60, 0), revision: 10 } }))?.growth,
      undefined,
    );
    const anew = fakeDailyRuns(2, { 0: { usage: buildUsage({ jobs: [50, 0] }) }, 1: pods(60, 0) });
    assert.deepEqual(findLargestResource(anew)?.growth, { bytes: 60, runs: 1 });
  });

  test('there is no largest resource without usage data, or if only the others are listed', () => {
    assert.equal(findLargestResource(fakeDailyRuns(3)), undefined);
    assert.equal(
      findLargestResource(fakeDailyRuns(1, { 0: { usage: buildUsage({ other: [9, 9] }) } })),
      undefined,
    );
  });
});

const formatName = (hours: number): string =>
  formatBackupName({ at: new Date(NOW - hours * HOUR_MS), revision: 100_000 - hours, compression: 'zstd' });

test('history skips a manifest that is too large, broken or misnamed, and reads the next one', async (t) => {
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
  t.assert.snapshot(past.leftOut.map(({ problem }) => problem.replaceAll(place.folder, 'DIR')));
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
