import { isIPv6 } from 'node:net';
import { join } from 'node:path';
import type { CommandContext } from '../cli/output.ts';
import { canPrompt } from '../cli/prompt.ts';
import { ConfigurationError } from '../config/environment.ts';
import { loadEtcdAccess } from '../config/settings.ts';
import { EXIT, Failure, toDiagnostic } from '../errors.ts';
import { formatJoinCommand } from '../etcd/join-command.ts';
import { formatWhen } from '../util/format.ts';
import { exists, getSystemCode } from '../util/fs.ts';
import type { RestoreArguments } from './arguments.ts';
import { beginRestore, hasSource } from './begin.ts';
import { clearPaused } from './cluster/records.ts';
import { announceRestore, findWritableClusters } from './cluster/old-cluster.ts';
import { SCRIPT_WAIT_MS } from './cluster/peers.ts';
import { watchStragglers } from './cluster/stragglers.ts';
import { readMemberData } from './data/member-data.ts';
import { DATA, describeReplacedData } from './data/swap.ts';
import { findDistribution, handOver, needsNodeSteps } from './distributions.ts';
import { watchApiServer } from './host/health.ts';
import { findK3sServer } from './host/k3s-server.ts';
import { openNode } from './host/paths.ts';
import { readBindAddress } from './host/static-pods.ts';
import { restoreDirectory } from './into.ts';
import type { Journal } from './journal.ts';
import { locateOldKeys } from './k3s-keys.ts';
import { runPhases } from './phases.ts';
import { refuseForceNewCluster } from './plan/diagnosis.ts';
import { refusalError, stepError } from './plan/errors.ts';
import { isSameMember, listOthers, type Peer, toPeer } from './plan/members.ts';
import { listPeers, refuseReturnedCluster } from './plan/phases.ts';
import { formatNames, REAPPLY_RELEASE } from './plan/text.ts';
import { diagnose, findReasonToLeave } from './preflight/diagnose.ts';
import { reportProgress } from './progress.ts';
import { adviseOnNode, findSnapshot, useNodeStore } from './source.ts';
import { openTarget, type Target } from './target.ts';
import { decodeTicket, encodeTicket } from './ticket.ts';
import { undo } from './undo.ts';

/** How long --start waits for old members that are still stopping. */
const START_WAIT_MS = 10_000;

/** Restores a backup. @returns the exit code */
export async function restore(given: RestoreArguments, caller: CommandContext): Promise<number> {
  using context = reportProgress(caller);
  try {
    await (given.into === undefined
      ? restoreNode(given, context)
      : restoreDirectory(given.into, given, context));
    return EXIT.ok;
  } catch (error) {
    context.signal.throwIfAborted();
    if (!isSystemError(error)) throw error;
    throw stepError(`the restore stopped: ${error.message}. Correct that, and run the same command again`, {
      cause: error,
    });
  }
}

/** Checks for an error of the operating system, such as a full disk. */
const isSystemError = (error: unknown): error is Error => getSystemCode(error) !== undefined;

async function restoreNode(given: RestoreArguments, caller: CommandContext): Promise<void> {
  const { env, print, note, signal } = caller;
  const node = await openNode(given.root, env['PATH']);
  const context = await useNodeStore(caller, node);
  const distribution = await findDistribution(node);
  // The node script's container would end with the containerd of k3s. Without --start, a script only fetches.
  const mayChange = env['ETCD_UPKEEP_NODE'] === undefined && (canPrompt(context) || needsNodeSteps(given));
  const server = distribution?.k3s && mayChange ? await findK3sServer(node, distribution.k3s) : undefined;
  if (distribution !== undefined && server === undefined) return handOver(distribution, node, given, context);
  // A script that captures the ticket from standard output can have a terminal on the other streams.
  const isInteractive = canPrompt(context) && (context.stdoutIsTTY || !given.yes);
  const target = await openTarget(node, { signal, note, isInteractive, access: loadAccess(context) }, server);
  if (given.undo) return undo(target, given, context);
  const unfinished = await findUnfinished(target, given, context);
  if (unfinished === undefined && (given.accept || given.start) && !hasSource(given)) {
    await clearPaused(target); // the key may have outlived its restore
    // A script that accepts on every node must not fail on one that has joined late.
    const last = target.getJournal();
    if (given.accept && last?.method === 'join' && last.phase === 'done' && last.isAcceptedByPeer)
      return print(await describeResult(target, last));
    throw new Failure(
      'configuration',
      'restore-nothing-to-do',
      'no restore on this node is waiting for --start or --accept',
    );
  }
  const journal =
    unfinished ??
    (await beginRestore(target, given, context).catch(async (error: unknown) => {
      await adviseOnNode(error, node, context);
      throw error;
    }));
  const result = await runPhases(target, journal, {
    context,
    start: given.start || isInteractive || journal.ticket === undefined,
    waitMs: given.start && hasSource(given) ? SCRIPT_WAIT_MS : START_WAIT_MS,
    accept: given.accept || given.yes,
    // A command that begins or starts a restore can have --accept too, and scripts repeat it.
    acceptsUnready: given.accept && !given.start && !hasSource(given),
  }).catch((error: unknown) => {
    // If another cluster runs, the error's own advice must come first.
    if (toDiagnostic(error).code !== 'restore-second-cluster')
      note('To continue, run the same command again. To go back to the old data: etcd-upkeep restore --undo');
    throw error;
  });
  print(await describeResult(target, result));
}

