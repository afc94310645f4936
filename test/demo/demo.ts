import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import type { Report } from '../../src/run/report.ts';
import { alignColumns, formatBytes, wrapLines } from '../../src/util/format.ts';
import { clock, print, showProgress } from '../runner/progress.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill, fillRevisions } from '../support/etcd/fill.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { startJob } from '../support/process/run-job.ts';
import { getReport } from '../support/run/report.ts';
import { readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';

/** Shows on a throwaway etcd what a run does. The backup stays in `.cache/demo` until the next time. */

const STORE = join(REPOSITORY, '.cache/demo');
const REGISTRY = '/registry/';
const KEPT_REVISIONS = 100;
const HISTORY = { keys: 200, valueBytes: 15_000, overwrites: 40, compressible: true };

await rm(STORE, { recursive: true, force: true });
await using cluster = await step('Start etcd: three members with TLS', () =>
  startCluster({ size: 3, tls: true }),
);
await step('Take a first backup', () => runOnce('backup'));
await step('Write 200 objects 41 times each, which leaves 120 MB of history', async () => {
  await fill(cluster, HISTORY);
  // Small writes fill the history that the compaction keeps.
  await fillRevisions(cluster, KEPT_REVISIONS, { keys: 3 });
});
const objects = await readKeys(cluster, REGISTRY);
const report = await step('Run etcd-upkeep once', () => runOnce('run'));
const backup = await readSingleBackup(STORE);
await step('Restore the backup with etcdutl, and compare every object', async () => {
  await using restored = await restoreBackup(backup);
  assert.deepEqual(await readKeys(restored, REGISTRY), objects);
  assert.deepEqual(await readKeys(cluster, REGISTRY), objects);
});
print(formatSummary(report, backup.file));

/** Shows a step and its elapsed time, and prints one line when it is done. */
async function step<T>(what: string, work: () => Promise<T>): Promise<T> {
  const begun = performance.now();
  const line = (): string => `${clock(performance.now() - begun)}  ${what}`;
  using _progress = showProgress(line);
  const result = await work();
  print(line());
  return result;
}

async function runOnce(command: 'backup' | 'run'): Promise<Report> {
  const env = {
    ...cluster.env,
    CLUSTER_NAME: 'demo',
    BACKUP_STORE: STORE,
    BACKUP_KEEP_LAST: '1',
    COMPACTION_RETENTION: String(KEPT_REVISIONS),
    DEFRAG_WAIT: '1s',
  };
  await using job = await startJob(env, { args: [command] });
  const result = await job.finished;
  assert.equal(result.code, 0, `${result.stdout}${result.stderr}`);
  return getReport(result);
}

function formatSummary({ summary, steps, members, reclaimedBytes }: Report, file: string): string {
  const done = Object.entries(steps).map(([name, { status, reason }]) => [name, status, reason]);
  const sizes = members.map(({ name, before, after }) => [
    name,
    formatBytes(before?.dbSize ?? 0),
    '->',
    formatBytes(after?.dbSize ?? 0),
  ]);
  return [
    '',
    ...wrapLines(summary, 80),
    '',
    ...alignColumns(done, 78).map((line) => `  ${line}`),
    '',
    `Space reclaimed: ${formatBytes(reclaimedBytes)}`,
    ...alignColumns(sizes).map((line) => `  ${line}`),
    '',
    `The backup: ${relative(process.cwd(), file)}`,
    'Next, see what is in it:',
    `  BACKUP_STORE="${STORE}" npm --silent start -- usage`,
  ].join('\n');
}
