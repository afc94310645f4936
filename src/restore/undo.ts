import { join } from 'node:path';
import type { CommandContext } from '../cli/output.ts';
import { confirm } from '../cli/prompt.ts';
import { Failure } from '../errors.ts';
import type { RestoreArguments } from './arguments.ts';
import { clearPaused, isAcceptedElsewhere } from './cluster/records.ts';
import { leaveCluster } from './cluster/join.ts';
import { withdrawNotice } from './cluster/old-cluster.ts';
import { surveyPeers, waitForPeers } from './cluster/peers.ts';
import { watchStragglers } from './cluster/stragglers.ts';
import { readMemberData } from './data/member-data.ts';
import { findRecoverableData } from './data/recoverable.ts';
import {
  DATA,
  describeReplacedData,
  hasOldData,
  listOldData,
  nameUndoneData,
  swapBack,
} from './data/swap.ts';
import {
  describeStop,
  launchEtcd,
  startAll,
  startApiServer,
  startEtcd,
  stopControlPlane,
} from './host/control-plane.ts';
import { checkEtcdHealth } from './host/health.ts';
import { ACCESS_ADVICE } from './plan/errors.ts';
import { exists, listDirectory } from '../util/fs.ts';
import { type Journal, readJournal, removeTempFiles, removeWork } from './journal.ts';
import { finishJoin, removeTombstone } from './k3s.ts';
import { putKeysBack } from './k3s-keys.ts';
import { hasQuorum, listClientUrls, mergePeers, type RunningCluster } from './plan/members.ts';
import {
  describeBlocker,
  doubtOldData,
  isMemberRemoved,
  listPeers,
  needsOldData,
  noOldDataError,
} from './plan/phases.ts';
import { describeDataState } from './plan/source.ts';
import { refuseChangedDataDirectory } from './preflight/data-directory.ts';
import type { Target } from './target.ts';

/** How long a script waits for the same command on the other nodes. */
const UNDO_WAIT_MS = 15_000;

interface UndoResult {
  /** The name that the restored data has now. Undefined if it was never in use. */
  restored: string | undefined;
  /**
   * - `running`: etcd is ready on the old data, or was never stopped.
   * - `no-data`: there was no old data, so etcd stays stopped.
   * - `removed`: etcd was started, but its cluster has replaced the old member.
   * - `blocked`: etcd stays stopped, because two clusters could accept writes.
   * - `unready`: etcd was started, but cannot be expected to pass a health check.
   */
  state: 'running' | 'unready' | 'no-data' | 'removed' | 'blocked';
  /** Why etcd is `blocked` or `unready`. */
  reason?: string;
}

/** Carries out `restore --undo`. */
export async function undo(
  target: Target,
  { yes }: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  const journal = await findUndoable(target);
  if (journal === undefined)
    throw new Failure('configuration', 'restore-nothing-to-do', 'there is no restore on this node to undo');
  const isInUse = !yes && journal.phase === 'look' && (await isAcceptedElsewhere(target));
  if (isInUse)
    context.print(
      'Another node has accepted this restore. To accept it here: etcd-upkeep restore --accept\n',
    );
  if (isInUse || (!yes && journal.phase === 'done')) {
    const state = describeDataState(
      await findRecoverableData(target, false, join(target.home, journal.oldData)),
    );
    context.print(
      `etcd on this node stops, and goes back to ${journal.oldData}. That data ${state}.\n` +
        'The cluster loses this member. Once a majority has gone back, what was written since the restore is lost.\n',
    );
    await confirm(context, target);
    await refuseChangedDataDirectory(target);
  }
  const result = await undoRestore(target, journal).catch(async (error: unknown) => {
    if (['undo', 'restart'].includes((await readJournal(target.home))?.phase ?? ''))
      context.note('the undo is not finished. To continue, run the same command again');
    throw error;
  });
  // The old data can be that of a restore that was never accepted. Its controllers run now.
  if (result.state === 'running' && result.restored !== undefined) await clearPaused(target);
  context.print(describeUndo(target, result) + (await describeReplacedData(target, journal)));
}

