import type { CommandContext } from '../cli/output.ts';
import { Failure } from '../errors.ts';
import {
  hasPeerAccepted,
  markAccepted,
  markPaused,
  tryDeleteRestoredLock,
  tryRecordLineage,
} from './cluster/records.ts';
import { addMember, promoteMember } from './cluster/join.ts';
import { announceRestore, findWritableClusters, waitForOldCluster } from './cluster/old-cluster.ts';
import { waitForPeers } from './cluster/peers.ts';
import { watchStragglers } from './cluster/stragglers.ts';
import { verifyMember } from './cluster/verify.ts';
import { buildData, findEtcdutlProblem } from './data/etcdutl.ts';
import { copyOwnership, swapData } from './data/swap.ts';
import { prepareReplay, replayWal, saveOwnData } from './from-member.ts';
import {
  describeStop,
  startAll,
  startApiServer,
  startEtcd,
  startEtcdOrStop,
  stopControlPlane,
} from './host/control-plane.ts';
import { checkEtcdHealth, type Health } from './host/health.ts';
import {
  type JoinJournal,
  type Journal,
  type Phase,
  PHASES,
  removeTempFiles,
  type RestoreJournal,
} from './journal.ts';
import { finishJoin, prepareReset, resetCluster } from './k3s.ts';
import { outdateKeys, resetKeyTimes, saveKeys } from './k3s-keys.ts';
import { ACCESS_ADVICE, refusalError } from './plan/errors.ts';
import {
  describeWritableClusters,
  listPeers,
  refuseReturnedCluster,
  writableClusterError,
} from './plan/phases.ts';
import { usesSeveralMembers } from './plan/text.ts';
import type { Target } from './target.ts';

/** A journal of format 1 restores all members at once. */
const NEEDS_PEERS =
  'it needs a majority of its members. Run etcd-upkeep restore --join on the other nodes, even if they were restored separately';

const ELECTION_MS = 15_000;

interface PhaseOptions {
  context: CommandContext;
  /** Whether to continue past `wait`. */
  start: boolean;
  /** How long the first node waits for the old cluster to stop, without a terminal. */
  waitMs: number;
  /** Whether to continue past `look`. */
  accept: boolean;
  /** Whether to continue past an API server that has not become ready. */
  acceptsUnready: boolean;
}

/**
 * Continues a restore from the phase in its journal, as far as the options allow.
 * @returns the journal, in the phase `wait`, `look` or `done`
 */
export async function runPhases(target: Target, from: Journal, options: PhaseOptions): Promise<Journal> {
  const order: readonly Phase[] = PHASES[from.method];
  let journal = from;
  for (;;) {
    const { phase } = journal;
    // After `done`, the journal stays for --undo.
    if (phase === 'done' || (phase === 'wait' && !options.start)) return journal;
    if (phase === 'look' && !options.accept && needsAcceptance(target, journal)) {
      if (journal.method !== 'join' || !(await hasPeerAccepted(target))) {
        await markPaused(target);
        return journal;
      }
      target.note('another node has accepted this restore, so this one needs no --accept');
      journal = { ...journal, isAcceptedByPeer: true };
    }

    journal = (await runPhase(target, journal, options, from.phase)) ?? journal;
    target.signal.throwIfAborted();
    journal = await target.record({ ...journal, phase: order[order.indexOf(phase) + 1] ?? 'done' });
  }
}

/** k3s starts its controllers together with etcd, and those of a rejoined cluster are running already. */
const needsAcceptance = ({ member, k3s }: Target, journal: Journal): boolean =>
  !member.isUnprovisioned && !k3s && !(journal.method === 'join' && journal.isRejoin);

