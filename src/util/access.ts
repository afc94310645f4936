import type { Stats } from 'node:fs';

// Compares the mode of a file with the user of this process, to explain why the access was denied.

export const ADVISE_SELINUX =
  'run with the type spc_t (in the chart: podSecurityContext.seLinuxOptions.type=spc_t)';

/** @param needed permission bits from 0 to 7 */
export function compareMode({ mode, uid, gid }: Stats, needed: number) {
  // oxlint-disable-next-line no-restricted-globals -- nothing else has the IDs that the kernel has just checked
  const [user, groups] = [process.geteuid?.(), process.getgroups?.()];
  const octal = (mode & 0o7777).toString(8).padStart(4, '0');
  const allows = (shift: number): boolean => ((mode >> shift) & needed) === needed;
  const groupShift = groups?.includes(gid) ? 3 : 0;
  return {
    user,
    /** Continues a sentence after the file's name. */
    facts: `has mode ${octal} and belongs to uid ${uid}, gid ${gid}, and this process runs as uid ${user}`,
    allowsUser: allows(user === uid ? 6 : groupShift),
    allowsOwner: allows(6),
    allowsGroup: allows(3),
  };
}
