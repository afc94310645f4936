import { setTimeout as sleep } from 'node:timers/promises';
import type { Member } from '../support/etcd/member.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { LOCK_KEY } from '../support/run/lock.ts';
import type { EndedRun } from './ended-run.ts';
import { callMember, listRunningMembers, type Testbed } from './testbed.ts';
import { WRITER_PREFIX } from './writer.ts';

/** Longer than any lease of a run or a thief, also after an election, which renews it. */
const LEASE_TIMEOUT_MS = 20_000;
const POLL_MS = 100;

/** Returns the violations after a run: lost data, members that differ, or something left behind. */
export async function checkFinalState(testbed: Testbed, run: EndedRun): Promise<string[]> {
  return [
    ...testbed.ledger.losses.splice(0),
    ...(await findLostWrites(testbed)),
    ...(await compareHashes(testbed)),
    ...(await findLeftovers(testbed, run)),
  ];
}

async function findLostWrites({ cluster, ledger }: Testbed): Promise<string[]> {
  // Writes that happen while the keys are read are not checked.
  const before = new Map(ledger.at(Number.POSITIVE_INFINITY));
  const found = await readKeys(cluster, WRITER_PREFIX);
  const values = new Map([...found].map(([key, { value }]) => [key, value]));
  return ledger.findFaults(values, before);
}

/** Compares the members' hashes of all keys at one revision. */
async function compareHashes(testbed: Testbed): Promise<string[]> {
  const members = listRunningMembers(testbed);
  const [first] = members;
  if (members.length < 2 || first === undefined) return [];
  const { revision } = await first.status();
  const hashes = await Promise.all(members.map((member) => readHash(testbed, member, revision)));
  const [one = ''] = hashes;
  return hashes.every((hash) => hash === one)
    ? []
    : [`the members differ at ${revision}: ${hashes.join(', ')}`];
}

async function readHash(testbed: Testbed, member: Member, revision: number): Promise<string> {
  for (let attempts = 0; ; attempts += 1) {
    try {
      const response = await callMember(testbed, member, 'maintenance/hashkv', {
        revision: String(revision),
      });
      return `${String(response.hash)} since ${String(response.compact_revision)}`;
    } catch (error) {
      if (attempts > 50) throw error;
      await sleep(POLL_MS); // it has not applied that revision yet
    }
  }
}

async function findLeftovers(testbed: Testbed, run: EndedRun): Promise<string[]> {
  const [member] = listRunningMembers(testbed);
  if (member === undefined) return ['no member runs'];
  const deadline = performance.now() + LEASE_TIMEOUT_MS;
  const key = Buffer.from(LOCK_KEY).toString('base64');
  let left: unknown[];
  do {
    const { kvs = [] } = await callMember(testbed, member, 'kv/range', { key });
    const { leases = [] } = await callMember(testbed, member, 'lease/leases');
    left = [kvs, leases].flat();
    if (left.length === 0) break;
    await sleep(POLL_MS);
  } while (performance.now() < deadline);
  // Roles do not expire: the next undisturbed run deletes them.
  const isUndisturbed =
    run.result.code === 0 && run.injected.length === 0 && !run.settings.incident && !run.wasBusy;
  if (isUndisturbed)
    left.push(...((await testbed.cluster.etcdctl('role', 'list')).match(/^etcd-upkeep.*/gm) ?? []));
  return [
    ...(left.length > 0 ? [`the lock or a lease is left: ${JSON.stringify(left)}`] : []),
    ...(await checkUnfinishedFiles(testbed, run)),
  ];
}

/** A run that was killed, or lost its store, may leave a file. The next run that makes a backup removes it first. */
async function checkUnfinishedFiles(
  testbed: Testbed,
  { signals, injected, result }: EndedRun,
): Promise<string[]> {
  const mayLeave = signals.includes('SIGKILL') || injected.some(({ name }) => name.includes('store'));
  const hasBackup = result.report?.backup !== undefined;
  const files = await testbed.storage.leftovers();
  const known = testbed.leftovers;
  const unexpected = files.filter((file) => !known.has(file) || (known.get(file) && hasBackup));
  const areOld = await testbed.storage.ageLeftovers();
  testbed.leftovers = new Map(files.map((file) => [file, areOld]));
  return mayLeave || unexpected.length === 0 ? [] : [`files are left in the store: ${unexpected.join(', ')}`];
}
