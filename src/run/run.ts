import { openStore } from '../storage/open.ts';
import { compareBeforeBackup } from './comparison.ts';
import { followPlan, type Run, type RunContext } from './context.ts';
import { type Gate, openGate } from './gate.ts';
import { warnOfGoneNodes } from './gone-nodes.ts';
import { announceBackup } from './loss.ts';
import { warnIfStillFull } from './nearly-full.ts';
import { decideCompactionNow } from './plan/compact.ts';
import type { RunConfig } from './plan/decision.ts';
import type { ChangingStep } from './plan/steps.ts';
import { Planner } from './planner.ts';
import { previewRun } from './preview.ts';
import { needsRepeat } from './repeat.ts';
import { warnOfSmallStore } from './space/warn.ts';
import { backUp } from './steps/backup.ts';
import { compact, compactEveryMember } from './steps/compact.ts';
import { defragment } from './steps/defragment.ts';
import { deleteExpendable } from './steps/delete-expendable.ts';
import { decideDisarmNow, disarm } from './steps/disarm.ts';
import { inspectCluster, readCluster, recordFinalSizes } from './steps/inspect.ts';
import { lockCluster } from './steps/lock.ts';
import { prune } from './steps/prune.ts';
import { collectStatistics } from './steps/statistics.ts';
import { writeMark } from './timeline.ts';

/** Runs the job. Its results and errors go to the recorder. */
export async function runJob(config: RunConfig, context: RunContext): Promise<void> {
  const { recorder } = context;
  recorder.recordConfig(config);
  await runWithLock(config, context).catch((error: unknown) => recorder.recordError(error));
  warnIfStillFull(config, context);
  // The lock is released by now: neither the cluster nor another run waits for the second store.
  if (config.backup.copy) {
    const { copyToSecondStore } = await import('./steps/copy.ts');
    await recorder.runUnreported('copy', () => copyToSecondStore(config, context));
  }
}

/** Inspects, plans and locks the cluster, and runs the other steps. A step that throws ends its pass. */
async function runWithLock(config: RunConfig, context: RunContext): Promise<void> {
  const { recorder, signal } = context;
  const inspected = await recorder.runStep('inspect', () => inspectCluster(config, context));
  using client = inspected.client;
  const clusterName = config.clusterName ?? client.id;
  if (config.dryRun) {
    await previewRun(config, context, inspected);
    const store = await openStore(config.backup.store, clusterName, signal);
    await warnOfGoneNodes({ ...context, ...inspected, config, clusterName, store });
    return await warnOfSmallStore({ store, config, cluster: inspected.cluster, recorder });
  }

  const first = new Planner(client, inspected.cluster, config, recorder);
  const { lock, hasWaited } = await recorder.runStep('lock', () => lockCluster(client, config, context));
  if (lock === undefined) return; // The run that holds the lock has stored the backup.
  const planAgain = async (): Promise<Planner> =>
    new Planner(client, await readCluster(config, client, signal), config, recorder);
  const runPass = async (getPlanner: () => Planner | Promise<Planner>): Promise<void> => {
    try {
      const planner = await getPlanner();
      const store = await openStore(config.backup.store, clusterName, signal);
      await runSteps(followPlan(planner, { ...context, config, client, clusterName, lock, store }));
    } catch (error) {
      recorder.recordError(error);
    }
    await recordFinalSizes(client, context);
  };
  try {
    // If another run was in progress, it may have changed the cluster.
    await runPass(hasWaited ? planAgain : () => first);
    if (!signal.aborted && needsRepeat(recorder.state, config))
      await recorder.repeat(() => runPass(planAgain));
  } finally {
    await lock.release();
  }
}

/** The steps under the lock, in the order of `STEPS`. */
async function runSteps(run: Run): Promise<void> {
  const { config, recorder } = run;
  await recorder.runUnreported('compare', () => compareBeforeBackup(run));
  const { guarantee, losses } = await recorder.runStep('backup', () => backUp(run));
  await warnOfGoneNodes(run);
  const isAnnounced = await announceBackup(run, guarantee);
  const isMarked = await writeMark(run);
  await recorder.tryPlanned('prune', run.plan.steps.prune, () => prune(run, guarantee, losses));
  await warnOfSmallStore({ ...run, losses }, guarantee);
  await recorder.runUnreported('statistics', () => collectStatistics(run));
  if (config.isBackupOnly || guarantee === undefined) return recorder.recordUnchanged(run.plan);

  const gate = (step: ChangingStep): Gate => openGate(step, run, guarantee);
  const compaction = decideCompactionNow(run.plan.steps.compact, config);
  await recorder.runPlanned('compact', compaction, () => compact(run, gate('compact'), losses));
  await recorder.runUnreported('delete-expendable', () =>
    deleteExpendable(run, gate('delete-expendable'), compactEveryMember),
  );
  await recorder.runPlanned('defragment', run.plan.steps.defragment, () =>
    defragment(run, gate('defragment')),
  );
  await recorder.runPlanned('disarm', await decideDisarmNow(run), () => disarm(run, gate('disarm')));
  if (!isAnnounced) await announceBackup(run, guarantee); // NOSPACE may be disarmed now.
  if (!isMarked) await writeMark(run);
}
