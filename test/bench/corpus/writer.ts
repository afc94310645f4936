import type { Random } from '../../support/util/random.ts';
import { createCustomResourceStep } from './kinds/custom.ts';
import { createEventStep } from './kinds/events.ts';
import { createLeaseStep, createNodeStatusStep } from './kinds/nodes.ts';
import { createPodStep } from './kinds/pods.ts';
import { createSecretStep } from './kinds/secrets.ts';
import { createConfigMapStep } from './kinds/settings.ts';
import { createWorkloadStep } from './kinds/workloads.ts';
import type { WriterContext, Step } from './context.ts';

/** The percentage of writes for each kind, as on a busy cluster. */
const MIX: readonly (readonly [share: number, kind: (context: WriterContext) => Step])[] = [
  [26, createLeaseStep],
  [6, createNodeStatusStep],
  [24, createPodStep],
  [14, createEventStep],
  [10, createWorkloadStep],
  [9, createConfigMapStep],
  [6, createSecretStep],
  [5, createCustomResourceStep],
];
const ALL = MIX.reduce((sum, [share]) => sum + share, 0);

/** Returns a step that writes one object of a random kind on each call. */
export function createWriter(context: WriterContext): Step {
  const steps = MIX.map(([share, kind]) => ({ share, step: kind(context) }));
  return async function write() {
    await pickByShare(steps, context.random).step();
  };
}

function pickByShare<T extends { share: number }>(of: readonly T[], random: Random): T {
  let left = random.below(ALL);
  for (const one of of) {
    left -= one.share;
    if (left < 0) return one;
  }
  throw new Error('the shares do not add up');
}