/** Loads the etcd settings. Wrong ones must not prevent a restore: the node has certificates of its own. */
function loadAccess({ env, note }: CommandContext): Target['access'] {
  try {
    return { ...loadEtcdAccess(env), endpoints: env['ETCDCTL_ENDPOINTS'] };
  } catch (error) {
    if (!(error instanceof ConfigurationError)) throw error;
    note(`ignoring the ETCDCTL_ variables, and using this node's certificates: ${error.lines[1]}`);
    return {};
  }
}

/**
 * Finds the restore to continue. Undefined if a new one may begin.
 * @throws Failure `refused` if the arguments request another restore, which would disturb this one
 */
async function findUnfinished(
  target: Target,
  given: RestoreArguments,
  context: CommandContext,
): Promise<Journal | undefined> {
  const journal = target.getJournal();
  if (journal === undefined || journal.phase === 'done' || journal.phase === 'restart') return undefined;
  const { backup, startedAt, phase } = journal;
  // Only --accept is missing, which is easy to forget. That must not be mistaken for the next restore.
  if (phase === 'look' && (hasSource(given) || !(given.accept || given.start)) && (await isOutdated(target)))
    return undefined;
  if (!(await isSameRestore(journal, given, context))) {
    // In these phases the data directory is complete, and the other command only takes another way from there.
    const mayReplace =
      journal.method === 'join'
        ? phase === 'add' && !journal.clusterId
        : given.join && ['wait', 'start', 'look'].includes(phase);
    if (mayReplace) return undefined;
    throw refusalError(
      'restore-unfinished',
      `a restore of ${backup} is not finished (started ${formatWhen(startedAt)}). To continue it, run etcd-upkeep restore. ` +
        'To use another source instead, run etcd-upkeep restore --undo, and then this command again',
    );
  }
  refuseForceNewCluster(target.member, listPeers(journal).length > 0);
  context.note(`continuing the restore of ${backup} (started ${formatWhen(startedAt)})`);
  return given.replaceHealthy && journal.method !== 'join'
    ? target.record({ ...journal, replacesQuorum: true })
    : journal;
}

/** Checks whether the member has failed again, or its cluster is being replaced. */
async function isOutdated(target: Target): Promise<boolean> {
  const diagnosis = await diagnose(target);
  return !diagnosis.isHealthy || (await findReasonToLeave(target, diagnosis)) !== undefined;
}

async function isSameRestore(
  journal: Journal,
  given: RestoreArguments,
  context: CommandContext,
): Promise<boolean> {
  if (given.ticket !== undefined) return decodeTicket(given.ticket).token === journal.ticket?.token;
  if (!hasSource(given)) return true;
  // A join that has found no cluster yet begins again, because the host can be another one.
  if (journal.method === 'join')
    return (
      given.join && (given.host === undefined || journal.clusterId !== undefined || journal.phase !== 'add')
    );
  if (given.join || given.fromMember) return given.fromMember && journal.method === 'from-member';
  // A doubt about the backup was settled when the restore began.
  const which = given.which ?? (await findSnapshot(given, context)).name;
  return [journal.asked, journal.backup].includes(which);
}

