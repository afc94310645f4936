import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { LIMITS, removeBackups } from '../../../src/backup/prune.ts';
import type { KeepPolicy } from '../../../src/config/config.ts';
import { DEFAULT_CONCURRENCY } from '../../../src/util/async.ts';
import { CLUSTER } from '../../support/backups/sample-manifest.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import {
  createHourlyStore,
  findOutdatedBackups,
  FOREIGN,
  hoursAgo,
  listBackups,
  NOW,
  putBackup,
  range,
} from '../../unit/backup/counting-store.ts';
import { RetentionFixture } from '../../unit/backup/retention-setup.ts';

for (const store of ['node', 'copy'])
  test(`the reported number of backups in ${store} includes those that are left to later runs`, async (t) => {
    await using scratch = await scratchFolder('prune', '/dev/shm');
    const folder = join(scratch.path, store, CLUSTER.name);
    await mkdir(folder, { recursive: true });
    for (const hour of range(LIMITS.removals + 7)) putBackup(folder, hoursAgo(hour + 1));
    t.mock.timers.enable({ apis: ['Date'], now: NOW });

    const fixture = new RetentionFixture(scratch.path, {
      BACKUP_KEEP_LAST: '1',
      BACKUP_COPY_KEEP_LAST: '1',
      BACKUP_LOSS_THRESHOLD: '0',
    });
    fixture.isCopyDown = store === 'node';
    await fixture.run('node');
    const reported = store === 'node' ? fixture.lastRun : fixture.lastRun?.copy;
    assert.deepEqual([reported?.backups, fixture.backups(store).length], [8, 8]);
  });

test('foreign backups among the outdated ones do not block pruning forever', async () => {
  await using place = await createHourlyStore(range(60));
  for (let hour = 20; hour < 60; hour += 1) putBackup(place.folder, hoursAgo(hour), FOREIGN);
  const limits = { ...LIMITS, removals: 10 };
  const stay = [0, ...range(60).slice(20)];
  const pruneOnce = async () =>
    removeBackups(place.store, (await findOutdatedBackups(place, { last: 1 }, limits)).remove);
  // The search starts at a random position.
  for (let run = 0; run < 300 && (await listBackups(place)).length > stay.length; run += 1) await pruneOnce();
  for (let run = 0; run < 3; run += 1) await pruneOnce(); // which finds nothing more
  assert.deepEqual(await listBackups(place), stay.map(hoursAgo).toSorted());
});

test('the requests of pruning depend on the rules and the limit, not on the size of the store or on the clock', async () => {
  const hours = 800;
  const limits = { ...LIMITS, removals: 50 };
  await using place = await createHourlyStore(range(hours));
  const find = (keep: Partial<KeepPolicy>, now?: Date) => {
    place.calls = { list: 0, readText: 0, remove: 0 };
    return findOutdatedBackups(place, keep, limits, now);
  };
  const rules = { last: 7, daily: 14, monthly: 2 };
  // Two of the days and one of the months are among the last seven.
  const kept = 7 + (14 - 2) + (2 - 1);
  for (const now of [undefined, new Date('2099-01-01T00:00:00Z')]) {
    const found = await find(rules, now);
    assert.deepEqual([found.kept, found.remove.length, found.left], [kept, 50, hours - kept - 50]);
    assert.deepEqual([found.ignored, found.future], [[], []]);
    // The run has just written its own manifest, and does not read it.
    assert.deepEqual(place.calls, { list: 1, readText: kept - 1 + 50, remove: 0 });
  }
  assert.ok(
    place.maxConcurrent > 1 && place.maxConcurrent <= DEFAULT_CONCURRENCY,
    `${place.maxConcurrent} at once`,
  );

  for (const [keep, now, future] of [
    [{}, undefined, 0],
    [rules, new Date('2020-01-01T00:00:00Z'), hours - 1],
  ] as const) {
    const found = await find(keep, now);
    assert.deepEqual([found.remove, found.kept, found.future.length], [[], hours, future]);
    assert.deepEqual(place.calls, { list: 1, readText: 0, remove: 0 });
  }
});

test('successive runs prune a store with many backups down to what the rules keep', async () => {
  const hours = 200;
  await using place = await createHourlyStore(range(hours));
  const keep = { last: 3, weekly: 2 };
  const limits = { ...LIMITS, removals: 60 };
  const runs: number[] = [];
  for (let left = 1; left > 0;) {
    place.calls.remove = 0;
    const outdated = await findOutdatedBackups(place, keep, limits);
    const { removed, failures } = await removeBackups(place.store, outdated.remove);
    assert.deepEqual(failures, []);
    assert.equal(place.calls.remove, 2 * removed.length);
    assert.ok(place.maxConcurrent <= DEFAULT_CONCURRENCY);
    runs.push(removed.length);
    left = outdated.left;
  }
  assert.deepEqual(runs, [60, 60, 60, hours - 4 - 180]);
  assert.deepEqual(await listBackups(place), [147, 2, 1, 0].map(hoursAgo));
});
