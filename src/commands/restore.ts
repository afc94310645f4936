import { mkdir, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Failure } from '../errors.ts';
import type { RestoreArguments } from '../restore/arguments.ts';
import { type Distribution, findDistribution, snapshotPath } from '../restore/host/distributions.ts';
import { findEtcdutl } from '../restore/data/etcdutl.ts';
import { checkFree, exists } from '../restore/host/files.ts';
import { checkEmpty, restoreInto, startCommand } from '../restore/into.ts';
import { type Journal, removeRemains, removeWork } from '../restore/journal.ts';
import { planRestore, type RestorePlan, refuseHealthy } from '../restore/preflight/plan.ts';
import { formatInitialCluster, parseInitialCluster } from '../restore/data/members.ts';
import { type Node, openNode } from '../restore/host/paths.ts';
import { listNextSteps, describePlan } from '../restore/preflight/plan-text.ts';
import { runPhases, undo } from '../restore/phases.ts';
import { lockTarget, openTarget, type Target } from '../restore/target.ts';
import type { Snapshot } from '../restore/data/snapshot.ts';
import { compactTime } from '../restore/data/swap.ts';
import { decodeTicket, encodeTicket } from '../restore/ticket.ts';
import { formatAge, formatSeconds, formatWhen } from '../util/text.ts';
import { clockFrom } from '../util/waiting.ts';
import type { CommandContext } from './output.ts';
import { findSnapshot } from './snapshot-source.ts';

/** Restores a backup. @returns the exit code */
export async function restore(given: RestoreArguments, context: CommandContext): Promise<number> {
  try {
    await (given.into === undefined
      ? restoreNode(given, context)
      : restoreFolder(given.into, given, context));
    return 0;
  } catch (error) {
    context.signal.throwIfAborted();
    throw isSystemError(error)
      ? new Failure(
          'step',
          `the restore stopped: ${error.message}. Correct that, and run the same command again`,
          {
            cause: error,
          },
        )
      : error;
  }
}

/** Of the operating system, as for a disk that is full. */
const isSystemError = (error: unknown): error is Error => error instanceof Error && 'syscall' in error;

async function restoreFolder(
  into: string,
  { which }: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  const { env, print, signal } = context;
  const startedAt = new Date();
  const clock = clockFrom(startedAt);
  await checkEmpty(into);
  const etcdutl = await findEtcdutl(env['PATH'], signal);
  const snapshot = await findSnapshot(which ?? 'latest', context);
  const folder = await restoreInto(into, { etcdutl, snapshot, startedAt, signal });
  const seconds = (clock().getTime() - startedAt.getTime()) / 1000;
  print(
    `restored ${snapshot.name} into ${folder} in ${formatSeconds(seconds)}\n\n` +
      `Start an etcd on it with\n\n  ${startCommand(folder)}\n`,
  );
}

async function restoreNode(given: RestoreArguments, called: CommandContext): Promise<void> {
  const { env, print, note, signal } = called;
  const node = await openNode(given.root, env['PATH']);
  const context = onNode(called, node);
  const distribution = await findDistribution(node);
  if (distribution !== undefined) return fetchFor(distribution, node, given, context);
  const target = await openTarget(node, { signal, note });
  await lockTarget(target);
  const unfinished = target.journal();
  if (given.undo) return goBack(target, unfinished, given, context);
  const isOver = unfinished === undefined || unfinished.phase === 'done';
  if (isOver && (given.accept || given.start))
    throw new Failure('configuration', 'no restore on this node waits for --start or --accept');
  const journal = isOver ? await begin(target, given, context) : goOn(unfinished, given, note);
  const options = { path: env['PATH'], start: given.start, accept: given.accept || given.yes };
  const ended = await runPhases(target, journal, options).catch((error: unknown) => {
    note('To continue, run the same command again. To go back to the old data: etcd-upkeep restore --undo');
    throw error;
  });
  print(await describeEnd(target, ended));
}

/** The chart's folder for backups on a node. */
const BACKUPS = '/var/backups/etcd-upkeep';

