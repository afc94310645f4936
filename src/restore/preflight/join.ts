import { Failure } from '../../errors.ts';
import { tryWithClient } from '../cluster/client.ts';
import { hasNotice } from '../cluster/old-cluster.ts';
import { hasQuorum, listClientUrls, listVoters, surveyPeers, waitForPeers } from '../cluster/peers.ts';
import { formatMembers } from '../data/members.ts';
import type { Target } from '../target.ts';
import { type Ticket, toMinorVersion } from '../ticket.ts';
import type { Diagnosis } from './diagnose.ts';

// A healthy member is stopped only with --replace-healthy, or for a restore that is in progress on another node.

/** How long a script's --join waits for a restore to begin while the cluster is healthy. */
const BEGIN_WAIT_MS = 30_000;

const listRunningPeers = ({ own, clusters }: Pick<Diagnosis, 'own' | 'clusters'>) =>
  clusters.filter(({ id }) => id === own.data?.clusterId).flatMap(({ running }) => running);

/** Why this member should leave its cluster even if that is healthy. Undefined if there is no reason. */
export async function findReasonToLeave(
  target: Target,
  diagnosis: Pick<Diagnosis, 'own' | 'clusters'>,
): Promise<string | undefined> {
  const { own, clusters } = diagnosis;
  if (await hasNotice(target, target.member.clientUrls, listRunningPeers(diagnosis)))
    return 'another node is being restored';
  // A cluster of one can be the result of lost data, and then has the ID of the real cluster.
  const others = clusters.filter(
    (one) => hasQuorum(one) && (one.id !== own.data?.clusterId || own.members.length === 1),
  );
  for (const cluster of own.data === undefined ? [] : others) {
    const state = await tryWithClient(target, listClientUrls(cluster), (client) => client.readState());
    if (state !== undefined && state.revision > (own.data?.revision ?? 0))
      return `the cluster on ${formatMembers(cluster.running)} has replaced this member's cluster`;
  }
  return undefined;
}

/** @throws Failure `refused` if no restore begins, without a terminal */
export async function waitForRestoreToBegin(target: Target, { own, peers }: Diagnosis): Promise<void> {
  const missing = await waitForPeers(target, BEGIN_WAIT_MS, async () => {
    const { clusters } = await surveyPeers(target, peers);
    if ((await findReasonToLeave(target, { own, clusters })) !== undefined) return undefined;
    return 'etcd on this node is healthy, so it keeps running until a restore begins on another node';
  });
  if (missing !== undefined)
    throw new Failure(
      'refused',
      'restore-cluster-healthy',
      `${missing}. Nothing was changed. To stop it now and wait for that restore, add --replace-healthy`,
    );
}

/** @throws Failure `refused` if the ticket's restore is over, or this node cannot take part in it */
export async function checkTicket(target: Target, diagnosis: Diagnosis, ticket: Ticket): Promise<void> {
  const minor = toMinorVersion(target.member.version);
  if (minor !== ticket.etcd)
    throw new Failure(
      'refused',
      'restore-version-mismatch',
      `etcd on this node is ${minor}, and ${ticket.etcd} on the first node. Nothing was changed. Use the same image in both manifests`,
    );
  const { isHealthy, own } = diagnosis;
  if (!isHealthy) return;
  const isUsed = (own.data?.revision ?? 0) >= ticket.bumpRevision;
  const isComplete =
    own.members.length > 1 &&
    listVoters(listRunningPeers(diagnosis)).length + 1 >= listVoters(own.members).length;
  if (!isUsed && (!isComplete || (await findReasonToLeave(target, diagnosis)) !== undefined)) return;
  throw new Failure(
    'refused',
    'restore-nothing-to-do',
    `etcd on this node is healthy, and ${isUsed ? 'already runs on restored data' : 'no node has stopped for a restore'}: the ` +
      "ticket's restore is over. Nothing was changed. A new restore on the first node prints a new ticket",
  );
}
