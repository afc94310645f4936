import { setTimeout as sleep } from 'node:timers/promises';
import { fill } from '../support/etcd/fill.ts';
import type { Random } from '../support/util/random.ts';
import { type JobResult, runJob } from '../support/process/run-job.ts';
import { MIB } from '../support/util/units.ts';
import type { EndedRun } from './ended-run.ts';
import { BALLAST } from './faults/other-clients.ts';
import { freeSpace } from './heal.ts';
import type { Incident } from './shape.ts';
import type { Testbed } from './testbed.ts';
import { readStoredBackups } from './stored-backups.ts';

// A cluster at NOSPACE with a guard on each of three nodes. The faults of a run hit the first guard.

const args = ['guard'];

/** Values of 1 MiB leave so many free pages that a defragmentation would make room. */
const LIVE_VALUE_BYTES = MIB / 16;
/** On a busy machine, up to every second attempt stores too little. */
const MAX_ATTEMPTS = 20;

/** Writes until the cluster is at NOSPACE. For "stays full", the live values alone fill the quota. */
export async function fillCluster(testbed: Testbed, incident: Incident): Promise<void> {
  const { cluster, shape } = testbed;
  const bytes = 2 * shape.quotaBytes;
  const data =
    incident === 'stays full'
      ? { keys: bytes / LIVE_VALUE_BYTES, valueBytes: LIVE_VALUE_BYTES }
      : { keys: 1, valueBytes: MIB, overwrites: bytes / MIB };
  for (let attempts = 0; attempts < MAX_ATTEMPTS; attempts += 1) {
    await fill(cluster, { prefix: BALLAST, ...data }).catch(() => undefined); // it is full
    if (!/NOSPACE/.test(await cluster.etcdctl('alarm', 'list'))) continue;
    if (incident === 'full of history' || (await countLiveBytes(testbed)) >= shape.quotaBytes) return;
    // etcd checks the size of its last commit, so how much it accepts depends on when it commits.
    await freeSpace(testbed);
  }
  throw new Error('the cluster could not be filled');
}

async function countLiveBytes({ cluster }: Testbed): Promise<number> {
  const keys = await cluster.etcdctl('get', '--prefix', BALLAST, '--keys-only');
  return keys.split('\n').filter((key) => key.startsWith(BALLAST)).length * LIVE_VALUE_BYTES;
}

/** Runs two more guards, each at its own time and with its own list of endpoints. */
export function runOtherGuards(env: Record<string, string>, random: Random): Promise<JobResult>[] {
  return [1, 2].map(async () => {
    const endpoints = random.shuffle((env.ETCDCTL_ENDPOINTS ?? '').split(','));
    const listed = endpoints.slice(0, 1 + random.below(endpoints.length));
    await sleep(random.pick([0, 0, random.below(3_000)]));
    return runJob({ ...env, ETCDCTL_ENDPOINTS: listed.join(',') }, { args, timeoutMs: 300_000 });
  });
}

/** A guard without faults may need a run to finish the work of another, and one for what the clients deleted meanwhile. */
const MAX_RUNS = 3;

/** Checks that the guards stop repeating a useless run, and that one check after a deletion frees the cluster. */
export async function checkStaysFull(testbed: Testbed, env: Record<string, string>): Promise<string[]> {
  async function runCheck(): Promise<JobResult> {
    // A rescue deletes other rescue backups, and the checks need to know them all.
    await readStoredBackups(testbed.storage, testbed.ledger, testbed.backups);
    return runJob(env, { args });
  }
  let runs = 0;
  for (; runs <= MAX_RUNS && (await runCheck()).report !== undefined; runs += 1);
  const faults =
    runs > MAX_RUNS ? [`${runs} checks in a row started a run on a cluster that stays full`] : [];
  await testbed.cluster.etcdctl('del', '--prefix', BALLAST);
  const { stdout, stderr } = await runCheck();
  if (/NOSPACE/.test(await testbed.cluster.etcdctl('alarm', 'list')))
    faults.push(`the check after the deletion did not free the cluster: ${stdout}${stderr}`);
  return faults;
}

/** Returns the violations after the guards of an incident have ended. */
export function checkGuards(run: EndedRun): string[] {
  const { result, others, injected, settings, wasBusy } = run;
  const guards = [result, ...others];
  const crashes = guards.filter(({ code }) => code === 1 || code === 2);
  const faults = crashes.map(({ code, stdout, stderr }) => `a guard ended with ${code}: ${stdout}${stderr}`);
  if (wasBusy || injected.some(({ begun }) => begun)) return faults;
  const codes = guards.flatMap(({ report }) => (report === undefined ? [] : [report.exitCode])).join(', ');
  // At NOSPACE the clients still delete keys, which allows a second run.
  const expected = settings.incident === 'full of history' ? /^0$/ : /^5(, 5)?$/;
  if (!expected.test(codes)) faults.push(`without a fault, the runs of the guards ended with: ${codes}`);
  return faults;
}
