import assert from 'node:assert/strict';
import { rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { listBackupFiles, toManifestName } from '../../../src/backup/catalog.ts';
import { LIMITS, removeBackups } from '../../../src/backup/prune.ts';
import { isBackupFailure } from '../../support/stores/file-store.ts';
import { buildManifest } from '../../support/backups/sample-manifest.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import {
  listBackups,
  createCountingStore,
  FOREIGN,
  findOutdatedBackups,
  hoursAgo,
  listNames,
  createHourlyStore,
  putBackup,
  range,
} from './counting-store.ts';

/** Ways in which a file can look like a backup in the listing without being one of this cluster. */
const FOREIGN_ONES: [what: string, make: (folder: string, name: string) => Promise<void>, reason: RegExp][] =
  [
    [
      'of another cluster',
      async (folder, name) => putBackup(folder, name, FOREIGN),
      /^it is a backup of the cluster prod \(cafe\)/,
    ],
    [
      'with a broken manifest',
      (folder, name) => writeFile(join(folder, toManifestName(name)), '{'),
      /^its manifest cannot be used: it is not JSON/,
    ],
    [
      'that was cut short',
      (folder, name) => truncate(join(folder, name), 4),
      /^it has 4 bytes, but its manifest says 5/,
    ],
    [
      'of which the manifest has no more than a head',
      async (folder, name) => {
        const { cluster, format, stored } = buildManifest();
        await writeFile(
          join(folder, toManifestName(name)),
          JSON.stringify({ format, name, cluster, stored }),
        );
      },
      /^its manifest cannot be used: "member" is not an object/,
    ],
    [
      'that was copied under another name',
      async (folder, name) => putBackup(folder, name, { startedAt: '2026-01-02T03:04:05.678Z' }),
      /^its name says time 2026-11-2.T..:17:00Z, its manifest 2026-01-02T03:04:05Z/,
    ],
    [
      'of another revision than its name says',
      async (folder, name) => putBackup(folder, name, { revision: 4711 }),
      /^its name says revision 9999\d\d, its manifest 4711/,
    ],
    [
      'that is not compressed as its name says',
      async (folder, name) => putBackup(folder, name, { compression: 'none' }),
      /^its name says compression zstd, its manifest none/,
    ],
    [
      'that is encrypted, which its name does not say',
      async (folder, name) => putBackup(folder, name, { encryption: { recipients: ['age1x'] } }),
      /^its name says encryption no, its manifest yes/,
    ],
    [
      'whose manifest is too large to be one',
      (folder, name) => truncate(join(folder, toManifestName(name)), 2 ** 20 + 1),
      /^its manifest cannot be used: .* is too large for a manifest/,
    ],
    ['without a manifest', (folder, name) => rm(join(folder, toManifestName(name))), /^it has no manifest: /],
  ];

for (const [what, make, reason] of FOREIGN_ONES) {
  describe(`a backup ${what}`, () => {
    test(`a backup ${what} does not displace a good one`, async () => {
      await using place = await createHourlyStore(range(6));
      for (const hour of [1, 2]) await make(place.folder, hoursAgo(hour));
      const { remove, kept, ignored } = await findOutdatedBackups(place, { last: 3 });
      assert.equal(kept, 3);
      assert.deepEqual(listNames(remove), [hoursAgo(5)]);
      assert.deepEqual(listNames(ignored), [hoursAgo(2), hoursAgo(1)]);
      for (const one of ignored) assert.match(one.reason, reason);
    });

    test(`a backup ${what} is not removed, whatever its age`, async () => {
      await using place = await createHourlyStore(range(6));
      for (const hour of [3, 5]) await make(place.folder, hoursAgo(hour));
      const { remove, ignored } = await findOutdatedBackups(place, { last: 1 });
      assert.deepEqual(listNames(remove), [4, 2, 1].map(hoursAgo));
      assert.deepEqual(listNames(ignored), [hoursAgo(5), hoursAgo(3)]);
    });

    test(`the last good backup stays if every other is a backup ${what}`, async () => {
      await using place = await createHourlyStore(range(5));
      for (const hour of [1, 2, 3, 4]) await make(place.folder, hoursAgo(hour));
      const { remove, kept, ignored } = await findOutdatedBackups(place, { last: 1 });
      assert.deepEqual([remove, kept], [[], 1]);
      assert.equal(ignored.length, 4);
    });
  });
}

