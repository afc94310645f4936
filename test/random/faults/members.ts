import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Member } from '../../support/etcd/member.ts';
import { restoreInto } from '../../support/etcd/restore-data.ts';
import type { EtcdVersion } from '../../support/tools/tools.ts';
import type { Fault } from '../fault.ts';
import { callMember, listRunningMembers, type Testbed } from '../testbed.ts';

const NEXT = new Map<EtcdVersion, EtcdVersion>([
  ['3.5', '3.6'],
  ['3.6', '3.7'],
]);

/** The version after a member's own. */
export const getNextVersion = ({ version }: Member): EtcdVersion | undefined => NEXT.get(version);

const hasSeveralMembers = ({ size }: { size: number }): boolean => size > 1;

/** Another fault may have started it. */
async function startAgain(member: Member): Promise<void> {
  if (!member.running) await member.start({ wait: false });
}

/** Removes a member permanently. */
export async function removeMember(testbed: Testbed, member: Member): Promise<void> {
  const { cluster, removed, strays } = testbed;
  strays.add(member); // if the response is lost, it is removed after the run
  await requestRemoval(testbed, member);
  await member.kill();
  strays.delete(member);
  cluster.members.splice(cluster.members.indexOf(member), 1);
  removed.push(member);
  await rm(member.dataDir, { recursive: true, force: true });
}

/** Tries one member after another, because a learner refuses, and an election can lose the request. */
async function requestRemoval(testbed: Testbed, { id, name }: Member): Promise<void> {
  const others = listRunningMembers(testbed).filter((member) => !testbed.strays.has(member));
  let cause: unknown;
  for (const other of [...others, ...others]) {
    try {
      await other.etcdctl('member', 'remove', id);
      return;
    } catch (error) {
      if (String(error).includes('member not found')) return;
      cause = error;
    }
  }
  throw new Error(`${name} could not be removed`, { cause });
}

export const MEMBER_FAULTS: Record<string, Fault> = {
  'member stopped': {
    async begin({ testbed }, random) {
      const member = random.pick(listRunningMembers(testbed));
      await member.stop();
      return () => startAgain(member);
    },
  },
  'member killed': {
    async begin({ testbed }, random) {
      const member = random.pick(listRunningMembers(testbed));
      await member.kill();
      return () => startAgain(member);
    },
  },
  'member paused': {
    async begin({ testbed }, random) {
      const member = random.pick(listRunningMembers(testbed));
      await member.pause();
      return () => member.resume();
    },
  },
  'member upgraded': {
    fits: ({ version, failPoints }) => version !== '3.7' && !failPoints,
    async begin({ testbed }, random) {
      const member = random.pick(listRunningMembers(testbed));
      const version = getNextVersion(member);
      if (version === undefined || testbed.cluster.members.some((other) => other.version !== member.version))
        return;
      await member.stop();
      await member.start({ version, wait: false });
    },
  },
  'member added': {
    changesMembers: true,
    async begin({ testbed }, random) {
      const { version = '3.6' } = testbed.cluster.members[0] ?? {};
      // A learner accepts no password, so there would be no way to see that it has started.
      const learner = random.next() < 0.4 && !testbed.shape.password;
      // A second member that is never started would cost a single-member cluster its quorum.
      const start = testbed.shape.size === 1 || random.next() < 0.7;
      await testbed.cluster.addMember({ version, learner, start });
    },
  },
  'member removed': {
    changesMembers: true,
    fits: hasSeveralMembers,
    begin: ({ testbed }, random) => removeMember(testbed, random.pick(listRunningMembers(testbed))),
  },
  'member restored alone': {
    changesMembers: true,
    fits: hasSeveralMembers,
    async begin({ testbed }, random) {
      const member = random.pick(listRunningMembers(testbed));
      const file = join(testbed.cluster.folder, 'restored.db');
      await member.etcdctl('snapshot', 'save', file);
      testbed.strays.add(member);
      await member.kill();
      await rm(member.dataDir, { recursive: true, force: true });
      const { name, dataDir, peerUrl, version } = member;
      const initialCluster = `${name}=${peerUrl}`;
      await restoreInto(file, version, { name, dataDir, peerUrl, initialCluster, token: 'restored' });
      await rm(file);
      await member.start({ wait: false });
    },
  },
  'leadership moved': {
    fits: hasSeveralMembers,
    async begin({ testbed }, random) {
      const leader = await testbed.cluster.leader();
      const target = random.pick(listRunningMembers(testbed).filter((member) => member !== leader));
      await callMember(testbed, leader, 'maintenance/transfer-leadership', {
        targetID: BigInt(`0x${target.id}`).toString(),
      });
    },
  },
};