/** The journal of the last restore. For an earlier one, only its old data is left, and that is enough. */
async function findUndoable(target: Target): Promise<Journal | undefined> {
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
async function undoRestore(target: Target, from: Journal): Promise<UndoResult> {
  const { data, home, note, record } = target;
  // Nothing is changed during the build of a backup, but the restore that this one replaced can have stopped pods.
  const hasStopped = from.method === 'from-member' || (await listDirectory(target.node.stopped)).length > 0;
  if (from.phase === 'build' && !hasStopped) {
    await removeWork(home);
    return { restored: undefined, state: (await exists(join(data, DATA))) ? 'running' : 'no-data' };
  }
  // The way back stays open even if its result cannot be verified.
  const { failure, detail } = await checkEtcdHealth(target);
  const rejection =
    failure === 'rejected' ? `the connection to etcd fails (${detail}). ${ACCESS_ADVICE}` : undefined;
  const journal =
    from.phase === 'restart'
      ? from
      : await record({ ...(await putOldDataBack(target, from)), phase: 'restart' });
  const restored = (await exists(join(home, nameUndoneData(journal)))) ? nameUndoneData(journal) : undefined;
  await removeTempFiles(home);
  await withdrawFromPeers(target, journal);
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
  if (blocker !== undefined) return { restored, state: 'blocked', reason: blocker };

  const doubt = doubtOldData(from, await findRecoverableData(target), clusters) ?? rejection;
  note(`starting etcd${target.pods.size > 0 ? ' and the API server' : ''} on the old data`);
  await startAll(target);
  const isRemoved = isMemberRemoved(journal, old, clusters);
  if (isRemoved || doubt) await launchEtcd(target);
  // While there is earlier old data, the journal stays until the end: a repeated --undo must not go back a second time.
  if ((await listOldData(target)).length === 0) await removeWork(home);
  if (!isRemoved && listPeers(journal).length > 0)
    note(
      'etcd needs a majority of the old members: run --undo on each other node that was restored or joined',
    );
  if (!isRemoved && !doubt) {
    const advice = 'If the old data is damaged, restore another backup: etcd-upkeep restore NAME';
    await startEtcd(target, undefined, advice);
    await withdrawNotice(target, target.member.clientUrls);
    await startApiServer(target, {
      findBlocker: watchStragglers(target, journal, 'etcd-upkeep restore --undo'),
      advice:
        'etcd runs on the old data again. Fix the cause, restart the API server, and then restart every kubelet',
    });
  }
  await removeWork(home);
  if (isRemoved) return { restored, state: 'removed' };
  return doubt ? { restored, state: 'unready', reason: doubt } : { restored, state: 'running' };
}

/** The old cluster can have a quorum without this node, whose etcd may never start on its old data. */
async function withdrawFromPeers(target: Target, journal: Journal): Promise<void> {
  const { clusters } = await surveyPeers(target, listPeers(journal));
  for (const cluster of clusters.filter(hasQuorum)) await withdrawNotice(target, listClientUrls(cluster));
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
  await removeTombstone(target);
  await swapBack(target, undoing);
  await putKeysBack(target, undoing);
  return undoing;
}

function describeUndo(
  { node, data, home, pods, k3s }: Target,
  { state, restored, reason }: UndoResult,
): string {
  const kept =
    restored === undefined ? '' : `The restored data is kept in ${node.toHostPath(home)}/${restored}.\n`;
  const back = `The old data is back in ${node.toHostPath(data)}.\n${kept}`;
  // The undo has restarted this node's API server and controllers.
  const clients =
    pods.size > 0
      ? 'kubelet, on the workers too: systemctl restart kubelet'
      : k3s
        ? `agent: systemctl restart ${k3s.program}-agent`
        : 'client of etcd.';
  const texts = {
    running: `${back}Clients that used the restored data remember revisions that are now in the future: restart every ${clients}\n`,
    unready:
      `${back}etcd was started, but its health was not checked: ${reason}.\n` +
      'For a diagnosis, run etcd-upkeep restore. To restore a backup, run etcd-upkeep restore NAME.\n' +
      (restored ? `If etcd works, restart every ${clients}\n` : ''),
    'no-data':
      `There was no data on this node before the restore, so etcd stays stopped.\n${kept}` +
      'Restore another backup with etcd-upkeep restore NAME, or join the other nodes with etcd-upkeep restore --join.\n',
    removed: `${back}The cluster has removed the old member, so etcd cannot run on that data. To repair it: etcd-upkeep restore --join\n`,
    blocked: `${back}etcd stays stopped: ${reason}. To start it afterwards, run etcd-upkeep restore --undo here again.\n`,
  };
  return texts[state];
}
