import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { parseManifest } from '../../src/backup/manifest.ts';
import { fill } from '../support/etcd/fill.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { assertReport } from '../support/run/assertions.ts';
import { LOCK_KEY } from '../support/run/lock.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import {
  createJob,
  install,
  type JobLog,
  waitForJob,
  readPodLog,
  waitForScheduledJob,
  suspend,
  upgrade,
} from './release.ts';

/** Tests a manual run that overlaps another run. Both are real Jobs, and the lock in etcd keeps them apart. */

/** A run defragments whatever it finds, and then waits for so long that the other one meets it. */
const LONG = { minDbSize: 0, minFragmentation: 0, wait: '12s' };

let node: Node;

before(async () => {
  node = await startNode();
  await fill(node.etcd, { prefix: '/history/', keys: 50, valueBytes: 50_000, overwrites: 10 });
});

after(() => node[Symbol.asyncDispose]());

test('if a manual and a scheduled run overlap, one exits with 6, and its Job is not retried', async () => {
  await install(node, { values: { schedule: '* * * * *', lockTtl: '5s', lockWait: '0s', defrag: LONG } });
  const scheduled = await waitForScheduledJob(node);
  await createJob(node, 'manual-1');
  await suspend(node);
  const [first, second] = await Promise.all([waitForJob(node, scheduled), waitForJob(node, 'manual-1')]);
  const codes = [first, second].map(({ pods }) => pods.map(({ exitCode }) => exitCode));
  assert.deepEqual(
    codes.flat().toSorted((a = -1, b = -1) => a - b),
    [0, 6],
    'each had one pod',
  );
  const aside = [first, second].find(({ pods }) => pods[0]?.exitCode === 6);
  assert.equal(aside?.type, 'Failed');
  assert.equal(aside.reason, 'PodFailurePolicy');
  const { report, text } = await readPodLog(node, aside.pods[0]?.name ?? '');
  assertReport(report, 6, 'busy', text);
  assert.match(JSON.parse(aside.pods[0]?.message ?? '{}').error, /another run/);
  assert.equal(await node.etcd.etcdctl('get', LOCK_KEY), '');
});

test('if two manual runs overlap, the second waits, and they never work at the same time', async () => {
  // A backup of some seconds, which ends before the other run could see a lease renewal, after a third of ten minutes.
  await fill(node.etcd, { prefix: '/bulk/', keys: 400, valueBytes: 1_000_000 });
  await upgrade(node, {
    values: { suspend: true, lockTtl: '10m', lockWait: '0s', defrag: { enabled: false } },
  });
  const known = await listFiles(node.backups);
  await Promise.all([createJob(node, 'manual-2'), createJob(node, 'manual-3')]);
  const jobs = await Promise.all([waitForJob(node, 'manual-2'), waitForJob(node, 'manual-3')]);
  const logs = await Promise.all(jobs.map(({ pods }) => readPodLog(node, pods[0]?.name ?? '')));
  const told = logs.map(({ text }) => text).join('\n\n');
  const codes = jobs.map(({ pods }) => pods.map(({ exitCode }) => exitCode));
  assert.deepEqual(codes, [[0], [0]], told);
  assert.match(told, /lock is held, waiting/);
  const added = (await listFiles(node.backups)).filter((file) => !known.includes(file));
  assert.equal(added.length, 4, 'two backups and their manifests');
  const [early, late] = (await Promise.all(logs.map(spanOf))).toSorted((a, b) => a.from - b.from);
  assert.ok(early && late && early.to <= late.from, JSON.stringify([early, late]));
  assert.equal(await node.etcd.etcdctl('get', LOCK_KEY), '');
});

/** The time span from the start of the backup, which is a run's first action under the lock, to its report. */
async function spanOf({ report, reportedAt }: JobLog): Promise<{ from: number; to: number }> {
  const name = `${report.backup?.name}.json`;
  const file = (await listFiles(node.backups)).find((path) => path.endsWith(name));
  const manifest = parseManifest(await readFile(join(node.backups, file ?? name), 'utf8'));
  if (!manifest.ok) throw new Error(manifest.problem);
  return { from: Date.parse(manifest.value.startedAt), to: reportedAt };
}
