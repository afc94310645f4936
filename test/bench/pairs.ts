/** The median. For an even count, it is the mean of the two middle values. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const upper = sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
  const lower = sorted[Math.ceil(sorted.length / 2) - 1] ?? Number.NaN;
  return (lower + upper) / 2;
}

/** Measures both sides repeatedly, alternating which one runs first. */
export async function measurePairs<Ours, Theirs>(
  count: number,
  ours: () => Promise<Ours>,
  theirs: () => Promise<Theirs>,
) {
  const pairs: { ours: Ours[]; theirs: Theirs[] } = { ours: [], theirs: [] };
  for (let pair = 0; pair < count; pair += 1) {
    if (pair % 2 === 0) pairs.ours.push(await ours());
    pairs.theirs.push(await theirs());
    if (pair % 2 === 1) pairs.ours.push(await ours());
  }
  return pairs;
}

/**
 * `ratio` is the median of the ratios of the pairs, which differs from the ratio of the medians. `low` and `high` limit
 * its 95 % confidence interval, by the sign test, so outliers do not matter. They are NaN for fewer than six pairs.
 */
export function compare(ours: readonly number[], theirs: readonly number[]) {
  const ratios = ours.map((value, index) => value / (theirs[index] ?? Number.NaN)).toSorted((a, b) => a - b);
  const rank = findLimitRank(ratios.length);
  return {
    ours: median(ours),
    theirs: median(theirs),
    ratio: median(ratios),
    low: ratios[rank - 1] ?? Number.NaN,
    high: ratios[ratios.length - rank] ?? Number.NaN,
  };
}

/** The highest rank, from 1, at which a value exceeds the true median with a probability of at most 2.5 %. */
function findLimitRank(count: number): number {
  let probability = 0.5 ** count;
  let rank = 0;
  for (let sum = probability; sum <= 0.025; sum += probability) {
    rank += 1;
    probability *= (count - rank + 1) / rank;
  }
  return rank;
}
