import type { Usage, UsageFigures } from '../../../src/bolt/usage/usage.ts';

type Sizes = readonly [liveBytes: number, historyBytes: number, keys?: number];

const toFigures = ([liveBytes, historyBytes, keys = 1]: Sizes): UsageFigures => ({
  keys,
  revisions: keys * 2,
  liveBytes,
  historyBytes,
});

const sum = (all: readonly UsageFigures[]): UsageFigures => ({
  keys: all.reduce((total, { keys }) => total + keys, 0),
  revisions: all.reduce((total, { revisions }) => total + revisions, 0),
  liveBytes: all.reduce((total, { liveBytes }) => total + liveBytes, 0),
  historyBytes: all.reduce((total, { historyBytes }) => total + historyBytes, 0),
});

/** The usage of a database with these resources, all in one namespace. */
export function buildUsage(sizes: Readonly<Record<string, Sizes>>, keys: readonly string[] = []): Usage {
  const resources = Object.entries(sizes).map(([resource, of]) => ({ resource, ...toFigures(of) }));
  const total = sum(resources);
  return {
    total,
    resources,
    namespaces: resources.length > 0 ? [{ namespace: 'default', ...total }] : [],
    largest: keys.map((key, index) => ({ key, bytes: 1000 - index })),
    mostRevised: keys.map((key, index) => ({ key, revisions: 1000 - index })),
  };
}

const formatName = (prefix: string, index: number): string => `${prefix}${index}.example.com`;

/** The largest usage that a manifest can hold, with keys of length `bytes`. */
export function buildLargestUsage(bytes: number, seed = 0): Usage {
  const sizes = Array.from({ length: 50 }, (_, index): [string, Sizes] => [
    formatName('kind', index),
    [(50 - index) * 1_000_003 + seed * 1000, (50 - index) * 90_001, 1000 + index],
  ]);
  const keys = Array.from({ length: 50 }, (_, index) =>
    formatName('/registry/kind', index).padEnd(bytes, 'x'),
  );
  const usage = buildUsage({ ...Object.fromEntries(sizes), other: [12_345, 678, 9] }, keys);
  const namespaces = sizes.map(([, of], index) => ({
    namespace: formatName('team', index),
    ...toFigures(of),
  }));
  return { ...usage, namespaces };
}
