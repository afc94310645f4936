import { toCopyEnv } from '../support/stores/copy-variables.ts';
import type { Random } from '../support/util/random.ts';
import { type JobResult, startJob } from '../support/process/run-job.ts';
import { createSettableClock } from '../support/process/fake-clock.ts';
import { watchCpuStarvation } from './cpu-starvation.ts';
import { checkInvariants } from './check.ts';
import type { EndedRun } from './ended-run.ts';
import type { Attempt } from './fault.ts';
import { describeFault, type PlannedFault, planFaults } from './faults.ts';
import { healMembers, freeSpace } from './heal.ts';
import { checkStaysFull, fillCluster, runOtherGuards } from './incident.ts';
import { inject } from './inject.ts';
import { releaseRandomHolds } from './retention.ts';
import { pickIncident, type Incident, pickSettings } from './shape.ts';
import type { Testbed } from './testbed.ts';

/** A run that takes longer hangs: no wait of these settings is nearly as long. */
const RUN_TIMEOUT_MS = 300_000;

export interface Outcome {
  run: EndedRun;
  /** The violated invariants. */
  faults: string[];
}

/** Runs the job once with random faults. The same random numbers give the same faults. */
export async function runOnce(testbed: Testbed, random: Random): Promise<Outcome> {
  const drawn = planFaults(testbed.shape, random);
  const incident = pickIncident(testbed.shape, random);
  // Without a fault, the result of an incident is known exactly.
  const planned = incident !== undefined && random.next() < 0.3 ? [] : drawn;
  return runWith(testbed, random, planned, incident).catch((cause: unknown) => {
    throw new Error(`with the faults ${planned.map(describeFault).join('; ')}`, { cause });
  });
}

/** Runs once more without a fault, which has to succeed. */
export const runWithoutFaults = (testbed: Testbed, random: Random): Promise<Outcome> =>
  runWith(testbed, random, []);

async function runWith(
  testbed: Testbed,
  random: Random,
  planned: readonly PlannedFault[],
  incident?: Incident,
): Promise<Outcome> {
  const settings = pickSettings(random, incident);
  await releaseRandomHolds(testbed, random);
  if (incident !== undefined) await fillCluster(testbed, incident);
  const setsClock = planned.some(({ name }) => name === 'clock set');
  await using clock = setsClock ? await createSettableClock() : undefined;
  const env = {
    ...testbed.cluster.env,
    ...(testbed.second && {
      ...toCopyEnv(testbed.second.storage.env),
      BACKUP_COPY_STORE: testbed.second.storage.env.BACKUP_STORE ?? '',
    }),
    ...testbed.storage.env,
    ...settings.env,
    // Either of two runs can be the later one. It must not prune the other's backup before that was checked.
    ...(planned.some(({ fault }) => fault.startsRun) && { BACKUP_KEEP_LAST: '50' }),
    ...clock?.env,
  };
  const busyness = watchCpuStarvation();
  const began = Date.now();
  await using job = await startJob(env, { timeoutMs: RUN_TIMEOUT_MS, args: incident ? ['guard'] : [] });
  const guards = incident ? runOtherGuards(env, random) : [];
  const attempt: Attempt = { testbed, job, env, clock, others: [], signals: [] };
  const injected = await inject(planned, attempt);
  const result = await job.finished;
  const others: JobResult[] = await Promise.all(guards);
  for (const other of attempt.others) others.push(await other.finished);
  const ended = Date.now();
  const run = {
    settings,
    began,
    ended,
    result,
    others,
    injected,
    signals: attempt.signals,
    wasBusy: busyness.wasBusy(),
  };
  await healMembers(testbed);
  const repeated =
    incident === 'stays full' ? await checkStaysFull(testbed, { ...env, ...testbed.cluster.env }) : [];
  await freeSpace(testbed);
  return { run, faults: [...repeated, ...(await checkInvariants(testbed, run))] };
}
