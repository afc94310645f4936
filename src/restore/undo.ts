import { join } from 'node:path';
import { Failure } from '../errors.ts';
import { leaveCluster } from './cluster/join.ts';
import { listPeers } from './cluster/old-cluster.ts';
import {
  hasQuorum,
  listVoters,
  mergePeers,
  type RunningCluster,
  surveyPeers,
  waitForPeers,
} from './cluster/peers.ts';
import { type MemberData, readMemberData } from './data/member-data.ts';
import { formatMembers, isSameMember } from './data/members.ts';
import { DATA, hasOldData, listOldData, nameUndoneData, swapBack } from './data/swap.ts';
import { launchEtcd, startAll, startApiServer, startEtcd, stopControlPlane } from './host/control-plane.ts';
import { exists, listDirectory } from './host/files.ts';
import { type Journal, removeRemains, removeWork } from './journal.ts';
import type { Target } from './target.ts';

/** How long a script waits for the same command on the other nodes. */
const UNDO_WAIT_MS = 15_000;

export interface UndoResult {
  /** The name that the restored data has now. Undefined if it was never in use. */
  restored: string | undefined;
  /**
   * - `running`: etcd is ready on the old data, or was never stopped.
   * - `no-data`: there was no old data, so etcd stays stopped.
   * - `removed`: etcd was started, but its cluster has replaced the old member.
   * - `blocked`: etcd stays stopped, because two clusters could accept writes.
   */
  state: 'running' | 'no-data' | 'removed' | 'blocked';
  blocker?: string;
}

/** The journal of the last restore. For an earlier one, only its old data is left, and that is enough. */
export async function findUndoable(target: Target): Promise<Journal | undefined> {
  const oldData = (await listOldData(target.data)).at(-1);
  if (target.getJournal() !== undefined || oldData === undefined) return target.getJournal();
  const startedAt = new Date().toISOString();
  // A join's journal is the one that needs no other field.
  return {
    format: 2,
    method: 'join',
    phase: 'done',
    backup: 'an earlier restore',
    startedAt,
    oldData,
    afterwards: [],
  };
}

/** Goes back to the old data, from any phase. */
export async function undoRestore(target: Target, from: Journal): Promise<UndoResult> {
  const { data, note, record } = target;
  // Nothing is changed during the build of a backup, but the restore that this one replaced can have stopped pods.
  const hasStopped = from.method === 'from-member' || (await listDirectory(target.node.stopped)).length > 0;
  if (from.phase === 'build' && !hasStopped) {
    await removeWork(data);
    return { restored: undefined, state: (await exists(join(data, DATA))) ? 'running' : 'no-data' };
  }
  const journal =
    from.phase === 'restart'
      ? from
      : await record({ ...(await putOldDataBack(target, from)), phase: 'restart' });
  const restored = (await exists(join(data, nameUndoneData(journal)))) ? nameUndoneData(journal) : undefined;
  await removeRemains(data);
  if (!(await exists(join(data, DATA)))) {
    await removeWork(data);
    return { restored, state: 'no-data' };
  }
  const old = (await readMemberData(join(data, DATA))).data;
  let clusters: RunningCluster[] = [];
  const blocker = await waitForPeers(target, UNDO_WAIT_MS, async () => {
    ({ clusters } = await surveyPeers(target, mergePeers(old?.members ?? [], listPeers(journal))));
    return old && describeBlocker(old, clusters);
  });
  if (blocker !== undefined) return { restored, state: 'blocked', blocker };

  note('starting etcd and the API server on the old data');
  await startAll(target);
  const isRemoved =
    journal.method === 'join' &&
    journal.isRejoin === true &&
    journal.clusterId === (old?.clusterId ?? journal.clusterId) &&
    !clusters.some(({ members }) => members.some(({ id }) => id === old?.memberId));
  if (isRemoved) await launchEtcd(target);
  // While there is earlier old data, the journal stays until the end: a repeated --undo must not go back a second time.
  if ((await listOldData(data)).length === 0) await removeWork(data);
  if (!isRemoved) {
    const advice = 'If the old data is damaged, restore another backup: etcd-upkeep restore NAME';
    if (listPeers(journal).length > 0)
      note('etcd needs a majority of the old members: run --undo on the other nodes too');
    await startEtcd(target, undefined, advice);
    await startApiServer(target, advice);
  }
  await removeWork(data);
  return { restored, state: isRemoved ? 'removed' : 'running' };
}

async function putOldDataBack(target: Target, journal: Journal): Promise<Journal> {
  const { node, data, note, record } = target;
  // Restored data that nobody has accepted need not stay in place if there was nothing before it.
  const isInUse = journal.phase === 'look' ? !journal.hadNoData : ['clean', 'done'].includes(journal.phase);
  if (isInUse && !(await hasOldData(target, journal)))
    throw new Failure(
      'refused',
      'restore-nothing-to-do',
      `there is no old data in ${node.toHostPath(data)} to go back to: there was none, or it was removed. For another ` +
        `backup, ${journal.phase === 'done' ? '' : 'first run etcd-upkeep restore --accept, and then '}run etcd-upkeep ` +
        'restore NAME --replace-healthy',
    );
  // Before the stop: in a cluster of two, the removal needs this member's vote.
  if (journal.method === 'join' && ['add', 'swap', 'start'].includes(journal.phase))
    await leaveCluster(target, journal);
  const undoing = await record({ ...journal, phase: 'undo' });
  note('stopping the control plane of this node');
  await stopControlPlane(target);
  await swapBack(target, undoing);
  return undoing;
}

/**
 * Names a cluster that could accept writes beside the old one. If both have the same voting nodes, only one of them can have
 * a majority, so the nodes can go back one by one.
 */
function describeBlocker(old: MemberData, clusters: readonly RunningCluster[]): string | undefined {
  const voters = listVoters(old.members);
  const hasSameVoters = ({ members }: RunningCluster): boolean =>
    listVoters(members).length === voters.length &&
    listVoters(members).every((member) => voters.some((voter) => isSameMember(member, voter)));
  const rival = clusters.find(
    (cluster) => cluster.id !== old.clusterId && hasQuorum(cluster) && !hasSameVoters(cluster),
  );
  return (
    rival &&
    `${formatMembers(rival.running)} can accept writes in another cluster. Run etcd-upkeep restore --undo there, or join that cluster with etcd-upkeep restore --join`
  );
}
