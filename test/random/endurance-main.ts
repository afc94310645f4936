import { parseArgs } from 'node:util';
import { collectGarbage } from '../../src/util/node-workarounds/garbage.ts';
import { MIB } from '../support/util/units.ts';
import { useBundledJob } from './bundled-job.ts';
import { runEndurance, type Footprint } from './endurance.ts';

/**
 * Simulates a year of runs in minutes: `npm run test:endurance`. Prints the footprint of each run, and exits with 1
 * after a violation.
 */

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '200' },
    days: { type: 'string', default: '365' },
    /** The number of members. */
    size: { type: 'string', default: '3' },
  },
});
await useBundledJob();
const began = performance.now();
const footprints: Footprint[] = [];
const mib = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`;

for await (const footprint of runEndurance({
  size: Number(values.size),
  runs: Number(values.runs),
  days: Number(values.days),
})) {
  footprints.push(footprint);
  const { run, day, code, seconds, peakRssBytes, dbBytes, backups, storeBytes, faults } = footprint;
  const parts = [
    `run ${run} on day ${day.toFixed(1)} ended with ${code} after ${seconds.toFixed(1)} s`,
    `memory ${mib(peakRssBytes)}`,
    `database ${mib(dbBytes)}`,
    `${backups} backups with ${mib(storeBytes)}`,
  ];
  console.log([parts.join(', '), ...faults].join('\n    ✖ '));
}
const failed = footprints.filter(({ faults }) => faults.length > 0).length;
const largest = Math.max(...footprints.map(({ dbBytes }) => dbBytes));
const minutes = ((performance.now() - began) / 60_000).toFixed(1);
console.log(
  `${footprints.length} runs in ${minutes} min, database at most ${mib(largest)}, ${failed} failed`,
);
collectGarbage();
process.exit(failed === 0 ? 0 : 1);
