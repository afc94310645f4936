import type { DrillFigures } from '../../../src/drill/sinks.ts';

/** The figures of a successful drill with an API server. */
export const buildDrillReport = (): DrillFigures => ({
  exitCode: 0,
  wayBackSeconds: 5.5,
  resources: [
    { resource: 'secrets', stored: 5, served: 5 },
    { resource: 'configmaps', stored: 7, served: 7 },
    { resource: 'orphans', stored: 3 },
  ],
});
