import type { Stats } from 'node:fs';
import { stat, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ADVISE_SELINUX, compareMode } from '../../util/access.ts';

/** The `type` of statfs(2). */
const NFS = 0x6969;
const NOBODY = 65_534;
const READ = 0o4;
const READ_WRITE_ENTER = 0o7;

/**
 * Says how to get the permission that the file system denied. No advice changes the user, who could then not read etcd's key.
 * @returns undefined if nothing on the path can be examined
 */
export async function adviseOnDenial(path: string, isRead: boolean): Promise<string | undefined> {
  const stats = await stat(path).catch(() => undefined);
  // Only reading depends on the mode of the file itself.
  if (stats !== undefined && (isRead || stats.isDirectory())) return advise(path, stats);
  return dirname(path) === path ? undefined : adviseOnDenial(dirname(path), false);
}

async function advise(path: string, stats: Stats): Promise<string> {
  const isNfs = (await statfs(path).catch(() => undefined))?.type === NFS;
  const byMode = adviseByMode(path, stats);
  if (!isNfs || compareMode(stats, READ).user !== 0 || stats.uid === NOBODY) return byMode;
  return (
    `By default, an NFS server maps root to uid ${NOBODY} (root_squash): on the server, run chown -R ${NOBODY} on the store's directory, ` +
    `or use the export's anonuid. The following applies only with no_root_squash. ${byMode}`
  );
}

function adviseByMode(path: string, stats: Stats): string {
  const needed = stats.isDirectory() ? READ_WRITE_ENTER : READ;
  const { user, facts, allowsUser, allowsGroup } = compareMode(stats, needed);
  const why = `${path} ${facts}`;
  const addGroup = `add the group ${stats.gid} (in the chart: podSecurityContext.supplementalGroups={${stats.gid}})`;

  if (allowsUser)
    return `With SELinux, ${ADVISE_SELINUX}. Otherwise check ACLs, and whether a share maps this user to another one. The mode allows the access: ${why}`;
  if (user === stats.uid) return `Run chmod -R u+rwX on the store's directory: ${why}`;
  if (allowsGroup) return `To get access, ${addGroup}: ${why}`;
  if (user !== 0)
    return `Run chown -R ${user} on the store's directory, on its node or server: ${why}. For a PVC that supports it, podSecurityContext.fsGroup also works`;
  return (
    `Run chmod -R g+rwX on the store's directory, on its node or server, and ${addGroup}: ${why}. ` +
    'Unless a share maps root to another user, securityContext.capabilities.add={DAC_OVERRIDE} also works'
  );
}
