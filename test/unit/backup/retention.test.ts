import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { loadConfig } from '../../../src/config/config.ts';
import { fakeBackup, fakeDailyBackups, listKeptTimes, listNames, select } from './dated-backups.ts';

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

describe('the retention rules', () => {
  test('the rule last keeps the newest backups, however close together', () => {
    const backups = ['2026-03-05T02:15', '2026-03-05T02:16', '2026-03-05T02:17'].map(fakeBackup);
    assert.deepEqual(listKeptTimes(backups, { last: 2 }), ['2026-03-05T02:16', '2026-03-05T02:17']);
  });

  test('the rule daily keeps the newest backup of a day, and does not count days without one', () => {
    const backups = ['2026-03-01T01:00', '2026-03-01T23:59', '2026-03-04T00:00', '2026-03-04T12:00'].map(
      fakeBackup,
    );
    assert.deepEqual(listKeptTimes([fakeBackup('2026-02-01T00:00'), ...backups], { daily: 2 }), [
      '2026-03-01T23:59',
      '2026-03-04T12:00',
    ]);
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
    const days = [
      '2026-02-26',
      '2026-02-27',
      '2026-02-28',
      '2026-03-01',
      '2026-03-02',
      '2026-03-03',
      '2026-03-04',
    ];
    const sundays = ['2026-02-08', '2026-02-15', '2026-02-22']; // the fourth is 1 March
    const months = ['2025-04-30', '2025-05-31', '2025-06-30', '2025-07-31', '2025-08-31', '2025-09-30'];
    months.push('2025-10-31', '2025-11-30', '2025-12-31', '2026-01-31'); // February's last is one of the days
    assert.deepEqual(
      kept,
      [...months, ...sundays, ...days].map((day) => `${day}T11:00`),
    );
  });

  test('retention weeks run from Monday to Sunday over New Year: 2020 has a week 53', () => {
    // Monday 28 December 2020 to Sunday 3 January 2021 is one ISO week.
    const backups = ['2020-12-27', '2020-12-28', '2020-12-31', '2021-01-01', '2021-01-03', '2021-01-04'].map(
      fakeBackup,
    );
    assert.deepEqual(listKeptTimes([fakeBackup('2020-12-01'), ...backups], { weekly: 3 }), [
      '2020-12-27T11:00',
      '2021-01-03T11:00',
      '2021-01-04T11:00',
    ]);
  });

  test('the last days of December may be in retention week 1 of the next year', () => {
    // Monday 30 December 2024 belongs to week 1 of 2025; so does Sunday 5 January.
    const backups = ['2024-12-29', '2024-12-30', '2025-01-05'].map(fakeBackup);
    assert.deepEqual(listKeptTimes([fakeBackup('2024-12-01'), ...backups], { weekly: 2 }), [
      '2024-12-29T11:00',
      '2025-01-05T11:00',
    ]);
  });

  test('the same week number in different years is two retention weeks', () => {
    const backups = ['2025-01-01', '2025-03-05', '2026-03-04'].map(fakeBackup); // both in a week 10
    assert.deepEqual(listKeptTimes(backups, { weekly: 2 }), ['2025-03-05T11:00', '2026-03-04T11:00']);
  });

  test('retention months are divided at midnight UTC, and differ between years', () => {
    const backups = ['2025-02-10T00:00', '2026-01-31T23:59', '2026-02-01T00:00', '2026-02-28T23:59'].map(
      fakeBackup,
    );
    assert.deepEqual(listKeptTimes([fakeBackup('2025-01-01T00:00'), ...backups], { monthly: 3 }), [
      '2025-02-10T00:00',
      '2026-01-31T23:59',
      '2026-02-28T23:59',
    ]);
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