/** Without a store in the environment, the backups are those that the chart's job left on this node. */
const onNode = (context: CommandContext, node: Node): CommandContext => ({
  ...context,
  env: { BACKUP_STORE: pathToFileURL(node.toLocalPath(BACKUPS)).href, ...context.env },
});

/** A file may be named as the node has it, also from within a container. */
const pathHere = async (node: Node, which: string): Promise<string> =>
  which.startsWith('/') && !(await exists(which)) && (await exists(node.toLocalPath(which)))
    ? node.toLocalPath(which)
    : which;

/** Brings the snapshot to where the distribution's own command takes it from, and prints that command. */
async function fetchFor(
  distribution: Distribution,
  node: Node,
  { which }: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  const snapshot = await findSnapshot(await pathHere(node, which ?? 'latest'), context);
  const target = await snapshotPath(node, distribution, compactTime(new Date().toISOString()));
  await checkFree(dirname(node.toLocalPath(target)), snapshot.bytes);
  try {
    const file = node.toHostPath(await snapshot.fetch(node.toLocalPath(target), context.signal));
    context.print(
      `etcd on this node belongs to ${distribution.name}, which restores it by itself. Nothing was changed.\n` +
        `The verified snapshot is ${file}\n\n${distribution.describe(file)}`,
    );
  } catch (error) {
    await rm(node.toLocalPath(target), { force: true });
    throw error;
  }
}

/** Looks, shows the plan, and writes the journal if the operator agrees. */
async function begin(target: Target, given: RestoreArguments, context: CommandContext): Promise<Journal> {
  const { env, print, signal } = context;
  const startedAt = new Date();
  const ticket = given.ticket === undefined ? undefined : decodeTicket(given.ticket);
  const confirmed = { ...given, ticket };
  const asked = given.which ?? ticket?.backup ?? 'latest';
  await refuseHealthy(target, confirmed);
  await findEtcdutl(env['PATH'], signal);
  const snapshot = await findSnapshot(await pathHere(target.node, asked), context);
  await removeRemains(target.data);
  await mkdir(target.work, { recursive: true, mode: 0o700 });
  try {
    const plan = await planRestore(target, snapshot, confirmed, startedAt);
    print(
      `${describePlan(plan, target, startedAt)}\n${asked === 'latest' ? warnOfOld(snapshot, context, startedAt) : ''}`,
    );
    if (!given.yes) await confirm(context);
    return await target.record(journalOf(target, plan, asked, startedAt));
  } catch (error) {
    // With a journal the restore before this one can still be undone.
    await (target.journal() === undefined ? removeWork : removeRemains)(target.data);
    throw error;
  }
}

/** A run makes a backup each day. */
const OLD_MS = 2 * 24 * 60 * 60_000;

/** The folder of this node is the default, and can have been out of use since the backups went elsewhere. */
function warnOfOld({ backup }: Snapshot, { env }: CommandContext, now: Date): string {
  const age = now.getTime() - Date.parse(backup?.takenAt ?? '');
  if (!(age > OLD_MS) || !env['BACKUP_STORE']?.endsWith(BACKUPS)) return '';
  return (
    `The newest backup in ${BACKUPS} of this node is ${formatAge(age / 1000)} old. Newer ones may be on another ` +
    'control-plane node, or in a bucket (BACKUP_STORE).\n\n'
  );
}

async function confirm({ note, readLine, signal, stderrIsTTY }: CommandContext): Promise<void> {
  if (readLine === undefined || !stderrIsTTY)
    throw new Failure(
      'configuration',
      'nothing was changed: there is no terminal to ask on. Add --yes to continue',
    );
  note('Go on? Type yes:');
  const answer = await readLine();
  signal.throwIfAborted();
  if (answer?.trim().toLowerCase() !== 'yes')
    throw new Failure('backup', 'nothing was changed: the answer was not yes');
}

