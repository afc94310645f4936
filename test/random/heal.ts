import { stat } from 'node:fs/promises';
import type { Member } from '../support/etcd/member.ts';
import { removeMember, getNextVersion } from './faults/members.ts';
import { BALLAST, changeAsOtherClient } from './faults/other-clients.ts';
import { callMember, listRunningMembers, type Testbed } from './testbed.ts';

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** Repairs the cluster as an operator would after a failed run, so that every member is running and healthy. */
export async function healMembers(testbed: Testbed): Promise<void> {
  const { cluster, clients, peers, calls, shape } = testbed;
  for (const proxy of calls.values()) proxy.reset();
  for (const proxy of [...clients.values(), ...peers.values()]) await proxy.reset();
  for (const member of cluster.members) member.resume();
  for (const member of testbed.strays) await member.kill();
  await startAll(testbed);
  // One of them may have been the leader, and without one no member can be removed.
  if (testbed.strays.size > 0) await cluster.leader();
  for (const member of testbed.strays) await removeMember(testbed, member);
  await finishUpgrade(testbed);
  for (const member of await findSurplusMembers(testbed)) await removeMember(testbed, member);
  const { version = shape.version } = cluster.members[0] ?? {};
  while (cluster.members.length < shape.size) await cluster.addMember({ version });
  await cluster.waitHealthy();
}

/** Starts all stopped members, except those that were added and never started. */
async function startAll({ cluster, strays }: Testbed): Promise<void> {
  for (const member of cluster.members) {
    if (member.running || strays.has(member)) continue;
    const hasData = await stat(member.dataDir).then(
      () => true,
      () => false,
    );
    if (hasData) await member.start({ wait: false });
  }
}

async function finishUpgrade({ cluster }: Testbed): Promise<void> {
  const isOld = (member: Member) => cluster.members.some((other) => other.version === getNextVersion(member));
  for (const member of cluster.members.filter(isOld)) {
    const version = getNextVersion(member);
    if (version === undefined || !member.running) continue;
    await member.stop();
    await member.start({ version });
  }
}

/** Lists the members to remove: learners, members that never started, and surplus ones. */
async function findSurplusMembers({ cluster, shape }: Testbed): Promise<Member[]> {
  const voters: Member[] = [];
  for (const member of cluster.members) {
    if (!member.running) continue;
    await waitForResponse(member);
    if (!(await member.status()).isLearner) voters.push(member);
  }
  const kept = new Set(voters.slice(0, shape.size));
  return cluster.members.filter((member) => !kept.has(member));
}

/** Waits for any response, because a learner is never healthy. */
async function waitForResponse(member: Member): Promise<void> {
  for (let attempts = 0; attempts < 200; attempts += 1) {
    const status = await member.status(500).catch(() => undefined); // it has just begun to start
    if (status !== undefined && status.leaderId !== '0') return;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error(`${member.name} did not come back\n${await member.log()}`);
}

/** Removes what filled the database, and its alarm. */
export async function freeSpace(testbed: Testbed): Promise<void> {
  const [first] = listRunningMembers(testbed);
  if (first === undefined) return;
  const { alarms } = await callMember(testbed, first, 'maintenance/alarm', { action: 'GET' });
  const range = { key: base64(BALLAST), range_end: base64(BALLAST.replace(/\/$/, '0')) };
  const { deleted } = await callMember(testbed, first, 'kv/deleterange', range);
  if (alarms === undefined && deleted === undefined) return;
  const { revision } = await first.status();
  for (const member of listRunningMembers(testbed)) {
    await changeAsOtherClient(testbed, { kind: 'compaction', revision }, () =>
      callMember(testbed, member, 'kv/compaction', { revision: String(revision), physical: true }),
    );
    await changeAsOtherClient(testbed, { kind: 'defragmentation', member: member.name }, () =>
      callMember(testbed, member, 'maintenance/defragment'),
    );
  }
  if (!Array.isArray(alarms)) return;
  for (const { memberID } of alarms)
    await callMember(testbed, first, 'maintenance/alarm', {
      action: 'DEACTIVATE',
      alarm: 'NOSPACE',
      memberID,
    });
}
