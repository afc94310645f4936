import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { formatBackupName, parseBackupName } from '../../../src/backup/catalog.ts';
import { computeForecast, type PastRun, selectForForecast } from '../../../src/backup/forecast.ts';
import { MIB } from '../../support/util/units.ts';

const DAY = 24 * 60 * 60 * 1000;
const START = Date.UTC(2026, 10, 1, 2);
const NOW = START + 30 * DAY;

/** One night a day, from the size in use on each in MiB; undefined: no backup that night. */
const buildRuns = (sizes: readonly (number | undefined)[]): PastRun[] =>
  sizes.flatMap((inUse, day) =>
    inUse === undefined
      ? []
      : [
          {
            clusterId: 'c',
            at: START + day * DAY,
            revision: 1000 * (day + 1),
            raftTerm: 2,
            inUse: inUse * MIB,
          },
        ],
  );

const rising = (nights: number, perNight = 10): number[] =>
  Array.from({ length: nights }, (_, day) => 100 + day * perNight);

const mapRuns = (change: (night: PastRun, index: number) => PastRun) => buildRuns(rising(10)).map(change);

describe('a forecast', () => {
  test('a forecast reports the days until the quota, and the number of backups that it is based on', () => {
    const forecast = computeForecast(buildRuns(rising(10)), 390 * MIB, NOW);
    assert.deepEqual(forecast, { kind: 'days', days: 20, bytesPerDay: 10 * MIB, runs: 10 });
  });

  test('a forecast is not affected by one outlier or by gaps', () => {
    const sizes: (number | undefined)[] = rising(20);
    sizes[7] = 900;
    sizes[3] = undefined;
    sizes[12] = undefined;
    const forecast = computeForecast(buildRuns(sizes), 390 * MIB, NOW);
    assert.ok(forecast.kind === 'days');
    assert.ok(Math.abs(forecast.days - 10) < 1, String(forecast.days));
    assert.equal(forecast.runs, 18);
  });

  test('a surge of two nights is a trend, but one jump and ordinary noise are not', () => {
    const flat = [12, 12, 12, 12, 12, 12];
    const rows: [sizes: number[], days: number | undefined][] = [
      [[...flat, 45, 78], 0.7],
      [[12, 13, 11, 12, 13, 12, 45, 78], 0.7],
      [[...flat, 20, 40], 7.5],
      [[...flat, 45], undefined],
      [[...flat, 45, 45], undefined],
      [[...flat, 45, 45, 45], undefined],
      [[...flat, 45, 78, 78], undefined],
      [[...flat, 12.2, 12.4], undefined],
      [[14, 11, 15, 12, 14, 10, 12, 14], undefined],
    ];
    for (const [sizes, days] of rows) {
      const forecast = computeForecast(buildRuns(sizes), 100 * MIB, NOW);
      assert.equal(forecast.kind === 'days' ? forecast.days : undefined, days, sizes.join());
    }
  });

  test('a forecast is 0 days if the quota is already reached', () => {
    const forecast = computeForecast(buildRuns(rising(10)), 150 * MIB, NOW);
    assert.ok(forecast.kind === 'days');
    assert.equal(forecast.days, 0);
  });

  test('a forecast does not depend on the order of the backups', () => {
    const nights = buildRuns(rising(10));
    assert.deepEqual(
      computeForecast(nights.toReversed(), 390 * MIB, NOW),
      computeForecast(nights, 390 * MIB, NOW),
    );
  });

  const unknown: [string, PastRun[], number | undefined][] = [
    ['no nights at all', [], 390 * MIB],
    ['too few nights', buildRuns(rising(4)), 390 * MIB],
    ['no quota', buildRuns(rising(10)), undefined],
    [
      'nights within one day',
      mapRuns((night, index) => ({ ...night, at: START + index * 60_000 })),
      390 * MIB,
    ],
    [
      'a cluster that was restored a few nights ago',
      mapRuns((night, index) => (index < 8 ? { ...night, revision: night.revision + 1e6 } : night)),
      390 * MIB,
    ],
    [
      'a cluster that was restored with a raised revision',
      mapRuns((night, index) => (index < 8 ? night : { ...night, revision: night.revision + START })),
      390 * MIB,
    ],
    [
      'nights after a long gap',
      mapRuns((night, index) => (index < 7 ? { ...night, at: night.at - 60 * DAY } : night)),
      390 * MIB,
    ],
  ];
  test('a forecast is unknown without a quota, or without enough comparable backups', (t) => {
    const reasons = unknown.map(([what, nights, quota]) => {
      const forecast = computeForecast(nights, quota, NOW);
      assert.ok(forecast.kind === 'unknown', what);
      return `${what}: ${forecast.why}`;
    });
    t.assert.snapshot(reasons.join('\n'));
  });

  const flat: [string, readonly number[]][] = [
    ['shrinks', rising(10).toReversed()],
    ['stays', rising(10, 0)],
    ['goes up and down', Array.from({ length: 20 }, (_, day) => (day % 2 === 0 ? 100 : 120))],
    ['grows very slowly', rising(10, 0.01)],
  ];
  for (const [what, sizes] of flat) {
    test(`a forecast has no date for a database that ${what}`, () => {
      assert.equal(computeForecast(buildRuns(sizes), 390 * MIB, NOW).kind, 'not-rising');
    });
  }

  test('a forecast ignores backups that are dated in the future', () => {
    const nights = buildRuns(rising(20)).map((night, index) =>
      index >= 5 && index < 8 ? { ...night, at: night.at + 300 * DAY } : night,
    );
    const forecast = computeForecast(nights, 390 * MIB, NOW);
    assert.ok(forecast.kind === 'days');
    assert.equal(forecast.runs, 17);
    assert.ok(Math.abs(forecast.days - 10) < 1, String(forecast.days));
  });
});

