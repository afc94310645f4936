import { join } from 'node:path';
import { formatJoinCommand } from '../../etcd/join-command.ts';
import { readMemberData } from '../data/member-data.ts';
import { DATA } from '../data/swap.ts';
import { readWal } from '../data/wal.ts';
import type { Journal } from '../journal.ts';
import { hasQuorum, mergePeers, type Peer, toPeer } from '../plan/members.ts';
import { listPeers } from '../plan/phases.ts';
import { formatNames, usesSeveralMembers } from '../plan/text.ts';
import type { Target } from '../target.ts';
import { tryWithClient } from './client.ts';
import { readConfiguredPeers, surveyPeers } from './peers.ts';

/**
 * Watches for members that this node's API server uses, but that still serve clients in another cluster, without a quorum. Its
 * requests to them hang, so waiting for it is pointless. A member that has started without a quorum responds only to peers.
 * @param command what the operator has to run on their nodes
 * @returns a function to poll. It returns the problem and its remedy, if there is such a member
 */
export function watchStragglers(
  target: Target,
  journal: Journal,
  command = formatJoinCommand(toPeer(target.member)),
): () => Promise<string | undefined> {
  const server = target.pods.get('kube-apiserver');
  let known: Known | undefined;
  return async () => {
    if (server === undefined || !usesSeveralMembers(server)) return undefined;
    const { clusterId, peers } = (known ??= await readKnown(target, journal));
    if (clusterId === undefined) return undefined;
    const others = (await surveyPeers(target, peers)).clusters.filter(
      (one) => one.id && one.id !== clusterId && !hasQuorum(one),
    );
    const urls = server.getFlag('etcd-servers')?.split(',') ?? [];
    // A complete list can have other host names than the members advertise.
    const listed = others.flatMap(({ members, running }) =>
      running.filter(
        ({ clientUrls }) => urls.length >= members.length || clientUrls.some((url) => urls.includes(url)),
      ),
    );
    // Like the API server, this sends no password: etcd needs a quorum to check one.
    const client = { ...target, access: { ...target.access, credentials: undefined } };
    const serving = await Promise.all(
      listed.map((one) => tryWithClient(client, one.clientUrls, async () => one)),
    );
    const names = formatNames(mergePeers(serving.filter((one) => one !== undefined)));
    if (names === '') return undefined;
    return `Its --etcd-servers includes ${names}, where etcd still serves other data. Next, run this on ${names}: ${command}`;
  };
}

interface Known {
  clusterId: string | undefined;
  peers: Peer[];
}

async function readKnown({ data, home, member }: Target, journal: Journal): Promise<Known> {
  const current = join(data, DATA);
  // After `--join HOST`, the journal has only that host. An undo has already moved the old data back.
  const old = await readMemberData(journal.phase === 'restart' ? current : join(home, journal.oldData));
  return {
    clusterId: (await readWal(current).catch(() => undefined))?.clusterId,
    peers: mergePeers(listPeers(journal), old.members, readConfiguredPeers(member)),
  };
}
