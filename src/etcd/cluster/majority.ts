import { formatJoinCommand } from '../join-command.ts';
import { formatMember, getVoters, type Member, type Membership } from '../types.ts';

// Revisions and hashes prove that members differ, but not who is right. Only this file decides that.

/** Whether these are more than half of all voters, including the voters that do not respond. */
export const isMajority = (cluster: Pick<Membership, 'members'>, some: readonly unknown[]): boolean =>
  some.length > getVoters(cluster).length / 2;

/**
 * Names the members to replace, if a majority has the same data.
 * @param compared the members that are known to differ in some way
 * @param groups the members that have the same hash
 * @param finding how the members differ
 */
export function judge(
  cluster: Pick<Membership, 'members'>,
  compared: readonly Member[],
  groups: readonly (readonly string[])[],
  finding: string,
): { majority: readonly string[]; message: string } {
  const majority = groups.find((group) => isMajority(cluster, group)) ?? [];
  const odd = compared.filter(({ id }) => !majority.includes(id));
  if (majority.length === 0 || odd.length === 0)
    return { majority: [], message: `${finding}. No majority is known to agree, so do not replace a member` };
  const good = compared.find(({ id }) => majority.includes(id)) ?? {};
  return {
    majority,
    message:
      `${finding}. The majority agrees, so replace ${odd.map(formatMember).join(', ')}: if the majority has not ` +
      `lost its data, stop etcd on that node, and then run ${formatJoinCommand(good)} --replace-healthy`,
  };
}
