import { join } from 'node:path';
import { announceRestore, findRivals } from './cluster/old-cluster.ts';
import { formatJoinCommand, listPeers } from './plan/rivals.ts';
import { readMemberData } from './data/member-data.ts';
import { DATA } from './data/swap.ts';
import { isSameMember, listOthers, type Peer, toPeer } from './plan/members.ts';
import { exists } from './host/files.ts';
import type { Journal } from './journal.ts';
import { formatNames } from './plan/text.ts';
import type { Target } from './target.ts';
import { encodeTicket } from './ticket.ts';
import type { UndoResult } from './undo.ts';

const KUBECTL = 'kubectl --kubeconfig /etc/kubernetes/admin.conf get nodes,pods --all-namespaces';

/** Describes the state of a restore, and the next steps. */
export async function describeResult(target: Target, journal: Journal): Promise<string> {
  if (journal.phase === 'wait') return describePause(target, journal);
  const missing =
    journal.method === 'join' || target.member.isFuture ? [] : await listMissingPeers(target, journal);
  const joinStep =
    missing.length > 0
      ? [
          `If you have not yet, run this on ${formatNames(missing)}: ${formatJoinCommand(toPeer(target.member))}`,
        ]
      : [];
  if (journal.phase === 'look')
    return `${describeCheck(target)}
${joinStep.map((step) => `${step}\n`).join('')}If the data is correct, run this on every ${target.pods.size > 0 ? 'control-plane node' : 'member'}: etcd-upkeep restore --accept
If it is not, run this on every restored node: etcd-upkeep restore --undo. Then you can restore another backup.
`;
  const { node, data, home, member } = target;
  const { backup, oldData, afterwards } = journal;
  const done =
    journal.method === 'join'
      ? `restored ${member.name}: it is a voting member again`
      : member.isFuture
        ? `wrote ${backup} to ${node.toHostPath(data)}. etcd has not started on it yet`
        : `restored ${backup}`;
  const kept = (await exists(join(home, oldData)))
    ? `The old data is in ${node.toHostPath(home)}/${oldData}. Remove it when the cluster works.\n`
    : '';
  const steps = [...joinStep, ...afterwards].map((step) => `- ${step}\n`).join('');
  return `${done}\n${kept}${steps && `\nYour next steps:\n${steps}`}`;
}

const describeCheck = ({ pods }: Target): string =>
  pods.has('kube-apiserver')
    ? `etcd and the API server run on the restored data. The controllers of this node are still stopped. Check the data:\n\n  ${KUBECTL}\n\nIf that cannot connect, point the control-plane endpoint to this node.`
    : 'etcd runs on the restored data, and its clients can use it. Check the data.\n';

/** The old members that have not joined yet. */
async function listMissingPeers(target: Target, journal: Journal): Promise<Peer[]> {
  const { data } = await readMemberData(join(target.data, DATA));
  return listOthers(target.member, listPeers(journal)).filter(
    (peer) => !data?.members.some((one) => isSameMember(one, peer)),
  );
}

/** Scripts search this text for the ticket, for `its new data are ready`, and for the path between `copy` and `of this node`. */
async function describePause(target: Target, journal: Journal): Promise<string> {
  const stopped = `etcd on ${target.member.name} is now stopped, and its new data are ready.`;
  const start =
    'When etcd is stopped on all of them, run this on each one, this one too: etcd-upkeep restore --start\n';
  if (journal.method === 'join' || journal.ticket === undefined)
    return `${stopped} They come from the first node.\n${start}`;
  const command = await announceRestore(target, await findRivals(target, journal));
  return `${stopped} Without a terminal, it does not start by itself. If you have not yet, run this on ${formatNames(listOthers(target.member, listPeers(journal)))}:

  etcd-upkeep restore --ticket ${encodeTicket(journal.ticket)} --yes

They get the data from this node, so there is no need to copy ${target.node.toHostPath(journal.snapshot)} of this node.
${start}Without a ticket: run ${command} on them, and --start only here.
`;
}

export function describeUndo(
  { node, data, home, pods, k3s }: Target,
  { state, restored, blocker }: UndoResult,
): string {
  const kept =
    restored === undefined ? '' : `The restored data is kept in ${node.toHostPath(home)}/${restored}.\n`;
  const back = `The old data is back in ${node.toHostPath(data)}.\n${kept}`;
  const clients =
    pods.size > 0
      ? 'API server, controller-manager, scheduler and kubelet'
      : k3s
        ? 'agent'
        : 'client of etcd';
  const texts = {
    running: `${back}Clients that used the restored data remember revisions that are now in the future: restart every ${clients}.\n`,
    'no-data':
      `There was no data on this node before the restore, so etcd stays stopped.\n${kept}` +
      'Restore another backup with etcd-upkeep restore NAME, or join the other nodes with etcd-upkeep restore --join.\n',
    removed: `${back}The cluster has removed the old member, so etcd cannot run on that data. To repair it: etcd-upkeep restore --join\n`,
    blocked: `${back}etcd stays stopped: ${blocker}. To start it afterwards, run etcd-upkeep restore --undo here again.\n`,
  };
  return texts[state];
}
