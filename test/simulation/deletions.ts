import { type Disk, disks } from './disks.ts';

const listSnapshots = (files: Disk['files']): string[] =>
  [...files.keys()].filter((name) => !name.endsWith('.json') && files.has(`${name}.json`));

/**
 * Before a run on a tight disk, rehearses it with unlimited space, and undoes that. What the rehearsal deletes is the rules' doing.
 * @returns undefined unless etcd shares the disk
 */
export async function watchDeletions(disk: Disk, rehearse: () => Promise<unknown>) {
  if (!disk.isShared) return undefined;
  const before = disk.files;
  const saved = [...disks.values()].map((one) => [one, { ...one }] as const);
  for (const [one] of saved) Object.assign(one, { files: new Map(one.files), capacity: undefined });
  await rehearse();
  const byRules = listSnapshots(before).filter((name) => !disk.files.has(name));
  const known = new Map(saved);
  for (const [location, one] of disks)
    if (known.has(one)) Object.assign(one, { capacity: undefined }, known.get(one));
    else disks.delete(location);

  const found = listSnapshots(before);
  const hasScheduled = byRules.some((name) => !JSON.parse(before.get(`${name}.json`) ?? '').rescue);
  return {
    /** @param hasAdded whether the run has stored a scheduled backup */
    listUnjustified: (hasAdded: boolean): string[] =>
      found
        .filter((name) => !disk.files.has(name) && !byRules.includes(name))
        .slice(hasAdded && !hasScheduled ? 1 : 0),
  };
}
