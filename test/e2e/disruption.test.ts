import assert from 'node:assert/strict';
import { type FileHandle, open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { parseManifest } from '../../src/backup/manifest.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { fill } from '../support/etcd/fill.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertReport } from '../support/run/assertions.ts';
import { LOCK_KEY } from '../support/run/lock.ts';
import { waitUntil } from '../support/util/wait.ts';
import {
  createJob,
  fireSchedule,
  getPastSchedule,
  install,
  type JobLog,
  listJobPods,
  NAMESPACE,
  parseJobLog,
  RELEASE,
  readJobLog,
  upgrade,
  waitForJob,
} from './release.ts';

/** Runs whose pod is removed in the middle of the backup, and runs that overlap. The tests build on each other. */

let node: Node;

before(async () => {
  node = await startNode();
  await fill(node.etcd, { prefix: '/history/', keys: 50, valueBytes: 50_000, overwrites: 10 });
});

after(() => node[Symbol.asyncDispose]());

/** Creates a Job whose pod starts beside another run, as it would on a second node. */
async function createOverlappingJob(name: string): Promise<void> {
  const args = ['create', 'job', `--from=cronjob/${RELEASE}`, name, '--dry-run=client', '--output=json'];
  const job = await node.kubectl('-n', NAMESPACE, ...args);
  await apply(node, JSON.parse(job.replaceAll(/(?<=pod-spec-hash": ")\w+/g, name)));
}

test('if a manual and a scheduled run overlap, one exits with 6, and its Job is not retried', async () => {
  // A run defragments whatever it finds, and then waits for so long that the other one meets it.
  const defrag = { minDbSize: 0, minFragmentation: 0, wait: '12s' };
  await install(node, { values: { schedule: getPastSchedule(), lockTtl: '5s', lockWait: '0s', defrag } });
  const scheduled = await fireSchedule(node);
  await createOverlappingJob('manual-1');
  const [first, second] = await Promise.all([waitForJob(node, scheduled), waitForJob(node, 'manual-1')]);
  const codes = [first, second].map(({ pods }) => pods.map(({ exitCode }) => exitCode));
  assert.deepEqual(
    codes.flat().toSorted((a = -1, b = -1) => a - b),
    [0, 6],
    'each had one pod',
  );
  const loser = [first, second].find(({ pods }) => pods[0]?.exitCode === 6);
  assert.equal(loser?.type, 'Failed');
  assert.equal(loser.reason, 'PodFailurePolicy');
  const { report, text } = await readJobLog(node, loser);
  assertReport(report, 6, 'busy', text);
  assert.equal(JSON.parse(loser.pods[0]?.message ?? '{}').errorCode, 'lock-held');
  assert.equal(await node.etcd.etcdctl('get', LOCK_KEY), '');
});

test('if the pod is deleted, the run exits with 143 and leaves nothing, and the next pod completes the run', async () => {
  // Enough for a backup of several seconds. Incompressible data takes longest.
  await fill(node.etcd, { prefix: '/bulk/', keys: 800, valueBytes: 1_000_000 });
  await upgrade(node, { values: { suspend: true, defrag: { enabled: false } } });
  const known = await listFiles(node.backups);
  const { log, found } = await disrupt('deleted', (pod) =>
    node.kubectl('-n', NAMESPACE, 'delete', 'pod', pod, '--wait=false'),
  );
  assertReport(log.report, 143, 'aborted', log.text);
  assert.deepEqual(found, { files: known, lock: '' });
  const { type, pods } = await waitForJob(node, 'deleted');
  assert.equal(type, 'Complete');
  assert.equal(pods.at(-1)?.exitCode, 0);
  assert.equal((await listFiles(node.backups)).length, known.length + 2);
});

test('if the pod is evicted, the next pod completes the run, and the disruption is not counted as a failure', async () => {
  const known = await listFiles(node.backups);
  const { log, found } = await disrupt('evicted', (pod) => {
    const eviction = {
      apiVersion: 'policy/v1',
      kind: 'Eviction',
      metadata: { name: pod, namespace: NAMESPACE },
    };
    const path = `/api/v1/namespaces/${NAMESPACE}/pods/${pod}/eviction`;
    return node.kubectlWithInput(JSON.stringify(eviction), 'create', `--raw=${path}`, '--filename=-');
  });
  assertReport(log.report, 143, 'aborted', log.text);
  assert.deepEqual(found, { files: known, lock: '' });
  const { type } = await waitForJob(node, 'evicted');
  assert.equal(type, 'Complete');
  const failed = '{.status.failed}';
  const counted = await node.kubectl('-n', NAMESPACE, 'get', 'job/evicted', '-o', `jsonpath=${failed}`);
  assert.match(counted, /^0?$/);
});