/** Describes the state of a restore, and the next steps. */
async function describeResult(target: Target, journal: Journal): Promise<string> {
  if (journal.phase === 'wait') return describePause(target, journal);
  const missing =
    journal.method === 'join' || target.member.isUnprovisioned ? [] : await listMissingPeers(target, journal);
  const joinStep =
    missing.length > 0
      ? [
          `If you have not yet, run this on ${formatNames(missing)}: ${formatJoinCommand(toPeer(target.member))}`,
        ]
      : [];
  if (journal.phase === 'look')
    return `${await describeCheck(target, journal)}${journal.method === 'backup' && target.pods.has('kube-apiserver') ? `\n${REAPPLY_RELEASE}` : ''}
If the data is correct, run this here, and on each other node that asks for it: etcd-upkeep restore --accept
${joinStep.map((step) => `${step}\nA node that joins after you have accepted needs no --accept.\n`).join('')}If the data is wrong, run this on every restored node: etcd-upkeep restore --undo. Then you can restore another backup.
`;
  const { node, data, home, member } = target;
  const { backup, oldData, afterwards } = journal;
  const done =
    journal.method === 'join'
      ? `restored ${member.name}: it is a voting member again`
      : member.isUnprovisioned
        ? `wrote ${backup} to ${node.toHostPath(data)}. etcd has not started on it yet`
        : `restored ${backup}`;
  const kept = (await exists(join(home, oldData)))
    ? `The old data is in ${node.toHostPath(home)}/${oldData}. Remove it when the cluster works.\n`
    : '';
  const replaced = await describeReplacedData(target, journal);
  const keys = locateOldKeys(target, journal);
  const keptKeys =
    keys && (await exists(keys))
      ? `The old keys are in ${node.toHostPath(keys)}. Remove them with the old data.\n`
      : '';
  const steps = [...joinStep, ...afterwards].map((step) => `- ${step}\n`).join('');
  return `${done}\n${kept}${replaced}${keptKeys}${steps && `\nYour next steps:\n${steps}`}`;
}

async function describeCheck(target: Target, journal: Journal): Promise<string> {
  const server = target.pods.get('kube-apiserver');
  if (server === undefined)
    return 'etcd runs on the restored data, and its clients can use it. Check the data.\n';

  // The control-plane endpoint can lead to a node that has not joined yet.
  const host = server.getFlag('advertise-address');
  const own =
    host && ` --server https://${isIPv6(host) ? `[${host}]` : host}:${readBindAddress(server).port}`;
  const { isHealthy, isRefused, detail } = await target.whileIdle(watchApiServer(server, target.signal));
  const isReady = isHealthy && !isRefused;
  const blocker = isReady ? undefined : await target.whileIdle(watchStragglers(target, journal));
  const result = isRefused ? 'has refused the probe, so it is not checked' : 'is not ready';
  const state = isReady
    ? 'etcd and the API server run on the restored data. '
    : `etcd runs on the restored data. The API server ${result}: ${detail}${blocker ? `. ${blocker}` : ''}\n`;
  return (
    `${state}The controllers of this node are still stopped. ${blocker ? 'After that join, check' : 'Check'} the data:\n\n` +
    `  kubectl --kubeconfig /etc/kubernetes/admin.conf${own ?? ''} get nodes,pods --all-namespaces\n`
  );
}

/** The old members that have not joined yet. */
async function listMissingPeers(target: Target, journal: Journal): Promise<Peer[]> {
  const { data } = await readMemberData(join(target.data, DATA));
  return listOthers(target.member, listPeers(journal)).filter(
    (peer) => !data?.members.some((one) => isSameMember(one, peer)),
  );
}

/** Scripts search this text for the ticket. */
async function describePause(target: Target, journal: Journal): Promise<string> {
  const stopped = `etcd on ${target.member.name} is now stopped, and its new data is ready.`;
  const start =
    'When etcd is stopped on all of them, run this on each one, this one too: etcd-upkeep restore --start\n';
  if (journal.method === 'join' || journal.ticket === undefined)
    return `${stopped} It comes from the first node.\n${start}`;
  const writable = await findWritableClusters(target, journal);
  refuseReturnedCluster(journal, writable);
  const command = await announceRestore(target, writable);
  return `${stopped} Without a terminal, it does not start by itself. If you have not yet, run this on ${formatNames(listOthers(target.member, listPeers(journal)))}:

  etcd-upkeep restore --ticket ${encodeTicket(journal.ticket)} --yes

They get the data from this node.
${start}Without a ticket: run ${command} on them, and --start only here.
`;
}
