import {
  type MemoryBudget,
  createMemoryBudget,
  createKeyIds,
  withKeyIds,
} from '../../../../src/bolt/keys.ts';
import type { Entry } from '../../../../src/bolt/leaves.ts';
import { type UsageCounterOptions, createUsageCounter } from '../../../../src/bolt/usage/counter.ts';
import type { Usage, UsageFigures } from '../../../../src/bolt/usage/usage.ts';
import { MIB } from '../../../support/util/units.ts';

/** One revision of a key; `bytes`: of its value, undefined where the key was deleted. */
export interface Revision {
  key: string | Buffer;
  main: number;
  sub?: number;
  bytes?: number | undefined;
}

/** Converts a revision to an entry whose key lies among other bytes. */
function toEntry({ key, main, sub = 0, bytes }: Revision): Entry {
  const around = typeof key === 'string' ? Buffer.from(`//${key}/x`) : Buffer.from([47, 47, ...key, 47, 120]);
  return {
    main,
    sub,
    isTombstone: bytes === undefined,
    bytes: around,
    keyAt: 2,
    keyLength: around.length - 4,
    keyId: -1,
    valueLength: bytes ?? 0,
    recordAt: 0,
    recordEnd: around.length,
  };
}

interface Counting extends Pick<Partial<UsageCounterOptions>, 'revision' | 'objectPrefix'> {
  maxBytes?: number;
}

/** Creates a counter, a visitor that adds key IDs, and their shared memory budget. */
export function createCounting({ maxBytes = 64 * MIB, revision = 2 ** 50, ...options }: Counting = {}) {
  const budget: MemoryBudget = createMemoryBudget(maxBytes);
  const keyIds = createKeyIds(budget, 2 ** 19);
  const counter = createUsageCounter({ revision, keyIds, budget, ...options });
  const visitor = withKeyIds(keyIds, [counter]);
  return {
    see: (one: Revision): void => visitor.entry(toEntry(one)),
    usage: (named?: number): Usage | undefined => counter.getUsage(named),
    takenBytes: (): number => budget.getReserved(),
  };
}

/** Counts them in this order. */
export function countRevisions(
  revisions: Iterable<Revision>,
  { named, ...options }: Counting & { named?: number } = {},
): Usage | undefined {
  const counting = createCounting(options);
  for (const revision of revisions) counting.see(revision);
  return counting.usage(named);
}

/** The total, counted the plain way. */
export function computeReferenceTotal(revisions: readonly Revision[]): UsageFigures {
  const newest = new Map<string, Revision>();
  let all = 0;
  for (const one of revisions) {
    const name = Buffer.from(one.key).toString('hex');
    const other = newest.get(name);
    all += one.bytes ?? 0;
    if (
      other === undefined ||
      one.main > other.main ||
      (one.main === other.main && (one.sub ?? 0) > (other.sub ?? 0))
    )
      newest.set(name, one);
  }
  const alive = [...newest.values()].flatMap(({ bytes }) => bytes ?? []);
  const liveBytes = alive.reduce((sum, bytes) => sum + bytes, 0);
  return { keys: alive.length, revisions: revisions.length, liveBytes, historyBytes: all - liveBytes };
}
