import { join } from 'node:path';
import { leaveCluster } from './cluster/join.ts';
import { listPeers } from './plan/rivals.ts';
import { mergePeers, type RunningCluster } from './plan/members.ts';
import { surveyPeers, waitForPeers } from './cluster/peers.ts';
import { readMemberData } from './data/member-data.ts';
import { DATA, hasOldData, listOldData, nameUndoneData, swapBack } from './data/swap.ts';
import {
  describeStop,
  launchEtcd,
  startAll,
  startApiServer,
  startEtcd,
  stopControlPlane,
} from './host/control-plane.ts';
import { exists, listDirectory } from './host/files.ts';
import { type Journal, removeRemains, removeWork } from './journal.ts';
import { finishJoin } from './k3s/join.ts';
import type { Target } from './target.ts';
import { describeBlocker, isMemberRemoved, needsOldData, noOldDataError } from './plan/undo.ts';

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
  const oldData = (await listOldData(target)).at(-1);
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
  const { data, home, note, record } = target;
  // Nothing is changed during the build of a backup, but the restore that this one replaced can have stopped pods.
  const hasStopped = from.method === 'from-member' || (await listDirectory(target.node.stopped)).length > 0;
  if (from.phase === 'build' && !hasStopped) {
    await removeWork(home);
    return { restored: undefined, state: (await exists(join(data, DATA))) ? 'running' : 'no-data' };
  }
  const journal =
    from.phase === 'restart'
      ? from
      : await record({ ...(await putOldDataBack(target, from)), phase: 'restart' });
  const restored = (await exists(join(home, nameUndoneData(journal)))) ? nameUndoneData(journal) : undefined;
  await removeRemains(home);
  if (!(await exists(join(data, DATA)))) {
    await removeWork(home);
    return { restored, state: 'no-data' };
  }
  const old = (await readMemberData(join(data, DATA))).data;
  let clusters: RunningCluster[] = [];
  const blocker = await waitForPeers(target, UNDO_WAIT_MS, async () => {
    ({ clusters } = await surveyPeers(target, mergePeers(old?.members ?? [], listPeers(journal))));
    return old && describeBlocker(old, clusters);
  });
  if (blocker !== undefined) return { restored, state: 'blocked', blocker };

  note(`starting etcd${target.pods.size > 0 ? ' and the API server' : ''} on the old data`);
  await startAll(target);
  const isRemoved = isMemberRemoved(journal, old, clusters);
  if (isRemoved) await launchEtcd(target);
  // While there is earlier old data, the journal stays until the end: a repeated --undo must not go back a second time.
  if ((await listOldData(target)).length === 0) await removeWork(home);
  if (!isRemoved) {
    const advice = 'If the old data is damaged, restore another backup: etcd-upkeep restore NAME';
    if (listPeers(journal).length > 0)
      note('etcd needs a majority of the old members: run --undo on the other nodes too');
    await startEtcd(target, undefined, advice);
    await startApiServer(target, advice);
  }
  await removeWork(home);
  return { restored, state: isRemoved ? 'removed' : 'running' };
}

async function putOldDataBack(target: Target, journal: Journal): Promise<Journal> {
  const { node, home, note, record } = target;
  if (needsOldData(journal) && !(await hasOldData(target, journal)))
    throw noOldDataError(journal, node.toHostPath(home));
  // Before the stop: in a cluster of two, the removal needs this member's vote.
  if (journal.method === 'join' && ['add', 'swap', 'start'].includes(journal.phase))
    await leaveCluster(target, journal);
  const undoing = await record({ ...journal, phase: 'undo' });
  note(describeStop(target));
  await stopControlPlane(target);
  await finishJoin(target);
  await swapBack(target, undoing);
  return undoing;
}