function journalOf(target: Target, plan: RestorePlan, asked: string, startedAt: Date): Journal {
  const { member } = target;
  const time = startedAt.toISOString();
  return {
    format: 1,
    phase: 'build',
    asked,
    backup: plan.snapshot.name,
    snapshot: resolve(plan.file),
    startedAt: time,
    oldData: `member-before-restore-${compactTime(time)}`,
    ...(!plan.hasData && { hadNoData: true }),
    afterwards: listNextSteps(plan, target),
    ...(plan.ticket && { ticket: plan.ticket }),
    member: {
      name: member.name,
      peerUrls: member.peerUrls,
      initialCluster: formatInitialCluster(plan.peers),
      // With one member the cluster keeps its ID, and so its folder in the store.
      token: plan.ticket?.token ?? 'etcd-cluster',
    },
    bumpRevision: plan.bumpRevision,
  };
}

function goOn(
  journal: Journal,
  { which, start, ticket }: RestoreArguments,
  note: (text: string) => void,
): Journal {
  const { backup, asked, startedAt, phase } = journal;
  const isAnother = ticket !== undefined && decodeTicket(ticket).token !== journal.member.token;
  if (isAnother || (which !== undefined && which !== asked && which !== backup))
    throw new Failure(
      'refused',
      `a restore of ${backup} is not finished (started ${formatWhen(startedAt)}). To continue it, run etcd-upkeep restore. ` +
        'To go back to the old data, run etcd-upkeep restore --undo',
    );
  if (start && ['build', 'stop'].includes(phase))
    throw new Failure(
      'refused',
      `etcd on this node is not stopped yet: first run etcd-upkeep restore ${asked} here, then the command that it prints on the other nodes`,
    );
  note(`continuing the restore of ${backup} (started ${formatWhen(startedAt)})`);
  return journal;
}

async function goBack(
  target: Target,
  journal: Journal | undefined,
  { yes }: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  if (journal === undefined) throw new Failure('configuration', 'there is no restore on this node to undo');
  if (!yes && journal.phase === 'done') {
    context.print(
      `The cluster runs on ${journal.backup}. You will lose what was written since the restore.\n`,
    );
    await confirm(context);
  }
  const { hasData, restored } = await undo(target, journal);
  const folder = target.node.toHostPath(target.data);
  const kept = restored === undefined ? '' : `The restored data are kept in ${folder}/${restored}.\n`;
  if (!hasData) {
    context.print(
      `There were no data on this node before the restore, so etcd stays stopped.\n${kept}` +
        'Restore another backup: etcd-upkeep restore NAME. If the other nodes run on their old data, replace this member.\n',
    );
    return;
  }
  context.print(
    `The old data are back in ${folder}.\n${kept}` +
      'If the restored API server was in use, clients remember revisions that are now in the future: restart every API ' +
      'server, controller-manager, scheduler and kubelet.\n',
  );
}

const LOOK = 'kubectl --kubeconfig /etc/kubernetes/admin.conf get nodes,pods --all-namespaces';

async function describeEnd(target: Target, journal: Journal): Promise<string> {
  if (journal.phase === 'done') return finished(target, journal);
  return journal.phase === 'wait' ? waiting(target, journal) : readyToLook();
}

function waiting({ node }: Target, { ticket, member, snapshot }: Journal): string {
  if (ticket === undefined) return '';
  const others = parseInitialCluster(ticket.initialCluster).flatMap(({ name }) =>
    name === member.name ? [] : [name],
  );
  return `etcd on ${member.name} is now stopped, and its new data are ready. If you have not yet, run this on ${others.join(' and ')}:

  etcd-upkeep restore --ticket ${encodeTicket(ticket)} --yes

If the backup is not found there, copy ${node.toHostPath(snapshot)} of this node to it, and add the file's path.
When etcd is stopped on all of them, run this on each one, this one too: etcd-upkeep restore --start
`;
}

const readyToLook = (): string =>
  `etcd and the API server run on the restored data; no controller acts on them yet. Look at them:

  ${LOOK}

If that is what you want: etcd-upkeep restore --accept
If not, go back to what was here before: etcd-upkeep restore --undo. Then you can restore another backup.
`;

async function finished({ node, data }: Target, { backup, oldData, afterwards }: Journal): Promise<string> {
  const kept = (await exists(join(data, oldData)))
    ? `The old data are in ${node.toHostPath(data)}/${oldData}. Remove them when the cluster works.\n`
    : '';
  return `restored ${backup}\n${kept}\nYour next steps:\n${afterwards.map((one) => `- ${one}\n`).join('')}`;
}
