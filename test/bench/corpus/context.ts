import type { Random } from '../../support/util/random.ts';
import type { Api } from './api.ts';

/** The context of one writer. It has its own namespace, so that no two writers write the same object. */
export interface WriterContext {
  api: Api;
  random: Random;
  namespace: string;
  /** The names of all nodes. */
  nodes: readonly string[];
  /** The nodes whose heartbeats this writer sends. */
  ownNodes: readonly string[];
  /** Returns a Kubernetes timestamp that is later than the previous one, regardless of the machine's clock. */
  time: () => string;
}

/** Performs the next write for the objects of one kind. */
export type Step = () => Promise<void>;

const BEGIN = Date.UTC(2026, 0, 1);

export function createClock(random: Random): () => string {
  let now = BEGIN;
  return () => {
    now += random.below(10_000);
    return new Date(now).toISOString().replace(/\.\d+Z$/, 'Z');
  };
}
