import assert from 'node:assert/strict';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { listBackupFiles, toManifestName, readCatalog, toReleaseName } from '../../../src/backup/catalog.ts';
import { LIMITS, removeBackups } from '../../../src/backup/prune.ts';
import type { KeepPolicy } from '../../../src/config/config.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import {
  listBackups,
  findOutdatedBackups,
  hoursAgo,
  NOW,
  listNames,
  createHourlyStore,
  putBackup,
  range,
} from './counting-store.ts';

const HOLD = 'before 1.37';

const release = (folder: string, hours: number): Promise<void> =>
  writeFile(join(folder, toReleaseName(hoursAgo(hours))), '{}');

/** A backup an hour, unless `hours` says otherwise. The own one is of hour 0, and it is 02:17 then. */
const CASES: [
  what: string,
  hours: number[],
  held: number[],
  keep: Partial<KeepPolicy>,
  removed: number[],
  released?: number[],
][] = [
  ['of any age stays', range(5), [3, 4], { last: 1 }, [2, 1]],
  ['is removed once it is released', range(4), [3, 2], { last: 1 }, [3, 1], [3]],
  ['takes no place among the last', range(7), [1, 2], { last: 3 }, [6, 5]],
  ['of today leaves the only other one of yesterday', [0, 1, 5, 30], [1, 5], { daily: 2 }, []],
  ['that is the newest of its day leaves the one before it', [0, 4, 5, 6, 30], [4], { daily: 2 }, [30, 6]],
  ['does not count as the oldest', range(4), [3], { last: 1, monthly: 12 }, [1]],
  ['counts again if it was released', range(4), [1], { last: 2 }, [3, 2], [1]],
];

describe('a held backup', () => {
  for (const [what, hours, held, keep, removed, released = []] of CASES) {
    test(what, async () => {
      await using place = await createHourlyStore(hours);
      for (const hour of held) putBackup(place.folder, hoursAgo(hour), { hold: HOLD });
      for (const hour of released) await release(place.folder, hour);
      const outdated = await findOutdatedBackups(place, keep);
      assert.deepEqual(listNames(outdated.remove), removed.map(hoursAgo));
      assert.deepEqual([outdated.kept, outdated.ignored], [hours.length - removed.length, []]);
      const stillHeld = held.filter((hour) => !released.includes(hour));
      assert.deepEqual(listNames(outdated.held).toSorted(), stillHeld.map(hoursAgo).toSorted());
      for (const { reason } of outdated.held) assert.equal(reason, HOLD);
    });
  }

  test("a run's own held backup does not count in any retention rule", async () => {
    await using place = await createHourlyStore(range(4));
    const { remove, kept, held } = await findOutdatedBackups(place, { last: 1 }, LIMITS, NOW, HOLD);
    assert.deepEqual(listNames(remove), [3, 2].map(hoursAgo));
    assert.deepEqual([kept, held], [2, [{ name: hoursAgo(0), reason: HOLD }]]);
  });

  test('a held backup without a data file is reported, and keeps its manifest until it is released', async () => {
    await using place = await createHourlyStore(range(3));
    putBackup(place.folder, hoursAgo(2), { hold: HOLD });
    await rm(join(place.folder, hoursAgo(2)));
    const { remove, kept, held, ignored } = await findOutdatedBackups(place, { last: 2 });
    assert.deepEqual([remove, kept, held], [[], 2, []]);
    assert.deepEqual(listNames(ignored), [toManifestName(hoursAgo(2))]);
    assertMentions(ignored[0]?.reason, HOLD);
    await release(place.folder, 2);
    const files = (await findOutdatedBackups(place, { last: 2 })).remove.flatMap(listBackupFiles);
    assert.deepEqual(files, [toManifestName(hoursAgo(2)), toReleaseName(hoursAgo(2))]);
  });
});

describe('a release file', () => {
  test('a release file is removed with its backup', async () => {
    await using place = await createHourlyStore(range(2));
    putBackup(place.folder, hoursAgo(1), { hold: HOLD });
    await release(place.folder, 1);
    const { remove } = await findOutdatedBackups(place, { last: 1 });
    assert.deepEqual(await removeBackups(place.store, remove), { removed: [hoursAgo(1)], failures: [] });
    const left = (await place.store.list()).map(({ name }) => name);
    assert.deepEqual(left, [hoursAgo(0), toManifestName(hoursAgo(0))]);
  });

  test('a release file is not a backup, and is removed if it is alone', async () => {
    await using place = await createHourlyStore([0]);
    await release(place.folder, 0);
    await release(place.folder, 1);
    assert.deepEqual(listNames(await readCatalog(place.store)), [hoursAgo(0)]);
    const { remove, kept, ignored, stale } = await findOutdatedBackups(place, { last: 1 });
    assert.deepEqual([remove, kept, ignored], [[], 1, []]);
    assert.deepEqual(stale.flatMap(listBackupFiles), [toReleaseName(hoursAgo(1))]);
  });

  test('a release file does not make a backup with an unusable manifest removable', async () => {
    await using place = await createHourlyStore(range(3));
    await writeFile(join(place.folder, toManifestName(hoursAgo(2))), '{');
    await release(place.folder, 2);
    const { remove, ignored } = await findOutdatedBackups(place, { last: 2 });
    assert.deepEqual([remove, listNames(ignored)], [[], [hoursAgo(2)]]);
  });
});

describe('many held backups', () => {
  test('retention skips consecutive held backups in a few steps, and reads no manifest twice', async () => {
    await using place = await createHourlyStore(range(150));
    for (let hour = 1; hour <= 100; hour += 1) putBackup(place.folder, hoursAgo(hour), { hold: HOLD });
    const { remove, kept, held } = await findOutdatedBackups(place, { last: 3 });
    assert.deepEqual([remove.length, kept, held.length], [150 - 103, 103, 100]);
    assert.equal(place.calls.list, 1);
    assert.equal(new Set(place.read).size, place.read.length);
  });

  test('many held backups do not prevent the removal of others', async () => {
    await using place = await createHourlyStore(range(100));
    for (let hour = 20; hour < 90; hour += 1) putBackup(place.folder, hoursAgo(hour), { hold: HOLD });
    const limits = { ...LIMITS, removals: 10 };
    for (let run = 0; run < 100 && (await listBackups(place)).length > 71; run += 1)
      await removeBackups(place.store, (await findOutdatedBackups(place, { last: 1 }, limits)).remove);
    assert.deepEqual(await listBackups(place), [0, ...range(90).slice(20)].map(hoursAgo).toSorted());
  });

  test('many held backups cause no reads of manifests that no rule needs', async () => {
    await using place = await createHourlyStore(range(200));
    for (const hour of [150, 151, 152]) putBackup(place.folder, hoursAgo(hour), { hold: HOLD });
    const { left } = await findOutdatedBackups(place, { last: 5 }, { ...LIMITS, removals: 20 });
    assert.ok(left > 150, `${left} left`);
    assert.ok(place.calls.readText <= 4 + 20 + 3, `${place.calls.readText} manifests were read`);
  });
});
