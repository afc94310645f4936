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

/** `ratio` is the median of the ratios of the pairs, which differs from the ratio of the medians. */
export function compare(ours: readonly number[], theirs: readonly number[]) {
  const ratios = ours.map((value, index) => value / (theirs[index] ?? Number.NaN));
  return {
    ours: median(ours),
    theirs: median(theirs),
    ratio: median(ratios),
    lowest: Math.min(...ratios),
    highest: Math.max(...ratios),
  };
}
