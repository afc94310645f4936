import { chmod, chown, open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { syncFolder } from '../../storage/file/system.ts';
import { exists, move } from '../host/files.ts';
import type { Journal } from '../journal.ts';
import type { Target } from '../target.ts';

const NEW = 'new/member';
const DATA = 'member';

/**
 * Puts the new data in the place of the old, by two renames. It can be interrupted between them: as long as the new data
 * are not in their place, `member` is the old one, or nothing.
 */
export async function swapIn({ data, work }: Target, { oldData }: Journal): Promise<void> {
  const built = join(work, NEW);
  if (!(await exists(built))) return;
  const current = join(data, DATA);
  if (await exists(current)) await move(current, join(data, oldData));
  await move(built, current);
}

/** Whether there are old data to go back to: those in their place, or those that were put aside. */
export const hasOldData = async ({ data, work }: Target, { oldData }: Journal): Promise<boolean> =>
  (await exists(join(work, NEW))) || (await exists(join(data, oldData)));

/**
 * Puts the old data back in their place, if there were any. What was restored is kept beside them.
 * @returns the name that the restored data have now; undefined if they never were in the place
 */
export async function swapBack({ data, work }: Target, journal: Journal): Promise<string | undefined> {
  const { oldData, startedAt, hadNoData } = journal;
  const restored = `member-undone-${compactTime(startedAt)}`;
  const current = join(data, DATA);
  if (await exists(join(data, oldData))) {
    if (await exists(current)) await move(current, join(data, restored));
    await move(join(data, oldData), current);
  } else if (hadNoData && !(await exists(join(work, NEW))) && (await exists(current)))
    await move(current, join(data, restored));
  return (await exists(join(data, restored))) ? restored : undefined;
}

/** A time as a part of a file's name: `20261231T235959Z`. */
export const compactTime = (time: string): string => time.replace(/\.\d+/, '').replaceAll(/[-:]/g, '');

/** Gives the new data the owner, mode and SELinux label of the old, and makes them durable. */
export async function copyOwnership(target: Target, built: string): Promise<void> {
  const { data, node, signal } = target;
  const current = join(data, DATA);
  const example = (await exists(current)) ? current : data;
  const { uid, gid, mode } = await stat(example);
  const fresh = join(built, DATA);
  for (const entry of await readdir(fresh, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    await chown(path, uid, gid);
    if (entry.isDirectory()) {
      await chmod(path, mode & 0o7777);
      await syncFolder(path);
    } else {
      await using file = await open(path, 'r+');
      await file.sync();
    }
  }
  await chown(fresh, uid, gid);
  await chmod(fresh, mode & 0o7777);
  await syncFolder(fresh);
  await syncFolder(built);
  if (!(await exists(node.toLocalPath('/sys/fs/selinux/enforce')))) return;
  const paths = [`--reference=${node.toHostPath(example)}`, node.toHostPath(fresh)] as const;
  const ended = await node.run(['chcon', '--recursive', ...paths], signal);
  if (ended?.code !== 0)
    target.note(
      `could not copy the SELinux label of ${paths[0]}: ${ended?.output.trim() ?? 'there is no chcon'}`,
    );
}