const HOUR = DAY / 24;

/** What retention leaves of hourly backups: 24, and the last of each day. History adds 20 MiB an hour until 02:30. */
function buildHourlyRuns(now: number, mibPerDay: number): PastRun[] {
  const times = Array.from({ length: 8 * 24 }, (_, hour) => now - hour * HOUR);
  return times
    .filter((at, hour) => hour < 24 || new Date(at).getUTCHours() === 23)
    .map((at) => {
      const history = 20 * ((new Date(at).getUTCHours() + 21) % 24);
      const inUse = (100 + history + (mibPerDay * (at - now + 8 * DAY)) / DAY) * MIB;
      return { clusterId: 'c', at, revision: (at - START) / 1000, raftTerm: 2, inUse };
    });
}

test('a forecast from hourly and daily backups ignores the growth that each night compacts, at any time of day', () => {
  for (let now = NOW; now < NOW + DAY; now += HOUR) {
    assert.equal(computeForecast(buildHourlyRuns(now, 0), 1000 * MIB, now).kind, 'not-rising');
    const forecast = computeForecast(buildHourlyRuns(now, 10), 1000 * MIB, now);
    assert.ok(forecast.kind === 'days' && forecast.bytesPerDay === 10 * MIB, JSON.stringify(forecast));
    // The daily peak is 630 to 640 MiB.
    assert.ok(forecast.days >= 36 && forecast.days <= 37, JSON.stringify(forecast));
  }
});

test('a forecast reads one backup a day if there is one every ten minutes', () => {
  const entries = Array.from({ length: 10 * 144 }, (_, index) => {
    const name = formatBackupName({ at: new Date(NOW - index * 600_000), revision: 1, compression: 'none' });
    return { ...Object(parseBackupName(name)), name };
  });
  const selected = selectForForecast(entries);
  assert.deepEqual(selected.slice(0, 30), entries.slice(0, 30));
  assert.deepEqual(
    selected.slice(30).map(({ name }) => name.slice(9, 13)),
    Array(9).fill('2350'),
  );
});
