import { fillRevisions } from '../support/etcd/fill.ts';
import { loseWrites } from '../support/etcd/lost-data.ts';
import { startJob } from '../support/process/run-job.ts';
import { getReport } from '../support/run/report.ts';
import type { Random } from '../support/util/random.ts';
import { watchCpuStarvation } from './cpu-starvation.ts';
import { describeFault, planFaults } from './faults.ts';
import { inject } from './inject.ts';
import { pickSettings } from './shape.ts';
import { readStoredBackups } from './stored-backups.ts';
import { callMember, type Testbed } from './testbed.ts';

/**
 * Makes a member lose writes, and runs the job with random faults. The cluster is of no use afterwards.
 * @returns the violated invariants
 */
export async function checkDivergedMember(testbed: Testbed, random: Random): Promise<string[]> {
  const { cluster, shape, storage, ledger, backups } = testbed;
  const odd = random.pick(await cluster.followers());
  await loseWrites(odd, () => fillRevisions(cluster, 20 + random.below(200), { keys: 10 }));
  const other = random.pick(cluster.members.filter((member) => member !== odd));
  const { revision } = await other.status();
  if (random.next() < 0.7) await callMember(testbed, other, 'kv/compaction', { revision });

  const planned = planFaults(shape, random).filter(
    ({ name, fault }) => !fault.changesMembers && !fault.startsRun && name !== 'clock set',
  );
  const env = { ...cluster.env, ...storage.env, ...pickSettings(random).env };
  const busyness = watchCpuStarvation();
  await using job = await startJob(env, { timeoutMs: 300_000 });
  const injected = await inject(planned, { testbed, job, env, clock: undefined, others: [], signals: [] });
  const result = await job.finished;
  const codes = result.report ? getReport(result).problemCodes : [];
  console.log(`with a diverged member, the run ended with ${result.code ?? result.signal}: ${codes.join()}`);

  const isQuiet = !busyness.wasBusy() && injected.every(({ begun }) => !begun);
  const known = new Set(backups.values());
  const faults = [
    ...(await readStoredBackups(storage, ledger, backups))
      .filter((one) => !known.has(one))
      .filter(({ manifest }) => manifest.member.id === odd.id && manifest.problems.length === 0)
      .map(({ manifest }) => `${manifest.name} is of the diverged ${odd.name}, and records no problem`),
    ...(isQuiet && !codes.includes('members-differ') ? [`the diverged ${odd.name} was not found`] : []),
  ];
  return faults.length > 0 ? [...planned.map(describeFault), ...faults] : [];
}
