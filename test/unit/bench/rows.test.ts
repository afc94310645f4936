import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compare, measurePairs, median } from '../../bench/pairs.ts';
import { buildSecondsRow, buildComparisonRow, buildFigureRow, formatTable } from '../../bench/rows.ts';

test('the median of an even count is the mean of the two middle values', () => {
  assert.equal(median([9, 1, 5]), 5);
  assert.equal(median([9, 1, 5, 3]), 4);
  assert.equal(median([7]), 7);
  assert.ok(Number.isNaN(median([])));
});

test('benchmark pairs alternate which side runs first', async () => {
  const order: string[] = [];
  const asked = (who: string) => async () => order.push(who);
  const pairs = await measurePairs(3, asked('ours'), asked('theirs'));
  assert.deepEqual(order, ['ours', 'theirs', 'theirs', 'ours', 'ours', 'theirs']);
  assert.deepEqual(pairs, { ours: [1, 4, 5], theirs: [2, 3, 6] });
});

test('the ratio is the median of the pairs, not the ratio of the medians', () => {
  assert.equal(compare([1, 8, 3], [2, 4, 6]).ratio, 0.5);
});

test("the interval has the ranks of the sign test's tables, and needs six pairs", () => {
  for (const [length, ...limits] of [
    [5, Number.NaN, Number.NaN],
    [6, 1, 6],
    [10, 2, 9],
    [20, 6, 15],
    [100, 40, 61],
  ] as const) {
    const ours = Array.from({ length }, (_, index) => length - index);
    const { low, high } = compare(
      ours,
      ours.map(() => 1),
    );
    assert.deepEqual([low, high], limits);
  }
});

test('benchmark rows include the time per GiB', () => {
  const half = 2 ** 29;
  assert.deepEqual(buildComparisonRow('it', [1, 3, 2], [4, 4, 4], half), [
    'it',
    '2.00 s',
    '4.00 s',
    '0.50 (too few pairs)',
    '4.00 s / 8.00 s',
  ]);
  assert.deepEqual(buildSecondsRow('it', [1, 3, 2], half), ['it', '2.00 s', '', '', '4.00 s']);
});

test('every row of the table has all of its columns', () => {
  const lines = formatTable([buildFigureRow('peak', '100 MiB'), buildComparisonRow('it', [1], [2])]).split(
    '\n',
  );
  assert.equal(lines.length, 4);
  for (const line of lines) assert.equal(line.split('|').length, 7, line);
});
