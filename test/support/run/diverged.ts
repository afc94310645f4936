import assert from 'node:assert/strict';
import type { Report } from '../../../src/run/report.ts';
import type { Cluster } from '../etcd/cluster.ts';
import { assertCommandEnded, runCommand } from '../process/run-command.ts';
import { runJob } from '../process/run-job.ts';
import { assertRunEnded, assertSteps } from './assertions.ts';

/** Settings with which a run on a healthy cluster prunes, compacts and defragments. */
export const maintain = (cluster: Cluster): Record<string, string> => ({
  ...cluster.env,
  BACKUP_STORE: `${cluster.folder}/store`,
  BACKUP_KEEP_LAST: '1',
  COMPACTION_RETENTION: '5',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  DEFRAG_WAIT: '0s',
});

/** Asserts that `status` and a run report the problem, and that the run only backs up another member than these. */
export async function assertAvoided(cluster: Cluster, code: string, ...ids: string[]) {
  const report = assertRunEnded(await runJob(maintain(cluster)), 5, 'partial');
  assert.deepEqual(report.problemCodes, [code]);
  assertSteps(report, { backup: 'done', prune: 'refused', compact: 'refused', defragment: 'refused' });
  assert.ok(!ids.includes(report.backup?.member.id ?? assert.fail()));
  const { stdout } = assertCommandEnded(await runCommand(['status', '-o', 'json'], maintain(cluster)), 5);
  assert.deepEqual(JSON.parse(stdout).problemCodes, [code]);
  return report;
}

/** The names of the members that a report's problems advise replacing. */
export const listAdvised = ({ problems }: Pick<Report, 'problems'>): string[] =>
  problems
    .flatMap((problem) => /so replace (.*)/.exec(problem)?.[1]?.match(/[\w-]+(?= \()/g) ?? [])
    .toSorted();