test('if two manual runs overlap, the second waits, and they never work at the same time', async () => {
  // The backup ends before the other run could see a lease renewal, after a third of ten minutes.
  await upgrade(node, {
    values: { suspend: true, lockTtl: '10m', lockWait: '0s', defrag: { enabled: false } },
  });
  const known = await listFiles(node.backups);
  await Promise.all([createJob(node, 'manual-2'), createOverlappingJob('manual-3')]);
  const jobs = await Promise.all([waitForJob(node, 'manual-2'), waitForJob(node, 'manual-3')]);
  const logs = await Promise.all(jobs.map((job) => readJobLog(node, job)));
  const output = logs.map(({ text }) => text).join('\n\n');
  const codes = jobs.map(({ pods }) => pods.map(({ exitCode }) => exitCode));
  assert.deepEqual(codes, [[0], [0]], output);
  assert.match(output, /lock is held, waiting/);
  const added = (await listFiles(node.backups)).filter((file) => !known.includes(file));
  assert.equal(added.length, 4, 'two backups and their manifests');
  const [early, late] = (await Promise.all(logs.map(readSpan))).toSorted((a, b) => a.from - b.from);
  assert.ok(early && late && early.to <= late.from, JSON.stringify([early, late]));
  assert.equal(await node.etcd.etcdctl('get', LOCK_KEY), '');
});

/** Starts the job, disrupts it while its backup is being written, and returns what it left behind. */
async function disrupt(
  job: string,
  remove: (pod: string) => Promise<unknown>,
): Promise<{ log: JobLog; found: { files: string[]; lock: string } }> {
  const known = new Set(await listFiles(node.backups));
  await createJob(node, job);
  await waitUntil('the backup is being written', async () =>
    (await listFiles(node.backups)).some((file) => !known.has(file)),
  );
  const [{ name: pod } = assert.fail()] = await listJobPods(node, job);
  await using logFile = await openLog(pod);
  await remove(pod);
  await waitUntil('the run reports', async () => (await readOutput(logFile)).includes('"msg":"report"'));
  const log = parseJobLog(await readOutput(logFile));
  const lock = await node.etcd.etcdctl('get', LOCK_KEY);
  return { log, found: { files: await listFiles(node.backups), lock } };
}

/**
 * Opens the pod's log file on the node, which stays readable after the pod is gone. `kubectl logs --follow` of a
 * deleted pod may end with a kubelet error instead, because the container no longer exists.
 */
async function openLog(pod: string): Promise<FileHandle> {
  const logs = join(node.folder, 'kubelet', 'logs');
  const folder = (await readdir(logs)).find((name) => name.startsWith(`${NAMESPACE}_${pod}_`));
  return open(join(logs, folder ?? pod, 'etcd-upkeep', '0.log'));
}

/** The container's output, from lines such as `2026-11-22T02:17:00.1Z stdout F {...}`. A long line is split (P). */
async function readOutput(logFile: FileHandle): Promise<string> {
  const { size } = await logFile.stat();
  const { buffer, bytesRead } = await logFile.read(Buffer.alloc(size), 0, size, 0);
  const pieces = buffer.toString('utf8', 0, bytesRead).matchAll(/^\S+ std(?:out|err) ([FP]) (.*\n)/gm);
  return Array.from(pieces, ([, kind, piece = '']) => (kind === 'P' ? piece.slice(0, -1) : piece)).join('');
}

/** The time span from the start of the backup, which is a run's first action under the lock, to its report. */
async function readSpan({ report, reportedAt }: JobLog): Promise<{ from: number; to: number }> {
  const name = `${report.backup?.name}.json`;
  const file = (await listFiles(node.backups)).find((path) => path.endsWith(name));
  const manifest = parseManifest(await readFile(join(node.backups, file ?? name), 'utf8'));
  if (!manifest.ok) throw new Error(manifest.problem);
  return { from: Date.parse(manifest.value.startedAt), to: reportedAt };
}
