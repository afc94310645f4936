import assert from 'node:assert/strict';
import { rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { listBackupFiles, toManifestName } from '../../../src/backup/catalog.ts';
import { LIMITS } from '../../../src/backup/prune.ts';
import { buildManifest, CLUSTER } from '../../support/backups/sample-manifest.ts';
import { readBackups } from '../../support/stores/small-store.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import {
  createCountingStore,
  FOREIGN,
  findOutdatedBackups,
  hoursAgo,
  listNames,
  createHourlyStore,
  putBackup,
  range,
} from './counting-store.ts';
import { backupFailure } from './formats.ts';

const writeManifest = (folder: string, name: string, text: string) =>
  writeFile(join(folder, toManifestName(name)), text);
const withFields = (changes: object) => async (folder: string, name: string) =>
  putBackup(folder, name, changes);

/** Ways to turn a backup into files that look like a backup in the listing, but are not one of this cluster. */
const FOREIGN_BACKUPS: Record<string, (folder: string, name: string) => Promise<void>> = {
  'of another cluster ID': withFields(FOREIGN),
  'of another cluster name': withFields({ cluster: { ...CLUSTER, name: 'test' } }),
  'of another format': withFields({ format: 2 }),
  'with the manifest of another backup': withFields({ name: hoursAgo(99) }),
  'of another time than in its name': withFields({ startedAt: '2026-01-02T03:04:05.678Z' }),
  'of another revision than in its name': withFields({ revision: 4711 }),
  'of another compression than in its name': withFields({ compression: 'none' }),
  'of another encryption than in its name': withFields({ encryption: { recipients: ['age1x'] } }),
  'with a partial manifest': (folder, name) => {
    const { cluster, format, stored } = buildManifest();
    return writeManifest(folder, name, JSON.stringify({ format, name, cluster, stored }));
  },
  'with a broken manifest': (folder, name) => writeManifest(folder, name, '{'),
  'with an empty manifest': (folder, name) => writeManifest(folder, name, ''),
  'with an oversized manifest': (folder, name) => truncate(join(folder, toManifestName(name)), 2 ** 20 + 1),
  'without a manifest': (folder, name) => rm(join(folder, toManifestName(name))),
  'that is truncated': (folder, name) => truncate(join(folder, name), 4),
};

for (const [what, spoil] of Object.entries(FOREIGN_BACKUPS)) {
  test(`a backup ${what} is reported, does not displace a good one, and is not removed`, async (t) => {
    await using place = await createHourlyStore(range(8));
    const foreign = [7, 5, 2, 1].map(hoursAgo);
    for (const name of foreign) await spoil(place.folder, name);
    assert.deepEqual(listNames((await readBackups(place.store, CLUSTER)).ignored), foreign);
    for (const [last, removed] of [
      [3, [6]],
      [1, [6, 4, 3]],
    ] as const) {
      const { remove, kept, ignored } = await findOutdatedBackups(place, { last });
      assert.deepEqual([kept, listNames(remove), listNames(ignored)], [last, removed.map(hoursAgo), foreign]);
      if (last === 1) t.assert.snapshot(ignored[0]?.reason.replaceAll(place.folder, 'DIR'));
    }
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
    backupFailure('store-file-unexpected'),
  );
  assert.ok(place.calls.readText <= 12, `${place.calls.readText} manifests were read`);
  assert.equal((await findOutdatedBackups(place, { last: 2 })).kept, 2);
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
    assertMentions(ignored[0]?.reason, FOREIGN.cluster.id);
  });

  test('many remnants cost no more requests than the limit', async () => {
    await using place = await createHourlyStore(range(60));
    for (let hour = 1; hour < 60; hour += 1) await rm(join(place.folder, hoursAgo(hour)));
    const { remove } = await findOutdatedBackups(place, { last: 1 }, { ...LIMITS, removals: 50 });
    assert.equal(remove.length, 50);
    assert.deepEqual(place.calls, { list: 1, readText: 50, remove: 0 });
  });
});

test('pruning an unused store finds nothing', async () => {
  await using scratch = await scratchFolder('prune');
  const empty = { remove: [], kept: 0, held: [], rescues: [], future: [], ignored: [], left: 0, stale: [] };
  assert.deepEqual(await findOutdatedBackups(createCountingStore(scratch), { last: 1 }), {
    ...empty,
    hasScheduled: false,
  });
});
