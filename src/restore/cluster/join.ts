import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Failure } from '../../errors.ts';
import type { ClusterMember, MemberState } from '../../etcd/admin.ts';
import { accessDeniedError, toEtcdError } from '../../etcd/errors.ts';
import { explainUnsupportedVersion } from '../../etcd/versions.ts';
import { getSystemCode } from '../../util/fs.ts';
import { isAtLeast } from '../data/etcdutl.ts';
import { readMemberData } from '../data/member-data.ts';
import { formatMembers, isSameMember, toPeer } from '../data/members.ts';
import { copyOwnership, DATA, NEW } from '../data/swap.ts';
import { createEmptyWal, REPLAY_CLUSTER_ID } from '../data/wal.ts';
import type { Health } from '../host/health.ts';
import type { JoinJournal } from '../journal.ts';
import type { Target } from '../target.ts';
import { tryWithClient, withClient } from './client.ts';
import { hasNotice, listPeers } from './old-cluster.ts';
import {
  hasQuorum,
  listClientUrls,
  type RunningCluster,
  readClusterVersion,
  SCRIPT_WAIT_MS,
  surveyPeers,
  waitForPeers,
} from './peers.ts';

/** Every restored cluster has a higher revision (see `chooseRevision`), and no other cluster gets there. */
const RESTORED_REVISION = 1e12;
/** How long --start waits for the first node after --ticket. That node has already built its data. */
const TICKET_WAIT_MS = 5 * 60_000;

const findSelf = ({ member }: Target, members: readonly ClusterMember[]): ClusterMember | undefined =>
  members.find((one) => isSameMember(one, toPeer(member)));

/**
 * Waits for a cluster to join, adds this node to it as a learner, and builds the new member's empty data.
 * @throws Failure `unreachable` if no cluster accepts it in time
 */
export async function addMember(target: Target, from: JoinJournal): Promise<JoinJournal> {
  const own = (await readMemberData(join(target.data, DATA))).data;
  let journal = from;
  const missing = await waitForPeers(target, from.ticket ? TICKET_WAIT_MS : SCRIPT_WAIT_MS, async () => {
    const { clusters } = await surveyPeers(target, listPeers(journal));
    return explainRefusal(async () => {
      const found =
        findReservedPlace(target, clusters) ??
        (await chooseCluster(target, journal, clusters, own?.revision ?? 0));
      if (typeof found === 'string') return found;
      const { cluster, state } = found;
      await checkVersion(target, cluster);
      const old = findSelf(target, state.members);
      const wasVoter = old !== undefined && !old.isLearner && old.clientUrls.length > 0;
      const isRejoin =
        !from.ticket && (journal.isRejoin === true || state.clusterId === own?.clusterId || wasVoter);
      // Recorded first, so that --undo finds a learner whose response was lost.
      journal = await target.record({
        ...journal,
        clusterId: state.clusterId,
        revision: state.revision,
        isRejoin,
      });
      const memberId =
        hasQuorum(cluster) || old === undefined ? await replaceMember(target, cluster, old) : old.id;
      const built = join(target.work, NEW);
      await rm(built, { recursive: true, force: true });
      await createEmptyWal(built, { clusterId: state.clusterId, memberId });
      await copyOwnership(target, dirname(built));
      return undefined;
    });
  });
  if (missing !== undefined)
    throw new Failure('unreachable', 'restore-not-ready', `this node has not joined a cluster: ${missing}`);
  return journal;
}

interface Destination {
  cluster: RunningCluster;
  state: Omit<MemberState, 'memberId'>;
}

/** A first node with a journal of format 1 lists this member already, and has no quorum without it. */
function findReservedPlace(target: Target, clusters: readonly RunningCluster[]): Destination | undefined {
  const cluster = clusters.find((one) => {
    const self = findSelf(target, one.members);
    return !hasQuorum(one) && self?.name && self.clientUrls.length === 0;
  });
  if (cluster?.id === undefined) return undefined;
  return { cluster, state: { clusterId: cluster.id, revision: 0, members: cluster.members, alarms: [] } };
}

