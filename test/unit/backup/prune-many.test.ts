import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { parseBackupName } from '../../../src/backup/catalog.ts';
import { LIMITS, removeBackups } from '../../../src/backup/prune.ts';
import { DEFAULT_CONCURRENCY } from '../../../src/util/async.ts';
import { overrideMethods } from '../../support/stores/file-store.ts';
import {
  type CountingStore,
  findOutdatedBackups,
  hoursAgo,
  createHourlyStore,
  range,
} from './counting-store.ts';

describe('a store of 3,000 backups', () => {
  const HOURS = 3_000;
  let place: CountingStore & AsyncDisposable;

  before(async () => {
    place = await createHourlyStore(range(HOURS));
    // Nothing changes in there, and each listing of thousands of files takes a while.
    const files = await place.store.list();
    const list = async () => {
      place.calls.list += 1;
      return files;
    };
    place.store = overrideMethods(place.store, { list });
  });

  after(() => place[Symbol.asyncDispose]());

  function reset(): void {
    Object.assign(place, { calls: { list: 0, readText: 0, remove: 0 }, maxConcurrent: 0, read: [] });
  }

  test('pruning 3,000 backups takes one listing, and one manifest for each kept or removed backup', async () => {
    reset();
    const { remove, kept, left, ignored, future } = await findOutdatedBackups(place, {
      last: 7,
      daily: 14,
      monthly: 4,
    });
    // Two of the days and one of the months are among the last seven.
    assert.equal(kept, 7 + (14 - 2) + (4 - 1));
    assert.equal(remove.length, LIMITS.removals);
    assert.equal(left, HOURS - kept - LIMITS.removals);
    assert.deepEqual([ignored, future], [[], []]);
    const { calls, maxConcurrent } = place;
    // Not its own manifest: the run has just written it.
    assert.deepEqual(calls, { list: 1, readText: kept - 1 + LIMITS.removals, remove: 0 });
    assert.ok(maxConcurrent > 1 && maxConcurrent <= DEFAULT_CONCURRENCY, `${maxConcurrent} at once`);
  });

  test('pruning takes one listing and no read if every rule is 0', async () => {
    reset();
    const { remove, kept } = await findOutdatedBackups(place, {});
    assert.deepEqual([remove, kept], [[], HOURS]);
    assert.deepEqual(place.calls, { list: 1, readText: 0, remove: 0 });
  });

  test('pruning with a clock that is years behind removes nothing, and needs no more requests', async () => {
    reset();
    const { remove, kept, future } = await findOutdatedBackups(
      place,
      { last: 1 },
      LIMITS,
      new Date('2020-01-01T00:00:00Z'),
    );
    assert.deepEqual([remove, kept, future.length], [[], HOURS, HOURS - 1]);
    assert.deepEqual(place.calls, { list: 1, readText: 0, remove: 0 });
  });

  test('pruning with a clock that is years ahead removes no additional backups', async () => {
    reset();
    const keep = { last: 2, daily: 3 };
    const right = await findOutdatedBackups(place, keep);
    const ahead = await findOutdatedBackups(place, keep, LIMITS, new Date('2099-01-01T00:00:00Z'));
    assert.deepEqual([ahead.kept, ahead.left, ahead.future], [right.kept, right.left, []]);
  });
});

test('successive runs prune a store with many backups down to what the rules keep', async () => {
  const hours = 400;
  await using place = await createHourlyStore(range(hours));
  const keep = { last: 3, weekly: 2 };
  const limits = { ...LIMITS, removals: 120 };
  const runs: number[] = [];
  for (let left = 1; left > 0; ) {
    place.calls.remove = 0;
    const outdated = await findOutdatedBackups(place, keep, limits);
    const { removed, failures } = await removeBackups(place.store, outdated.remove);
    assert.deepEqual(failures, []);
    assert.equal(place.calls.remove, 2 * removed.length);
    assert.ok(place.maxConcurrent <= DEFAULT_CONCURRENCY);
    runs.push(removed.length);
    left = outdated.left;
  }
  assert.deepEqual(runs, [120, 120, 120, hours - 4 - 360]);
  const expected = [hoursAgo(0), hoursAgo(1), hoursAgo(2)];
  const lastSunday = (await place.store.list())
    .map(({ name }) => name)
    .filter((name) => parseBackupName(name));
  assert.equal(lastSunday.length, 4);
  for (const name of expected) assert.ok(lastSunday.includes(name), name);
});
