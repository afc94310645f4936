import { getAgreement } from '../../backup/loss/compare.ts';
import { compareNames } from '../../backup/loss/knowledge.ts';
import type { CommandContext } from '../../cli/output.ts';
import { type NodeAccess, askEtcd } from '../../repository/doubt.ts';
import { formatWhen } from '../../util/format.ts';
import type { ListedBackup } from '../backups.ts';
import { tryWithClient } from '../cluster/client.ts';
import { READ_TIMEOUT_MS } from '../cluster/records.ts';
import type { Diagnosis } from '../plan/diagnosis.ts';
import { listClientUrls } from '../plan/members.ts';
import type { Target } from '../target.ts';

/** A restore reads the nodes' records from any running member, so it needs no settings of a release. */
export function accessNode(target: Target, { clusters, peers }: Diagnosis): NodeAccess {
  const urls = [...target.member.clientUrls, ...clusters.flatMap(listClientUrls)];
  return {
    root: target.node.root,
    name: target.member.name,
    hasPeers: peers.length > 0,
    withEtcd: (work) => tryWithClient(target, urls, (client) => work(client.readRange), READ_TIMEOUT_MS),
  };
}

/** Empty unless the newest backup or record shows that the members differed. Even a majority can be the one that lost data. */
export async function describeDifference(
  target: Target,
  diagnosis: Diagnosis,
  [newest]: readonly ListedBackup[],
  context: CommandContext,
): Promise<string> {
  const { own, present, gone } = await askEtcd(newest?.facts, context, accessNode(target, diagnosis));
  const all = [newest?.facts ?? [], own, present, gone].flat();
  const [last] = all.toSorted((a, b) => compareNames(b.name, a.name));
  if (last === undefined || getAgreement(last) === 'no-difference') return '';
  const finding = getAgreement(last) === 'no-majority' ? ', and no majority agreed' : '';
  return `The members' data differed in the run of ${formatWhen(last.startedAt)}${finding}. That run's log has the details.\n`;
}
