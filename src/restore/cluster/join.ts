import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Failure } from '../../errors.ts';
import type { ClusterMember } from '../../etcd/admin.ts';
import { accessDeniedError, toEtcdError } from '../../etcd/errors.ts';
import { getSystemCode } from '../../util/fs.ts';
import { readMemberData } from '../data/member-data.ts';
import {
  findSelf,
  formatMembers,
  hasQuorum,
  listClientUrls,
  type RunningCluster,
  toPeer,
} from '../plan/members.ts';
import { copyOwnership, DATA, NEW } from '../data/swap.ts';
import { createEmptyWal } from '../data/wal.ts';
import type { Health } from '../host/health.ts';
import type { JoinJournal } from '../journal.ts';
import { prepareJoin } from '../k3s.ts';
import type { Target } from '../target.ts';
import { tryWrite, withClient } from './client.ts';
import { hasNotice } from './old-cluster.ts';
import { listPeers } from '../plan/phases.ts';
import { readClusterVersion, SCRIPT_WAIT_MS, surveyPeers, waitForPeers } from './peers.ts';
import * as plan from '../plan/join.ts';

/** How long --start waits for the first node after --ticket. That node has already built its data. */
const TICKET_WAIT_MS = 5 * 60_000;

/**
 * Waits for a cluster to join, adds this node to it as a learner, and builds the new member's empty data. k3s does
 * the last two itself.
 * @throws Failure `unreachable` if no cluster accepts it in time
 */
export async function addMember(target: Target, from: JoinJournal): Promise<JoinJournal> {
  const own = (await readMemberData(join(target.data, DATA))).data;
  let journal = from;
  const readStates = async (clusters: RunningCluster[]): Promise<plan.Destination[]> => {
    const found: plan.Destination[] = [];
    for (const cluster of plan.listJoinable(clusters, journal)) {
      const urls = listClientUrls(cluster);
      if (await hasNotice(target, urls, cluster.running)) continue;
      found.push({ cluster, state: await withClient(target, urls, (client) => client.readState()) });
    }
    return found;
  };
  const missing = await waitForPeers(target, from.ticket ? TICKET_WAIT_MS : SCRIPT_WAIT_MS, async () => {
    const { clusters } = await surveyPeers(target, listPeers(journal));
    return explainRefusal(
      plan.adviseOnRefusal(target.member, plan.listJoinable(clusters, journal)),
      async () => {
        const found =
          plan.findReservedPlace(target.member, clusters) ??
          plan.chooseCluster(
            target.member,
            journal,
            clusters,
            await readStates(clusters),
            own?.revision ?? 0,
          );
        if (typeof found === 'string') return found;
        const { cluster, state } = found;
        await checkVersion(target, cluster);
        const old = findSelf(target.member, state.members);
        const { clusterId, revision } = state;
        const isRejoin = plan.isRejoining(journal, old, clusterId === own?.clusterId && !target.k3s);
        // Recorded first, so that --undo finds a learner whose response was lost.
        journal = await target.record({ ...journal, clusterId, revision, isRejoin });
        if (target.k3s) {
          if (old !== undefined)
            await withClient(target, listClientUrls(cluster), (client) => client.removeMember(old.id));
          target.note(`joining the cluster of ${formatMembers(cluster.running)}`);
          await prepareJoin(target, target.k3s, cluster);
          return undefined;
        }
        const memberId =
          hasQuorum(cluster) || old === undefined ? await replaceMember(target, cluster, old) : old.id;
        const built = join(target.work, NEW);
        await rm(built, { recursive: true, force: true });
        await createEmptyWal(built, { clusterId, memberId });
        await copyOwnership(target, dirname(built));
        return undefined;
      },
    );
  });
  if (missing !== undefined)
    throw new Failure('unreachable', 'restore-not-ready', `this node has not joined a cluster: ${missing}`);
  return journal;
}

/** The new member starts as a learner, which cannot affect the quorum. @returns its ID */
const replaceMember = (
  target: Target,
  cluster: RunningCluster,
  old: ClusterMember | undefined,
): Promise<string> =>
  withClient(target, listClientUrls(cluster), async (client) => {
    if (old !== undefined) await client.removeMember(old.id);
    const id = await client.addLearner(toPeer(target.member).peerUrls);
    target.note(`joining the cluster of ${formatMembers(cluster.running)} as a learner`);
    return id;
  });

/** @throws Failure `refused` if etcd on this node is too old for the cluster */
export async function checkVersion(target: Target, { running: [peer] }: RunningCluster): Promise<void> {
  plan.refuseOldMember(target.member.version, peer && (await readClusterVersion(target, peer)));
}

/** etcd refuses a change of members while another one settles. @returns its reason, so that the caller can retry */
async function explainRefusal(
  advice: string,
  attempt: () => Promise<string | undefined>,
): Promise<string | undefined> {
  try {
    return await attempt();
  } catch (error) {
    if (getSystemCode(error) !== undefined) throw error;
    const refusal = toEtcdError(error);
    if (refusal.code === 'access') throw accessDeniedError('the cluster to join', refusal);
    return `the cluster has not accepted this member yet (${refusal.message}). etcd adds one learner at a time, and only after all members have been up for 5 s. ${advice}`;
  }
}

/** The running members' views of the cluster that this node joins. */
const surveyJoined = async (target: Target, journal: JoinJournal): Promise<RunningCluster[]> =>
  (await surveyPeers(target, listPeers(journal))).clusters.filter(({ id }) => id === journal.clusterId);

/** Finds this node's member in the cluster that it joins, and the client URLs of that cluster. */
function findJoined({ member }: Target, views: readonly RunningCluster[]) {
  for (const cluster of views) {
    const self = findSelf(member, cluster.members);
    if (self) return { ...self, urls: listClientUrls(cluster) };
  }
  return undefined;
}

/** Tries to promote this member. etcd refuses until the learner has caught up. */
export async function promoteMember(target: Target, journal: JoinJournal): Promise<Health> {
  const views = await surveyJoined(target, journal);
  const self = findJoined(target, views);
  if (!self) {
    // k3s cannot add itself while the cluster is down, or has another learner.
    const awaitsPeers = views.every(({ members }) => members.some(({ isLearner }) => isLearner));
    return { isHealthy: false, detail: 'no running member of the cluster lists this member', awaitsPeers };
  }
  try {
    if (self.isLearner) await withClient(target, self.urls, (client) => client.promoteMember(self.id));
    return { isHealthy: true, detail: '' };
  } catch (error) {
    return { isHealthy: false, detail: toEtcdError(error).message };
  }
}

/** Removes the member that an unfinished join has added. A learner that stays would block every other join. */
export async function leaveCluster(target: Target, journal: JoinJournal): Promise<void> {
  const self = findJoined(target, await surveyJoined(target, journal));
  if (self === undefined || (journal.phase === 'add' && !self.isLearner)) return;
  if (!(await tryWrite(target, self.urls, (client) => client.removeMember(self.id))))
    target.note(`the cluster still lists this member. To remove it: etcdctl member remove ${self.id}`);
}
