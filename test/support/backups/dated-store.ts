import assert from 'node:assert/strict';
import { copyFile, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatBackupName, toManifestName, parseBackupName } from '../../../src/backup/catalog.ts';
import type { Cluster } from '../etcd/cluster.ts';
import { type JobResult, runJob } from '../process/run-job.ts';
import { getReport } from '../run/report.ts';
import { type Scratch, scratchFolder } from '../util/scratch-folder.ts';
import { listFiles } from './stored-backup.ts';
import { DAY_MS } from '../util/units.ts';
import { BACKUP_ONLY } from '../run/settings.ts';

/** The name of the cluster, which is also its directory in each store. */
export const CLUSTER_NAME = 'prod';

/** Runs the job with that store. By default it only makes a backup and deletes old ones. */
export function runWithStore(
  cluster: Cluster,
  store: Scratch,
  env: Record<string, string> = {},
): Promise<JobResult> {
  const settings = { BACKUP_STORE: `file://${store.path}`, CLUSTER_NAME };
  const quick = { ETCDCTL_DIAL_TIMEOUT: '3s', ETCDCTL_COMMAND_TIMEOUT: '6s' };
  return runJob({ ...cluster.env, ...BACKUP_ONLY, ...quick, ...settings, ...env });
}

/** The name of the backup that the run made. Throws if it made none. */
export const getBackupName = (result: JobResult): string =>
  getReport(result).backup?.name ?? assert.fail(`no backup was made\n${result.stdout}`);

/** The names of the backups that are in the store with both of their files. */
export async function listBackups(store: Scratch): Promise<string[]> {
  const names = (await listFiles(store.path)).map((path) => path.slice(CLUSTER_NAME.length + 1));
  return names.filter((name) => parseBackupName(name) && names.includes(toManifestName(name)));
}

/** Copies a backup as if a run had made it on another day: with that day in its name and manifest. */
export async function copyBackdated(store: Scratch, original: string, daysAgo: number): Promise<string> {
  const folder = join(store.path, CLUSTER_NAME);
  const { at, revision } = parseBackupName(original) ?? assert.fail(`${original} is no backup's name`);
  const name = formatBackupName({
    at: new Date(at.getTime() - daysAgo * DAY_MS),
    revision,
    compression: 'zstd',
  });
  await copyFile(join(folder, original), join(folder, name));
  const manifest = JSON.parse(await readFile(join(folder, toManifestName(original)), 'utf8'));
  const startedAt = new Date(Date.parse(manifest.startedAt) - daysAgo * DAY_MS).toISOString();
  await writeFile(join(folder, toManifestName(name)), JSON.stringify({ ...manifest, name, startedAt }));
  return name;
}

/** Makes a store with a backup for each of these days, and returns their names in the same order. */
export async function createDatedStore(
  cluster: Cluster,
  ...daysAgo: number[]
): Promise<{ store: Scratch; earlier: string[] }> {
  const store = await scratchFolder('store');
  const original = getBackupName(await runWithStore(cluster, store));
  const earlier: string[] = [];
  for (const days of daysAgo) earlier.push(await copyBackdated(store, original, days));
  const folder = join(store.path, CLUSTER_NAME);
  await rm(join(folder, original));
  await rm(join(folder, toManifestName(original)));
  return { store, earlier };
}
