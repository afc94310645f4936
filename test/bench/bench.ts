import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundle } from '../../build/bundle.ts';
import { createAgeKey } from '../support/backups/age.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { benchApiRequests } from './api-requests.ts';
import { type Bench, DATA_KINDS, type DataKind, printProgress } from './context.ts';
import { benchOneMember, benchPlain, benchS3 } from './backups.ts';
import { benchDrill } from './drill.ts';
import { benchFleet } from './fleet.ts';
import { benchFlood, benchFloodedRuns } from './flood.ts';
import { benchGenerated } from './generated.ts';
import { formatGoalTable, type Measured, toRow, type Trial } from './goals.ts';
import { benchHourly } from './hourly.ts';
import { benchList } from './list.ts';
import { describeMachine, startStealMeter } from './machine.ts';
import { benchMemory, benchS3Memory } from './memory.ts';
import { benchIdleCheck } from './idle-probe.ts';
import { benchReading } from './reading.ts';
import { bundleCommit } from './job.ts';
import { benchDiagnosis } from './diagnosis.ts';
import { benchRestore } from './restore.ts';
import { type Row, formatTable } from './rows.ts';
import { parseShaModes, useSha } from './sha.ts';
import { benchPauses, benchStalls } from './stalls.ts';
import { benchStart } from './start.ts';
import { benchStructure } from './structure.ts';
import { benchUploads } from './uploads.ts';
import { benchRecovery } from './recovery.ts';
import { benchBackup, benchFullRun, benchRescue } from './three-members.ts';

/**
 * Compares the job with the baseline, the tools that it replaces. Both run alternately on the same databases, and only
 * the ratios are meaningful. `npm run bench -- NAME... --sha on --corpus objects --runs 30`; without a name, it runs the
 * parts that have goals. With `--against COMMIT`, that commit is the baseline.
 */

type Comparison = (bench: Bench, data: DataKind) => Promise<Trial[]>;

/** The parts that have goals. */
const GOALS: Record<string, Comparison> = {
  backup: benchBackup,
  'whole-run': benchFullRun,
  rescue: benchRescue,
  reading: benchReading,
};

/** The parts that are measured on each database, with and without SHA instructions. */
const COMPARISONS: Record<string, Comparison> = {
  ...GOALS,
  'one-member': benchOneMember,
  plain: benchPlain,
  s3: benchS3,
};

const OTHERS: Record<string, (bench: Bench) => Promise<Row[]>> = {
  'api-requests': benchApiRequests,
  'quiet-look': benchIdleCheck,
  flood: benchFlood,
  'flood-runs': benchFloodedRuns,
  stalls: benchStalls,
  pauses: benchPauses,
  memory: benchMemory,
  's3-memory': benchS3Memory,
  list: benchList,
  fleet: benchFleet,
  hourly: benchHourly,
  upload: benchUploads,
  restore: benchRestore,
  diagnosis: benchDiagnosis,
  drill: benchDrill,
  'way-back': benchRecovery,
  start: benchStart,
  structure: benchStructure,
  generated: benchGenerated,
};

function parseData(name: string): DataKind {
  const found = DATA_KINDS.find((one) => one === name);
  if (found === undefined) throw new Error(`no corpus ${name}; there are ${DATA_KINDS.join(', ')}`);
  return found;
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    sha: { type: 'string', default: 'both' },
    corpus: { type: 'string', multiple: true, default: ['keys'] },
    runs: { type: 'string', default: '20' },
    against: { type: 'string' },
    size: { type: 'string', default: '400Mi' },
    large: { type: 'string', default: '4Gi' },
    'api-size': { type: 'string', multiple: true, default: ['100Mi', '1Gi'] },
    mlock: { type: 'boolean', default: false },
    backups: { type: 'string', default: '10000' },
    clusters: { type: 'string', default: '1000' },
    events: { type: 'string', default: '1300000' },
    hours: { type: 'string', default: '24' },
    filling: { type: 'string', default: 'text' },
  },
});
const { against } = values;
const AGAINST_COMMIT = [...Object.keys(COMPARISONS), 'restore', 'fleet', 'flood', 'flood-runs'];
const known = against === undefined ? Object.keys({ ...COMPARISONS, ...OTHERS }) : AGAINST_COMMIT;
const names = positionals.length > 0 ? positionals : [...Object.keys(GOALS), 'restore', 'fleet'];
const unknown = names.filter((name) => !known.includes(name));
if (unknown.length > 0) throw new Error(`no bench ${unknown.join(', ')}; there are ${known.join(', ')}`);

console.log(`${describeMachine()}\nBaseline: ${against ?? 'the steps by hand, see docs/benchmarks.md'}`);
const data = values.corpus.map(parseData);
const filling = parseData(values.filling);
const ways = parseShaModes(values.sha);

await using folder = await scratchFolder('bench', '/var/tmp');
const bench: Bench = {
  size: values.size,
  large: values.large,
  apiSizes: values['api-size'],
  mlock: values.mlock,
  filling,
  backups: Number(values.backups),
  clusters: Number(values.clusters),
  events: Number(values.events),
  hours: Number(values.hours),
  runs: Number(values.runs),
  against: against === undefined ? undefined : await bundleCommit(against, folder.path),
  folder: folder.path,
  store: join(folder.path, 'store'),
  key: await createAgeKey(folder.path, 'key'),
};

// Measures the bundle that the image runs, unless another job script is set.
const app = join(folder.path, 'app');
if (process.env.JOB_SCRIPT === undefined) {
  await bundle(app);
  process.env.JOB_SCRIPT = join(app, 'lib/main.js');
}

async function runTimed<T>(name: string, work: () => Promise<T>): Promise<T> {
  const steal = startStealMeter();
  const began = performance.now();
  const result = await work();
  const minutes = (performance.now() - began) / 60_000;
  printProgress(`${name} took ${minutes.toFixed(1)} min, with ${steal()} CPU steal`);
  return result;
}

const measured: Measured[] = [];
for (const [name, compare] of Object.entries(COMPARISONS)) {
  if (!names.includes(name)) continue;
  for (const sha of ways) {
    await useSha(sha, folder.path);
    // These write their own history of small keys.
    for (const one of name === 'whole-run' || name === 'rescue' ? (['keys'] as const) : data) {
      const trials = await runTimed(`${name}, ${one}, SHA instructions ${sha}`, () => compare(bench, one));
      measured.push(...trials.map((trial) => ({ ...trial, data: one, sha })));
    }
  }
}

const rows = measured.map(toRow);
await useSha(parseShaModes('both')[0] ?? 'off', folder.path); // the CPU's own setting
for (const name of names) {
  const run = OTHERS[name];
  if (run !== undefined) rows.push(...(await runTimed(name, () => run(bench))));
}

if (measured.some(({ isGoal }) => isGoal)) console.log(`\n${formatGoalTable(measured)}`);
console.log(`\n${formatTable(rows)}`);