/** @returns the journal, if the phase has changed it */
async function runPhase(
  target: Target,
  journal: Journal,
  options: PhaseOptions,
  firstPhase: Phase,
): Promise<Journal | void> {
  const { member, k3s, note } = target;
  const firstNode = journal.method === 'join' ? undefined : journal;
  const server = target.pods.get('kube-apiserver');
  const awaitApiServer = (): Promise<void> =>
    startApiServer(target, {
      findBlocker: watchStragglers(target, journal),
      acceptsUnready: options.acceptsUnready,
    });
  switch (journal.phase) {
    case 'stop':
      note(describeStop(target));
      await stopControlPlane(target);
      return saveKeys(target, journal);
    case 'wait':
      return firstNode && waitForOldCluster(target, firstNode, options.waitMs);
    case 'copy':
      await stopControlPlane(target, 0);
      return firstNode && prepareReplay(target, firstNode);
    case 'replay':
      return firstNode && replayWal(target, firstNode, options.waitMs);
    case 'save':
      return firstNode && saveOwnData(target, firstNode, options.context);
    case 'build':
      return firstNode && buildMember(target, firstNode, options.context.env['PATH']);
    case 'add':
      return journal.method === 'join' ? addMember(target, journal) : undefined;
    case 'swap':
      // systemd or a person may have started etcd since it was stopped.
      await stopControlPlane(target, ['build', 'stop'].includes(firstPhase) ? 0 : undefined);
      if (firstNode === undefined) await outdateKeys(target, journal);
      return k3s && firstNode ? resetCluster(target, k3s, firstNode) : swapData(target, journal);
    case 'start':
      if (member.isUnprovisioned) return;
      note(`starting ${k3s?.program ?? 'etcd'}`);
      await (journal.method === 'join' ? startLearner(target, journal) : startFirstMember(target, journal));
      await verifyMember(target, journal);
      if (firstNode?.revision) await tryDeleteRestoredLock(target, firstNode.revision);
      if (firstNode?.origin) await tryRecordLineage(target, firstNode.origin);
      if (server) note('starting the API server');
      return awaitApiServer();
    case 'look':
      if (!member.isUnprovisioned) await requireHealth(target);
      // The earlier command may not have waited, because other nodes had yet to join.
      if (firstPhase === 'look' && server && usesSeveralMembers(server)) await awaitApiServer();
      await startAll(target);
      return member.isUnprovisioned ? undefined : markAccepted(target);
    case 'clean':
      await finishJoin(target);
      await resetKeyTimes(target, journal);
      return removeTempFiles(target.home);
    case 'undo':
    case 'restart':
      throw refusalError(
        'restore-unfinished',
        'this restore is being undone: run etcd-upkeep restore --undo again to finish the undo',
      );
    case 'done':
      return;
  }
}

async function buildMember(target: Target, journal: RestoreJournal, path: string | undefined): Promise<void> {
  const { work, note, signal } = target;
  const { snapshot, member, bumpRevision } = journal;
  note(`building the new data of ${member.name}`);
  const problem = await findEtcdutlProblem(path, signal);
  if (problem !== undefined) throw problem;
  await copyOwnership(target, await buildData(work, { path, snapshot, member, bumpRevision, signal }));
  if (target.k3s) await prepareReset(target);
}

/**
 * Checks for another writable cluster before and after the start. Of two nodes that are restored at the same time, at
 * least one then finds the other.
 */
async function startFirstMember(target: Target, journal: RestoreJournal): Promise<void> {
  const refuseWritableClusters = async (): Promise<void> => {
    const writable = await findWritableClusters(target, journal);
    if (writable.length === 0) return;
    await stopControlPlane(target);
    refuseReturnedCluster(journal, writable);
    throw writableClusterError(describeWritableClusters(writable, await announceRestore(target, writable)));
  };
  await refuseWritableClusters();
  // With format 1, this member has no quorum by itself.
  const start = journal.format > 1 && listPeers(journal).length > 0 ? startEtcdOrStop : startEtcd;
  await start(target, async () => {
    const health = await checkServing(target);
    const needsPeers = !health.isHealthy && journal.format === 1 && journal.ticket !== undefined;
    if (health.isHealthy || needsPeers) await refuseWritableClusters();
    return needsPeers ? { ...health, detail: NEEDS_PEERS } : health;
  });
}

async function startLearner(target: Target, journal: JoinJournal): Promise<void> {
  await startEtcd(target, async () => {
    const promoted = await promoteMember(target, journal);
    return promoted.isHealthy ? checkServing(target) : promoted;
  });
}

/** Days can pass between the verification and --accept. @throws Failure `step` if etcd is no longer healthy */
async function requireHealth(target: Target): Promise<void> {
  const problem = await waitForPeers({ ...target, isInteractive: false }, ELECTION_MS, async () => {
    const { isHealthy, detail, failure } = await checkEtcdHealth(target);
    if (failure === 'rejected')
      throw new Failure(
        'step',
        'restore-not-ready',
        `the connection to etcd fails (${detail}), so the controllers were not started. ${ACCESS_ADVICE}`,
      );
    return isHealthy ? undefined : `etcd on this node is not healthy (${detail})`;
  });
  if (problem !== undefined)
    throw new Failure(
      'step',
      'restore-not-ready',
      `${problem}, so the controllers were not started. For a diagnosis, run etcd-upkeep restore`,
    );
}

/** Whether etcd responds. An alarm is left to `verifyMember`, which clears it or reports it. */
async function checkServing(target: Target): Promise<Health> {
  const health = await checkEtcdHealth(target);
  return { ...health, isHealthy: health.isHealthy || health.detail.includes('ALARM') };
}
