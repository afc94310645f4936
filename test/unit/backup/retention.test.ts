import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { formatBackupName, type CatalogEntry, parseBackupName } from '../../../src/backup/catalog.ts';
import { selectForRemoval, selectRemnants } from '../../../src/backup/retention.ts';
import { type KeepPolicy, loadConfig } from '../../../src/config/config.ts';
import { SEED } from '../../runner/seed.ts';
import { createRandom } from '../../support/util/random.ts';
import { DAY_MS } from '../../support/util/units.ts';

const KEEP_NONE: KeepPolicy = { last: 0, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
let revisions = 0;

/** A backup with this time: `YYYY-MM-DD` or `YYYY-MM-DDTHH:MM`. */
function fakeBackup(time: string, revision = ++revisions): CatalogEntry {
  const at = new Date(time.includes('T') ? `${time}:00Z` : `${time}T11:00:00Z`);
  const name = formatBackupName({ at, revision, compression: 'zstd' });
  const named = parseBackupName(name);
  assert.ok(named);
  return { name, ...named, storedSize: 5, hasManifest: true, isReleased: false };
}

function fakeDailyBackups(last: string, count: number): CatalogEntry[] {
  const end = Date.parse(`${last}T11:00:00Z`);
  return Array.from({ length: count }, (_, age) =>
    fakeBackup(new Date(end - age * DAY_MS).toISOString().slice(0, 16)),
  ).toReversed();
}

/** What the rules do, by name where it is not to be removed. */
function select(
  backups: readonly CatalogEntry[],
  keep: Partial<KeepPolicy>,
  { now, own = '' }: { now: Date; own?: string },
) {
  const retention = { keep: { ...KEEP_NONE, ...keep }, now, own };
  const { remove, counted, future } = selectForRemoval(backups, retention);
  const kept = backups.filter((one) => !remove.includes(one));
  return { remove, kept, counted: listNames([...counted]), future: listNames(future) };
}

const listNames = (backups: readonly { name: string }[]): string[] =>
  backups.map(({ name }) => name).toSorted();

const listTimes = (backups: readonly { name: string }[]) =>
  backups
    .map(({ name }) => name)
    .toSorted()
    .map((name) => parseBackupName(name)?.at.toISOString().slice(0, 16));

/** The times of what is kept, oldest first. */
function listKeptTimes(
  backups: CatalogEntry[],
  keep: Partial<KeepPolicy>,
  now = '2030-01-01T00:00',
): (string | undefined)[] {
  return listTimes(select(backups, keep, { now: new Date(`${now}:00Z`) }).kept);
}

test('by default seven runs by hand in an afternoon do not delete the backups of the week before', () => {
  const week = fakeDailyBackups('2026-03-04', 7);
  const byHand = Array.from({ length: 7 }, (_, index) => fakeBackup(`2026-03-05T15:1${index}`));
  const { keep } = loadConfig({}).backup;
  assert.deepEqual(listKeptTimes([...week, ...byHand], keep), [
    '2026-02-26T11:00', // the first of two weeks, and the rule on weeks wants four
    ...['27', '28'].map((day) => `2026-02-${day}T11:00`),
    ...['01', '02', '03', '04'].map((day) => `2026-03-${day}T11:00`),
    ...byHand.map((_, index) => `2026-03-05T15:1${index}`),
  ]);
});

const toBackups = (times: string) => times.split(' ').map((time) => fakeBackup(time));

describe('the retention rules', () => {
  const cases: Record<string, [rules: Partial<KeepPolicy>, kept: string, removed: string]> = {
    'last keeps the newest backups, however close together': [
      { last: 2 },
      '2026-03-05T02:16 2026-03-05T02:17',
      '2026-03-05T02:15',
    ],
    'daily keeps the newest backup of a day, and does not count days without one': [
      { daily: 2 },
      '2026-03-01T23:59 2026-03-04T12:00',
      '2026-02-01 2026-03-01T01:00 2026-03-04T00:00',
    ],
    'weeks run from Monday to Sunday over New Year: 2020 has a week 53': [
      { weekly: 3 },
      '2020-12-27 2021-01-03 2021-01-04',
      '2020-12-01 2020-12-28 2020-12-31 2021-01-01',
    ],
    'the last days of December may be in week 1 of the next year': [
      { weekly: 2 },
      '2024-12-29 2025-01-05',
      '2024-12-01 2024-12-30',
    ],
    'week 10 of different years is two weeks': [{ weekly: 2 }, '2025-03-05 2026-03-04', '2025-01-01'],
    'months are divided at midnight UTC, and differ between years': [
      { monthly: 3 },
      '2025-02-10T00:00 2026-01-31T23:59 2026-02-28T23:59',
      '2025-01-01T00:00 2026-02-01T00:00',
    ],
  };
  for (const [title, [rules, kept, removed]] of Object.entries(cases))
    test(title, () => {
      assert.deepEqual(
        listKeptTimes([...toBackups(kept), ...toBackups(removed)], rules),
        listTimes(toBackups(kept)),
      );
    });

  test('with backups on twelve Sundays, daily 4 keeps the last four', () => {
    const sundays = fakeDailyBackups('2019-11-17', 78).filter(({ at }) => at.getUTCDay() === 0);
    assert.equal(sundays.length, 12);
    assert.deepEqual(listKeptTimes(sundays, { daily: 4 }), [
      '2019-10-27T11:00',
      '2019-11-03T11:00',
      '2019-11-10T11:00',
      '2019-11-17T11:00',
    ]);
  });

  test('with years of daily backups, daily 7, weekly 5 and monthly 12 keep what any of them keeps', () => {
    const backups = fakeDailyBackups('2026-03-04', 1200); // a Wednesday
    const kept = listKeptTimes(backups, { daily: 7, weekly: 5, monthly: 12 });
    const days = ['02-26', '02-27', '02-28', '03-01', '03-02', '03-03', '03-04'].map((day) => `2026-${day}`);
    const sundays = ['2026-02-08', '2026-02-15', '2026-02-22']; // the fourth is 1 March
    const months = ['2025-04-30', '2025-05-31', '2025-06-30', '2025-07-31', '2025-08-31', '2025-09-30'];
    months.push('2025-10-31', '2025-11-30', '2025-12-31', '2026-01-31'); // February's last is one of the days
    assert.deepEqual(
      kept,
      [...months, ...sundays, ...days].map((day) => `${day}T11:00`),
    );
  });

  test('a retention rule that has not found enough backups keeps the oldest one too', () => {
    const backups = ['2026-03-01T01:00', '2026-03-01T02:00', '2026-03-01T03:00'].map(fakeBackup);
    assert.deepEqual(listKeptTimes(backups, { daily: 2 }), ['2026-03-01T01:00', '2026-03-01T03:00']);
    assert.deepEqual(listKeptTimes(backups, { daily: 1 }), ['2026-03-01T03:00']);
  });

  test('retention keeps everything if all rules are 0', () => {
    assert.equal(listKeptTimes(fakeDailyBackups('2026-03-04', 40), {}).length, 40);
  });

  test('retention counts a backup once however many rules keep it, and removes the oldest first', () => {
    const backups = fakeDailyBackups('2026-03-04', 5);
    const own = backups[4]?.name ?? '';
    const { kept, counted, remove, future } = select(
      backups,
      { last: 1, daily: 2, weekly: 1, monthly: 1 },
      { now: new Date('2026-03-04T12:00Z'), own },
    );
    assert.deepEqual(kept, backups.slice(3));
    assert.deepEqual(counted, listNames(kept));
    assert.deepEqual(remove, backups.slice(0, 3));
    assert.deepEqual(future, []);
  });

  test('retention does not depend on the order of the list, and does not change the list', () => {
    const backups = fakeDailyBackups('2026-03-04', 20);
    const shuffled = backups.toSorted((a, b) => a.name.slice(6).localeCompare(b.name.slice(6)));
    const before = [...shuffled];
    assert.deepEqual(
      listKeptTimes(shuffled, { daily: 3, weekly: 2 }),
      listKeptTimes(backups, { daily: 3, weekly: 2 }),
    );
    assert.deepEqual(shuffled, before);
  });

  test('of two backups of the same second, the one with the higher revision is newer', () => {
    const [first, second] = [fakeBackup('2026-03-05T02:15', 99), fakeBackup('2026-03-05T02:15', 100)];
    const { remove } = select([second, first], { last: 1 }, { now: second.at });
    assert.deepEqual(remove, [first]);
  });

  test('retention of no backups removes nothing', () => {
    const nothing = select([], { last: 7 }, { now: new Date() });
    assert.deepEqual(nothing, { remove: [], kept: [], counted: [], future: [] });
  });
});

const week = () => fakeDailyBackups('2026-03-08', 7);

/** One run: its backup is made and the policy applied, by a clock that may be wrong. */
function simulateRun(store: CatalogEntry[], clock: string, keep: Partial<KeepPolicy>) {
  const own = fakeBackup(clock);
  const all = [...store, own];
  const selection = select(all, keep, { now: own.at, own: own.name });
  return { own, selection, left: selection.kept };
}

describe('retention with wrong clocks', () => {
  test('backups dated in the future are kept and reported, and no rule counts them', () => {
    const backups = week();
    const { selection, own } = simulateRun(backups, '2026-03-05T12:00', { last: 2 });
    const later = backups.slice(4);
    assert.deepEqual(selection.future, listNames(later));
    assert.ok(later.every((one) => selection.kept.includes(one) && !selection.counted.includes(one.name)));
    assert.deepEqual(listTimes(selection.remove), [
      '2026-03-02T11:00',
      '2026-03-03T11:00',
      '2026-03-04T11:00',
    ]);
    assert.ok(selection.kept.includes(own));
  });

  test('a clock that was a day ahead once costs no real day its backup', () => {
    const wrong = simulateRun(week(), '2026-03-10T11:00', { last: 7 }); // it is the 9th
    assert.deepEqual(
      listTimes(wrong.selection.remove),
      ['2026-03-02T11:00'],
      'as the right clock would have done',
    );
    const next = simulateRun(wrong.left, '2026-03-10T02:00', { last: 7 }); // before the wrong one's date has come
    assert.deepEqual(next.selection.future, [wrong.own.name]);
    assert.deepEqual(next.selection.remove, [], 'the wrong one takes no place of the seven');
    const later = simulateRun(next.left, '2026-03-11T02:00', { last: 7 });
    assert.deepEqual(later.selection.future, [], 'its date has passed: it counts as any other');
    assert.equal(later.left.length, 7);
  });

  test("with a clock that is a day behind, newer backups and the run's own backup stay", () => {
    const { selection, own } = simulateRun(week(), '2026-03-07T12:00', { last: 3 });
    assert.deepEqual(listTimes(selection.kept), [
      '2026-03-06T11:00',
      '2026-03-07T11:00',
      '2026-03-07T12:00',
      '2026-03-08T11:00',
    ]);
    assert.ok(selection.kept.includes(own) && selection.counted.includes(own.name));
  });

  test('retention with a clock of 1970 removes nothing', () => {
    const { selection } = simulateRun(week(), '1970-01-01T00:01', { last: 1, daily: 1 });
    assert.deepEqual(selection.remove, []);
    assert.equal(selection.future.length, 7);
  });

  test('retention with a clock that is years ahead removes no more than usual', () => {
    const { selection } = simulateRun(week(), '2036-03-09T11:00', {
      last: 7,
      daily: 7,
      weekly: 4,
      monthly: 6,
    });
    assert.ok(selection.remove.length <= 1);
  });

  test("the run's own backup stays and counts, even if the clock was set back while it was made", () => {
    const backups = week();
    const own = backups[6]?.name ?? '';
    const selection = select(backups, { last: 1 }, { now: new Date('2026-03-05T12:00Z'), own });
    assert.deepEqual(selection.counted, [own]);
    assert.ok(listNames(selection.kept).includes(own));
    assert.ok(!selection.future.includes(own));
  });

  test("the run's own backup stays although every rule would let it go", () => {
    const backups = week();
    const own = backups[0]?.name ?? '';
    const { remove, counted } = select(backups, { last: 1 }, { now: new Date('2026-03-09Z'), own });
    assert.deepEqual(remove, backups.slice(1, 6));
    assert.deepEqual(counted, [backups[6]?.name]);
  });
});

const random = createRandom(SEED);

/** Backups of the last sixty days, at noon and at midnight. */
const drawBackups = (count: number) =>
  Array.from({ length: count }, () =>
    fakeBackup(
      new Date(Date.UTC(2026, 2, 10) - random.below(120) * 12 * 3_600_000).toISOString().slice(0, 16),
    ),
  );

describe('remnants', () => {
  const retention = { keep: { ...KEEP_NONE, last: 3 }, now: new Date('2026-03-09T00:00Z'), own: '' };

  test('a remnant is removed only if its backup would be, and displaces no backup', () => {
    const backups = fakeDailyBackups('2026-03-08', 3);
    const old = fakeBackup('2026-03-01');
    const recent = fakeBackup('2026-03-08T12:00');
    const future = fakeBackup('2026-03-10');
    assert.deepEqual(selectRemnants(backups, [old, recent, future], retention), [old]);
    assert.deepEqual(selectForRemoval(backups, retention).remove, []);
  });

  test('each remnant is decided as if it were the only one', () => {
    const rules = [
      { last: 3 },
      { daily: 4 },
      { weekly: 2 },
      { monthly: 2 },
      { last: 2, daily: 9, monthly: 1 },
    ];
    for (let round = 0; round < 200; round += 1) {
      const backups = drawBackups(random.below(30));
      const remnants = drawBackups(10);
      const keep = { ...KEEP_NONE, ...rules[round % rules.length] };
      const expected = remnants.filter((one) =>
        selectForRemoval([...backups, one], { ...retention, keep }).remove.includes(one),
      );
      assert.deepEqual(
        listNames(selectRemnants(backups, remnants, { ...retention, keep })),
        listNames(expected),
      );
    }
  });

  test('remnants are kept if all rules are 0', () => {
    const remnants = [fakeBackup('2026-03-01')];
    assert.deepEqual(selectRemnants([], remnants, { ...retention, keep: KEEP_NONE }), []);
  });
});
