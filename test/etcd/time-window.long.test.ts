import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { readRevision } from '../support/etcd/compaction.ts';
import { fillRevisions } from '../support/etcd/fill.ts';
import { passTime } from '../support/process/fake-clock.ts';
import { runJob } from '../support/process/run-job.ts';
import { getReport } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

// Nightly runs on an etcd that nothing else compacts, judged by the revisions that it can still read.

interface Row {
  windowHours: number;
  nights: number;
  env?: Record<string, string>;
  /** The time between two runs or backups. */
  intervalHours?: number;
}

const ROWS: Record<string, Row> = {
  '30d': { windowHours: 720, nights: 37 },
  '30d with five weekly backups': { windowHours: 720, nights: 37, env: { BACKUP_KEEP_WEEKLY: '5' } },
  '7d with seven daily backups': { windowHours: 168, nights: 16, env: { BACKUP_KEEP_DAILY: '7' } },
  '7d': { windowHours: 168, nights: 16 },
  '7d without backups': {
    windowHours: 168,
    nights: 16,
    env: { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' },
  },
  '1h with hourly backups': { windowHours: 1, nights: 3, intervalHours: 1 },
};

/** Each run starts a little early. So a mark that is about as old as the window is too young, as it usually is with a real schedule. */
const EARLY = 0.99;

const canRead = (cluster: Cluster, revision = 0): Promise<boolean> =>
  cluster.etcdctl('get', 'key', `--rev=${revision}`).then(
    () => true,
    (error) => !/compacted/.test(String(error)) && assert.fail(error),
  );

for (const [name, { windowHours, nights, env, intervalHours = 24 }] of Object.entries(ROWS))
  test(`every run keeps ${name}, and at most one interval more`, async () => {
    await using cluster = await startCluster({ httpElsewhere: true });
    await using store = await scratchFolder('nights');
    const settings = {
      ...cluster.env,
      BACKUP_STORE: store.path,
      COMPACTION_RETENTION: `${windowHours}h`,
      ...env,
    };
    /** The revisions right before and after the run or backup of each hour. */
    const [before, after] = [new Map<number, number>(), new Map<number, number>()];
    const wrong: string[] = [];
    for (let hour = 0; hour < 24 * nights; hour += intervalHours) {
      await fillRevisions(cluster, 5);
      const args = hour % 24 === 0 ? [] : ['backup'];
      before.set(hour, await readRevision(cluster));
      const report = getReport(await runJob({ ...settings, ...(await passTime(hour * EARLY)) }, { args }));
      assert.equal(report.exitCode, 0, report.summary);
      after.set(hour, await readRevision(cluster));
      if (report.warnings.length > 0) wrong.push(`hour ${hour}: ${report.warningCodes.join()}`);
      if (args.length > 0) continue;
      const start = hour - windowHours - intervalHours;
      if (!(await canRead(cluster, after.get(start) ?? 1))) wrong.push(`hour ${hour}: keeps too little`);
      if (start >= 0 && (await canRead(cluster, before.get(start))))
        wrong.push(`hour ${hour}: keeps too much`);
    }
    assert.deepEqual(wrong, []);
  });