test('one-byte files with a partial manifest do not displace a real backup', async () => {
  await using place = await createHourlyStore(range(11).map((hour) => hour + 24));
  putBackup(place.folder, hoursAgo(0));
  const { cluster, format } = buildManifest();
  for (const hour of [1, 2, 3, 4, 5, 6, 7]) {
    const name = hoursAgo(hour);
    const head = { format, name, cluster, stored: { size: 1, sha256: 'b'.repeat(64) } };
    await writeFile(join(place.folder, name), 'x');
    await writeFile(join(place.folder, toManifestName(name)), JSON.stringify(head));
  }
  const { remove, kept, ignored } = await findOutdatedBackups(place, { last: 7 });
  assert.equal(kept, 7);
  assert.deepEqual(listNames(remove), [34, 33, 32, 31, 30].map(hoursAgo));
  assert.equal(ignored.length, 7);
});

test('pruning skips dozens of consecutive foreign backups', async () => {
  await using place = await createHourlyStore(range(120));
  for (let hour = 1; hour <= 60; hour += 1) putBackup(place.folder, hoursAgo(hour), FOREIGN);
  const { remove, kept, ignored } = await findOutdatedBackups(place, { last: 3, daily: 3 });
  // Its own, the two after the foreign ones, and the newest of the day before those.
  const stay = [61, 62, 75];
  assert.equal(kept, 4);
  assert.equal(ignored.length, 60);
  const expected = range(120).filter((hour) => hour > 60 && !stay.includes(hour));
  assert.deepEqual(listNames(remove).toSorted(), expected.map(hoursAgo).toSorted());
  assert.equal(place.calls.list, 1);
  assert.ok(place.calls.readText <= 119, 'no manifest is read twice');
});

test('pruning removes nothing if there are too many foreign backups', async () => {
  await using place = await createHourlyStore(range(40));
  for (let hour = 1; hour <= 20; hour += 1) putBackup(place.folder, hoursAgo(hour), FOREIGN);
  await assert.rejects(
    findOutdatedBackups(place, { last: 2 }, { ...LIMITS, foreign: 10 }),
    isBackupFailure(
      /^nothing was deleted in .*prod: more than 10 backups there do not belong to prod \(5cb4cc4d2c7d2c3a\)/,
    ),
  );
  assert.ok(place.calls.readText <= 12, `${place.calls.readText} manifests were read`);
  assert.equal((await findOutdatedBackups(place, { last: 2 })).kept, 2);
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
  for (let run = 0; run < 20; run += 1) await pruneOnce(); // which finds nothing more
  assert.deepEqual(await listBackups(place), stay.map(hoursAgo).toSorted());
});

describe('a manifest without its data file', () => {
  test('a remnant is removed when its backup would be, and stays when its backup would be kept', async () => {
    await using place = await createHourlyStore(range(6));
    for (const hour of [1, 4]) await rm(join(place.folder, hoursAgo(hour)));
    const { remove, ignored } = await findOutdatedBackups(place, { last: 3 });
    assert.deepEqual(remove.map(listBackupFiles), [
      [hoursAgo(5), toManifestName(hoursAgo(5))],
      [toManifestName(hoursAgo(4))],
    ]);
    assert.deepEqual(listNames(ignored), [toManifestName(hoursAgo(4)), toManifestName(hoursAgo(1))]);
  });

  test("another cluster's remnant is not removed, and is reported once", async () => {
    await using place = await createHourlyStore(range(3));
    putBackup(place.folder, hoursAgo(9), FOREIGN);
    await rm(join(place.folder, hoursAgo(9)));
    const { remove, ignored } = await findOutdatedBackups(place, { last: 3 });
    assert.deepEqual(remove, []);
    assert.deepEqual(listNames(ignored), [toManifestName(hoursAgo(9))]);
    assert.match(ignored[0]?.reason ?? '', /^it is a backup of the cluster prod \(cafe\)/);
  });

  test('hundreds of remnants cost no more requests than the limit', async () => {
    await using place = await createHourlyStore(range(600));
    for (let hour = 1; hour < 600; hour += 1) await rm(join(place.folder, hoursAgo(hour)));
    const { remove } = await findOutdatedBackups(place, { last: 1 });
    assert.equal(remove.length, LIMITS.removals);
    assert.deepEqual(place.calls, { list: 1, readText: LIMITS.removals, remove: 0 });
  });
});

test('pruning an unused store finds nothing', async () => {
  await using scratch = await scratchFolder('prune');
  const empty = { remove: [], kept: 0, held: [], rescues: [], future: [], ignored: [], left: 0, stale: [] };
  assert.deepEqual(await findOutdatedBackups(createCountingStore(scratch), { last: 1 }), empty);
});
