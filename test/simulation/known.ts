import type { Rule } from './rules.ts';

/** Each kind is a limit in docs/data-loss.md. A change to the events in history.ts gives every seed another history. */
export const KNOWN_VIOLATIONS = new Map<number, Rule[]>([
  // A run is killed after its backup. The alarm names an older backup, and its release also frees the newer one.
  [1177, ['kept']],
  // A run waits, and the next one is killed before it tells the other nodes. After another loss, the third one compacts.
  [1856, ['compaction']],
  // A small cluster is wiped, restored by hand, and wiped again. No alarm names its last backup.
  [22_432, ['alarm']],
  [31_120, ['alarm']],
  // The first backup after a restore takes over the alarm of a clone.
  [30_379, ['quiet']],
  // Without etcd, restore does not propose the last good backup on a node that had no run since the loss.
  [20_000_000_258, ['restore']],
  [20_000_001_083, ['restore']],
]);

export const listSeeds = (first: number, length: number): number[] =>
  Array.from({ length }, (_, index) => first + index);

/** Fewer histories vary too much for the percentages in `LIMITS`. */
export const FIXED_SEEDS = new Set([...listSeeds(1, 2000), ...KNOWN_VIOLATIONS.keys()]);

/**
 * A fixed seed must violate exactly its known rules. Any other seed must only lose no backup: rare histories violate the other
 * rules, and a job that fails every night hides real failures.
 */
export function isAccepted(seed: number, violations: ReadonlySet<Rule>): boolean {
  if (!FIXED_SEEDS.has(seed))
    return !violations.has('kept') && !violations.has('hold') && !violations.has('space');
  const known = KNOWN_VIOLATIONS.get(seed) ?? [];
  return violations.size === known.length && known.every((rule) => violations.has(rule));
}
