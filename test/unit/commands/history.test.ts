import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { buildTimeline, createScale, markup, type Scale } from '../../../src/history/html/plot.ts';
import { toHistoryRuns } from '../../../src/history/runs.ts';
import { formatSparkline } from '../../../src/history/table.ts';
import { fakeManifest } from '../../support/backups/fake-manifests.ts';
import { DAY_MS, MIB } from '../../support/util/units.ts';
import { fakeDailyRuns, NOW } from '../history/daily-runs.ts';

const HOUR = DAY_MS / 24;

describe('a sparkline', () => {
  test('a sparkline is scaled from the minimum to the maximum, and marks what is missing', () => {
    const sparks = [{ value: 10 }, { value: 80 }, { value: 45, gapDays: 3 }, { value: undefined }];
    assert.equal(formatSparkline([...sparks, { value: 10, restart: 'restored', gapDays: 2 }]), '▁█ ▅·|▁');
  });

  test('a sparkline of one value, of equal values or of none is flat', () => {
    assert.equal(formatSparkline([{ value: 7 }]), '▁');
    assert.equal(formatSparkline([{ value: 7 }, { value: 7 }]), '▁▁');
    assert.equal(formatSparkline([{ value: undefined }]), '·');
    assert.equal(formatSparkline([]), '');
  });
});

describe('the time axis', () => {
  test('the time axis is to scale, but one wrong clock does not compress the other runs', () => {
    const { positions } = buildTimeline(fakeDailyRuns(11), 0.1);
    assert.deepEqual(
      positions.map((position) => Math.round(position * 10)),
      [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
    );
    const wrong = buildTimeline(fakeDailyRuns(11, { 0: { at: 0, revision: 1 } }), 0.1).positions;
    assert.equal(wrong[0], 0);
    assert.ok((wrong[1] ?? 1) < 0.4, `${wrong[1]}`);
  });

  test('the time axis centres a single run, or two runs with the same time', () => {
    assert.deepEqual(buildTimeline(fakeDailyRuns(1), 0.1).positions, [0.5]);
    assert.deepEqual(buildTimeline(fakeDailyRuns(2, { 0: { at: NOW - DAY_MS } }), 0.1).positions, [0.5, 0.5]);
  });

  test('the time axis labels only the dates that fit, always the newest, and each year once', () => {
    const { dates } = buildTimeline(fakeDailyRuns(100), 0.15);
    assert.ok(dates.length >= 5 && dates.length <= 7, String(dates.length));
    assert.deepEqual(dates.at(-1), { position: 1, label: '21 Nov' });
    assert.match(dates[0]?.label ?? '', /^\d+ \w+ 2026$/);
    const hours = toHistoryRuns(
      [1, 2, 3].map((ago) => fakeManifest({ at: NOW - ago * HOUR })),
      NOW,
    );
    const times = (runs: typeof hours) => buildTimeline(runs, 0.15).dates.map(({ label }) => label);
    assert.deepEqual(times(hours), ['22 Nov 2026 05:00', '06:00', '07:00']);
    const seconds = toHistoryRuns(
      [12, 8, 4].map((ago) => fakeManifest({ at: NOW - ago * 1000 })),
      NOW,
    );
    assert.deepEqual(times(seconds), ['22 Nov 2026 07:59:48', '07:59:52', '07:59:56']);
  });
});

test('the markup tag escapes every value except markup', () => {
  const inner = markup`<b>${'<script>'}</b>`;
  const { markup: text } =
    markup`<p title="${`"'&`}">${inner}${[inner]}${undefined}${1}${'a\u0000b\u001b[2J\nc'}</p>`;
  const escaped = '<b>&lt;script&gt;</b>';
  assert.equal(
    text,
    `<p title="&quot;&#39;&amp;">${escaped}${escaped}1a&lt;U+0000&gt;b&lt;U+001B&gt;[2J\nc</p>`,
  );
});

describe('a value axis', () => {
  const axes: [string, Scale, string[]][] = [
    ['bytes', createScale(486 * MIB, 'bytes'), ['0', '200 MiB', '400 MiB', '600 MiB']],
    ['gibibytes', createScale(7.5 * 1024 * MIB, 'bytes'), ['0', '2 GiB', '4 GiB', '6 GiB', '8 GiB']],
    ['few bytes', createScale(20_480, 'bytes'), ['0', '5 KiB', '10 KiB', '15 KiB', '20 KiB']],
    ['counts', createScale(14_395, 'count'), ['0', '5 k', '10 k', '15 k']],
    ['seconds', createScale(0.31, 'seconds'), ['0', '0.1 s', '0.2 s', '0.3 s', '0.4 s']],
    ['minutes', createScale(600, 'seconds'), ['0', '2.5 min', '5 min', '7.5 min', '10 min']],
    ['speeds', createScale(60 * MIB, 'speed'), ['0', '20 MiB/s', '40 MiB/s', '60 MiB/s']],
    ['nothing', createScale(0, 'count'), ['0', '1']],
  ];
  for (const [what, { ticks, max }, labels] of axes) {
    test(`a value axis of ${what} has round ticks and covers the maximum`, () => {
      assert.deepEqual(
        ticks.map(({ label }) => label),
        labels,
      );
      assert.ok(Math.abs((ticks.at(-1)?.value ?? 0) - max) < max * 1e-6);
    });
  }
});
