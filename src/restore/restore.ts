import { ConfigurationError } from '../config/environment.ts';
import { loadEtcdAccess } from '../config/settings.ts';
import { EXIT, Failure } from '../errors.ts';
import type { EtcdAccess } from '../etcd/admin.ts';
import type { RestoreArguments } from './arguments.ts';
import { listPeers } from './plan/rivals.ts';
import { clearPaused, isAcceptedElsewhere } from './cluster/acceptance.ts';
import { SCRIPT_WAIT_MS } from './cluster/peers.ts';
import { findEtcdutl } from './data/etcdutl.ts';
import { handOver, needsNodeSteps } from './hand-over.ts';
import { findDistribution } from './host/distributions.ts';
import { openNode } from './host/paths.ts';
import { checkEmpty, describeUse, restoreInto } from './into.ts';
import { type Journal, readJournal } from './journal.ts';
import { findK3sServer } from './k3s/server.ts';
import { runPhases } from './phases.ts';
import { diagnose, findReasonToLeave } from './preflight/diagnose.ts';
import { checkRequirements } from './preflight/requirements.ts';
import { openTarget, type Target } from './target.ts';
import { decodeTicket } from './ticket.ts';
import { findUndoable, undoRestore } from './undo.ts';
import { formatSeconds, formatWhen } from '../util/format.ts';
import { getSystemCode } from '../util/fs.ts';
import { createMonotonicClock } from '../util/async.ts';
import type { CommandContext } from '../cli/output.ts';
import { beginRestore, hasSource } from './begin.ts';
import { refuseForceNewCluster } from './plan/diagnosis.ts';
import { selectBackup } from './choose.ts';
import { canPrompt, confirm } from '../cli/prompt.ts';
import { describeResult, describeUndo } from './result.ts';
import { adviseOnNode, saveMember, useNodeStore } from './source/node-store.ts';
import { findSnapshot } from './source/find.ts';
import { refusalError, stepError } from './plan/errors.ts';

/** How long --start waits for old members that are still stopping. */
const START_WAIT_MS = 10_000;

/** Restores a backup. @returns the exit code */
export async function restore(given: RestoreArguments, context: CommandContext): Promise<number> {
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

async function restoreDirectory(
  into: string,
  given: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  const { env, print, signal } = context;
  const startedAt = new Date();
  const clock = createMonotonicClock(startedAt);
  await checkEmpty(into);
  const snapshot = await findSnapshot(await selectBackup(given, context), context);
  await checkRequirements([snapshot.name], context);
  const etcdutl = await findEtcdutl(env['PATH'], signal);
  const directory = await restoreInto(into, { etcdutl, snapshot, startedAt, signal });
  const seconds = (clock().getTime() - startedAt.getTime()) / 1000;
  print(
    `restored ${snapshot.name} into ${directory} in ${formatSeconds(seconds)}\n\n` +
      (await describeUse(directory)),
  );
}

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
    path: env['PATH'],
    start: given.start || isInteractive || journal.ticket === undefined,
    waitMs: given.start && hasSource(given) ? SCRIPT_WAIT_MS : START_WAIT_MS,
    accept: given.accept || given.yes,
    saveMember: (from) => saveMember(target, from, context),
  }).catch((error: unknown) => {
    note('To continue, run the same command again. To go back to the old data: etcd-upkeep restore --undo');
    throw error;
  });
  print(await describeResult(target, result));
}

/** Loads the etcd settings. Wrong ones must not prevent a restore: the node has certificates of its own. */
function loadAccess({ env, note }: CommandContext): EtcdAccess {
  try {
    return loadEtcdAccess(env);
  } catch (error) {
    if (!(error instanceof ConfigurationError)) throw error;
    note(`ignoring the ETCDCTL_ variables: ${error.message}`);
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
        'To go back to the old data, run etcd-upkeep restore --undo',
    );
  }
  refuseForceNewCluster(target.member, listPeers(journal).length > 0);
  context.note(`continuing the restore of ${backup} (started ${formatWhen(startedAt)})`);
  return journal;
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
  return [journal.asked, journal.backup].includes(await selectBackup(given, context));
}

async function undo(target: Target, { yes }: RestoreArguments, context: CommandContext): Promise<void> {
  const journal = await findUndoable(target);
  if (journal === undefined)
    throw new Failure('configuration', 'restore-nothing-to-do', 'there is no restore on this node to undo');
  const isInUse = !yes && journal.phase === 'look' && (await isAcceptedElsewhere(target));
  if (isInUse)
    context.print(
      'Another node has accepted this restore. To accept it here: etcd-upkeep restore --accept\n',
    );
  if (isInUse || (!yes && journal.phase === 'done')) {
    context.print(
      `etcd on this node stops, and goes back to ${journal.oldData}. The cluster loses this member. Once a majority has ` +
        'gone back, what was written since the restore is lost.\n',
    );
    await confirm(context, target);
  }
  const result = await undoRestore(target, journal).catch(async (error: unknown) => {
    if (['undo', 'restart'].includes((await readJournal(target.home))?.phase ?? ''))
      context.note('the undo is not finished. To continue, run the same command again');
    throw error;
  });
  // The old data can be that of a restore that was never accepted. Its controllers run now.
  if (result.state === 'running' && result.restored !== undefined) await clearPaused(target);
  context.print(describeUndo(target, result));
}
