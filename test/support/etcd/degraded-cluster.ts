import assert from 'node:assert/strict';
import type { Report } from '../../../src/run/report.ts';
import { assertUntouched, captureState } from './cluster-state.ts';
import type { Cluster } from './cluster.ts';
import { read } from '../docs/pages.ts';
import { assertRunEnded, assertSteps } from '../run/assertions.ts';
import { runJob } from '../process/run-job.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { readSingleBackup, restoreBackup } from '../backups/stored-backup.ts';

/** Settings with which a run compacts and defragments everything if the cluster is healthy. */
export const DEGRADED_SETTINGS = {
  COMPACTION_RETENTION: '5',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  DEFRAG_WAIT: '0s',
  ETCDCTL_DIAL_TIMEOUT: '4s',
  ETCDCTL_COMMAND_TIMEOUT: '8s',
};

const LEFT_ALONE = /the cluster is unhealthy: /;

/** Fails unless a run makes a backup that names the problem, changes nothing else and exits with 5. */
export async function assertOnlyBackedUp(
  cluster: Cluster,
  problem: RegExp,
  extra: Record<string, string> = {},
): Promise<Report> {
  await using store = await scratchFolder('store');
  const before = await captureState(cluster);
  const result = await runJob({
    ...cluster.env,
    ...DEGRADED_SETTINGS,
    ...extra,
    BACKUP_STORE: `file://${store.path}`,
  });
  const report = assertRunEnded(result, 5, 'partial');
  assertSteps(report, {
    inspect: 'done',
    lock: 'done',
    backup: 'done',
    compact: ['refused', LEFT_ALONE],
    defragment: ['refused', LEFT_ALONE],
  });
  assert.equal(report.problems.length, 1, report.problems.join('; '));
  assert.match(report.problems[0] ?? '', problem);
  assertManualExplains(report.problems[0] ?? '');
  const backup = await readSingleBackup(store.path);
  assert.deepEqual(backup.manifest.problems, report.problems);
  await assertUntouched(cluster, before, { locked: true });
  await using restored = await restoreBackup(backup);
  const { revision } = await restored.member(0).status();
  assert.ok(revision >= before.revision, `the backup holds ${revision} of ${before.revision} revisions`);
  return report;
}

/** Fails unless the tables for exit code 5 quote words of this message. */
function assertManualExplains(message: string): void {
  const [, section = ''] = /\n## Exit codes 5([^]*?)\n##/.exec(read('docs/troubleshooting.md')) ?? [];
  const firstCells = section.match(/^\| [^|]+/gm)?.join('') ?? '';
  const quoted = Array.from(firstCells.matchAll(/`([^`]+)`/g), ([, words = '']) => words);
  assert.ok(
    quoted.some((words) => message.includes(words)),
    `docs/troubleshooting.md has no row for: ${message}`,
  );
}
