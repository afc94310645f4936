// Compares names that a person may have mistyped.

/** Counts the insertions, deletions, replacements and swaps of neighbours that turn one string into the other. */
function countEdits(from: string, to: string): number {
  let beforeLast: number[] = [];
  let last = Array.from({ length: to.length + 1 }, (_, index) => index);
  for (let i = 1; i <= from.length; i += 1) {
    const row = [i];
    for (let j = 1; j <= to.length; j += 1) {
      const isSwap = from[i - 1] === to[j - 2] && from[i - 2] === to[j - 1];
      row[j] = Math.min(
        (last[j] ?? Infinity) + 1,
        (row[j - 1] ?? Infinity) + 1,
        (last[j - 1] ?? Infinity) + Number(from[i - 1] !== to[j - 1]),
        isSwap ? (beforeLast[j - 2] ?? Infinity) + 1 : Infinity,
      );
    }
    [beforeLast, last] = [last, row];
  }
  return last[to.length] ?? 0;
}

/** Returns whether a word is the right one, or a typo of it. In a short word, another first letter makes another word. */
export function isMisspelling(word: string, right: string): boolean {
  if (right.length < 6 && word[0] !== right[0]) return false;
  return countEdits(word, right) <= (right.length < 7 ? 1 : 2);
}

/** Splits a name into uppercase words: `dry-run`, `dryRun` and `DRY_RUN` have the same ones. */
export const splitName = (name: string): string[] =>
  name
    .replaceAll(/(?<=[a-z])(?=[A-Z])/g, '_')
    .toUpperCase()
    .match(/[A-Z0-9]+/g) ?? [];

/** Returns whether two names differ by one typo at most, apart from case and separators. */
export const isAlmostEqual = (one: string, other: string): boolean =>
  countEdits(splitName(one).join(''), splitName(other).join('')) <= 1;