/** @returns the cluster with the highest revision among those that this node may join, or what is missing */
async function chooseCluster(
  target: Target,
  journal: JoinJournal,
  clusters: readonly RunningCluster[],
  ownRevision: number,
): Promise<Destination | string> {
  const { isHostGiven, acceptsOlder, ticket, oldClusterId } = journal;
  const candidates: Destination[] = [];
  let skipped: string | undefined;
  for (const cluster of clusters.filter(
    (one) => ![undefined, oldClusterId, REPLAY_CLUSTER_ID].includes(one.id) && hasQuorum(one),
  )) {
    const urls = listClientUrls(cluster);
    if (await hasNotice(target, urls, cluster.running)) continue;
    const state = await withClient(target, urls, (client) => client.readState());
    // Members that lost their data can have started an empty cluster by themselves.
    const isNamed = isHostGiven && clusters.length === 1;
    const isPlausible = state.members.length > 1 || state.revision > RESTORED_REVISION || isNamed;
    const isNewer = state.revision >= ownRevision || (isNamed && acceptsOlder);
    const isWanted = ticket ? state.revision >= ticket.bumpRevision : isPlausible && isNewer;
    if (isWanted) candidates.push({ cluster, state });
    else
      skipped = `the cluster on ${formatMembers(cluster.running)} has only revision ${state.revision}; to join it anyway, use --join HOST --replace-healthy`;
  }
  const [best] = candidates.toSorted((a, b) => b.state.revision - a.state.revision);
  if (best === undefined) {
    const problem = skipped ?? clusters.find((one) => one.problem !== undefined)?.problem;
    return (
      `no restored etcd runs on ${formatMembers(listPeers(journal))} yet${problem ? ` (${problem})` : ''}. ` +
      `Run etcd-upkeep restore${ticket ? ' --start' : ''} on one node`
    );
  }
  // The first node clears inherited alarms after it has freed the space: an earlier learner would copy the full database.
  // If CORRUPT names another member, this one has the good data.
  const { members, alarms } = best.state;
  const others = members.filter((member) => member !== findSelf(target, members));
  const alarm = alarms.find(
    ({ type, memberId }) =>
      members.length === 1 || (type === 'CORRUPT' && others.some(({ id }) => id === memberId)),
  );
  return alarm ? `the cluster of ${formatMembers(best.cluster.running)} has the alarm ${alarm.type}` : best;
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
  const { version } = target.member;
  const [major, minor] = (peer && (await readClusterVersion(target, peer)))?.split('.') ?? [];
  // An older cluster has no learners: it would add a voting member, and could lose its quorum.
  const unsupported = explainUnsupportedVersion(version ?? '');
  if (unsupported !== undefined)
    throw new Failure('refused', 'restore-version-mismatch', `this node cannot join: ${unsupported}`);
  if (version === undefined || minor === undefined || isAtLeast(version, Number(major), Number(minor)))
    return;
  throw new Failure(
    'refused',
    'restore-version-mismatch',
    `etcd on this node is ${version}, and the cluster runs ${major}.${minor}: an older etcd cannot join it. Use a ${major}.${minor} image in the etcd manifest`,
  );
}

/** etcd refuses a change of members while another one settles. @returns its reason, so that the caller can retry */
async function explainRefusal(attempt: () => Promise<string | undefined>): Promise<string | undefined> {
  try {
    return await attempt();
  } catch (error) {
    if (getSystemCode(error) !== undefined) throw error;
    const refusal = toEtcdError(error);
    if (refusal.code === 'access') throw accessDeniedError('the cluster to join', refusal);
    return `the cluster has not accepted this member yet (${refusal.message}). etcd adds one learner at a time, and only after all members have been up for 5 s`;
  }
}

async function findJoinedCluster(target: Target, journal: JoinJournal): Promise<RunningCluster | undefined> {
  const { clusters } = await surveyPeers(target, listPeers(journal));
  return clusters.find(
    ({ id, members }) => id === journal.clusterId && findSelf(target, members) !== undefined,
  );
}

/** Tries to promote this member. etcd refuses until the learner has caught up. */
export async function promoteMember(target: Target, journal: JoinJournal): Promise<Health> {
  const cluster = await findJoinedCluster(target, journal);
  const self = cluster && findSelf(target, cluster.members);
  if (cluster === undefined || self === undefined)
    return { isHealthy: false, detail: 'no running member of the cluster lists this member' };
  if (!self.isLearner) return { isHealthy: true, detail: '' };
  try {
    await withClient(target, listClientUrls(cluster), (client) => client.promoteMember(self.id));
    return { isHealthy: true, detail: '' };
  } catch (error) {
    return { isHealthy: false, detail: toEtcdError(error).message };
  }
}

/** Removes the member that an unfinished join has added. A learner that stays would block every other join. */
export async function leaveCluster(target: Target, journal: JoinJournal): Promise<void> {
  const cluster = await findJoinedCluster(target, journal);
  const self = cluster && findSelf(target, cluster.members);
  if (cluster === undefined || self === undefined || (journal.phase === 'add' && !self.isLearner)) return;
  const isRemoved = await tryWithClient(target, listClientUrls(cluster), async (client) => {
    await client.removeMember(self.id);
    return true;
  });
  if (!isRemoved)
    target.note(`the cluster still lists this member. To remove it: etcdctl member remove ${self.id}`);
}
