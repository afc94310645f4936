import { cp, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect, parseArgs } from 'node:util';
import { collectGarbage } from '../../src/util/node-workarounds/garbage.ts';
import { SEED } from '../runner/seed.ts';
import { createRandom } from '../support/util/random.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { useBundledJob } from './bundled-job.ts';
import { checkDivergedMember } from './diverged.ts';
import { type Outcome, runOnce, runWithoutFaults } from './one-run.ts';
import { checkRestore } from './restore-check.ts';
import { describeShape, pickShape } from './shape.ts';
import { type Testbed, startTestbed } from './testbed.ts';
import { Tally } from './tally.ts';

/**
 * Runs the job on real clusters with random faults, and checks the invariants: `TEST_SEED=7 npm run test:random --
 * --runs 20`. A seed determines a cluster and its runs; the next cluster has the next seed.
 */

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '20' },
    /** Repeats only this run, on a new cluster. */
    only: { type: 'string' },
    /** Uses an etcd with fail points, which takes some minutes to build. */
    inside: { type: 'boolean', default: false },
    /** The number of concurrent clusters. They mostly wait. */
    parallel: { type: 'string', default: '3' },
  },
});
const RUNS_OF_A_CLUSTER = 10;
const runs = Number(values.runs);
/** The output of a slower run is saved, like that of a run that did not exit with 0. */
const SLOW_SECONDS = 30;
const FAILURES = join(REPOSITORY, '.cache/random');

const tally = new Tally();
const failures: string[] = [];
let nextSeed = SEED;
let left = runs;

async function testClusters(): Promise<void> {
  while (left > 0) {
    const seed = nextSeed++;
    const count = Math.min(RUNS_OF_A_CLUSTER, left);
    left -= count;
    await testCluster(seed, count).catch((error: unknown) => {
      fail(seed, count, [`the test itself failed: ${inspect(error)}`]);
    });
  }
}

async function testCluster(seed: number, count: number): Promise<void> {
  const random = createRandom(seed);
  const shape = pickShape(random, values.inside);
  await using testbed = await startTestbed(shape, random);
  for (let number = 1; number <= count; number += 1) {
    if (values.only !== undefined && Number(values.only) !== number) continue;
    const ofRun = createRandom(seed * 1_000 + number);
    const outcome = await runOnce(testbed, ofRun);
    if (!(await recordOutcome(testbed, seed, number, outcome))) return;
    if (outcome.run.result.code === 0 && outcome.run.settings.incident === undefined) continue;
    if (!(await recordOutcome(testbed, seed, number, await runWithoutFaults(testbed, ofRun)))) return;
  }
  const lost = await checkRestore(testbed);
  if (lost.length > 0) fail(seed, count, lost);
  const missed = shape.size > 1 ? await checkDivergedMember(testbed, random) : [];
  if (missed.length > 0) fail(seed, count, missed);
}

/** Returns whether the cluster is good for another run. */
async function recordOutcome(
  testbed: Testbed,
  seed: number,
  number: number,
  outcome: Outcome,
): Promise<boolean> {
  const { run, faults } = outcome;
  tally.add(run);
  const { code, signal, seconds } = run.result;
  const incident = run.settings.incident ? ` (${run.settings.incident})` : '';
  const what = `${seed}/${number}${incident} ended with ${code ?? signal} after ${seconds.toFixed(1)} s`;
  const injected = run.injected.map(({ description, begun, hit, error }) =>
    [description, ...(begun ? [] : ['did not come']), ...(begun && !hit ? ['missed'] : []), error ?? []]
      .flat()
      .join(': '),
  );
  console.log([what, ...injected].join('\n    '));
  if (seconds > SLOW_SECONDS || run.result.code !== 0)
    await saveFailure(testbed, `${seed}-${number}`, outcome);
  if (faults.length === 0) return true;
  fail(seed, number, [describeShape(testbed.shape), ...injected, ...faults]);
  await saveFailure(testbed, `${seed}-${number}`, outcome);
  return false;
}

function fail(seed: number, number: number, lines: string[]): void {
  const inside = values.inside ? ' --inside' : '';
  const text = `✖ TEST_SEED=${seed} npm run test:random -- --runs ${number}${inside}\n    ${lines.join('\n    ')}`;
  failures.push(text);
  console.log(text);
}

/** Saves the files that are needed to investigate a failure. */
async function saveFailure({ cluster }: Testbed, name: string, { run }: Outcome): Promise<void> {
  const folder = join(FAILURES, name);
  await rm(folder, { recursive: true, force: true });
  await mkdir(folder, { recursive: true });
  for (const [index, { stdout, stderr }] of [run.result, ...run.others].entries())
    await writeFile(join(folder, `run-${index}.log`), `${stdout}${stderr}`);
  for (const { logFile, name: member } of cluster.members) await cp(logFile, join(folder, `${member}.log`));
}

await useBundledJob();
console.log(`seed ${SEED}: ${runs} runs`);
const began = performance.now();
await Promise.all(Array.from({ length: Number(values.parallel) }, testClusters));
const seconds = Math.round((performance.now() - began) / 1000);
console.log(`\n${tally.text()}\n`);
if (failures.length > 0) console.log(`What failed:\n${failures.join('\n')}\n`);
const cpuSeconds = (tally.cpuSeconds / tally.runs).toFixed(1);
console.log(
  `seed ${SEED}: ${tally.runs} runs in ${seconds} s, ${cpuSeconds} s of a processor each, ${tally.busy} while the machine was too busy, ${failures.length} failed`,
);
collectGarbage();
process.exit(failures.length === 0 ? 0 : 1);
