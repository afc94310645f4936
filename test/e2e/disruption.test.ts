import assert from 'node:assert/strict';
import { type FileHandle, open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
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
  NAMESPACE,
  listJobPods,
  parseJobLog,
} from './release.ts';
import { waitUntil } from '../support/util/wait.ts';

/** The pod is removed in the middle of its backup: no partial backup remains, and the Job starts over. */

let node: Node;

before(async () => {
  node = await startNode();
  // Enough for a backup of several seconds. Incompressible data takes longest.
  await fill(node.etcd, { prefix: '/bulk/', keys: 800, valueBytes: 1_000_000 });
  await install(node, { values: { suspend: true } });
});

after(() => node[Symbol.asyncDispose]());

afterEach(async () => {
  await node.kubectl('-n', NAMESPACE, 'delete', 'jobs', '--all', '--wait');
});

test('if the pod is deleted, the run exits with 143 and leaves nothing, and the next pod completes the run', async () => {
  const { log, found } = await disturbed('deleted', (pod) =>
    node.kubectl('-n', NAMESPACE, 'delete', 'pod', pod, '--wait=false'),
  );
  assertReport(log.report, 143, 'aborted', log.text);
  assert.deepEqual(found, { files: [], lock: '' });
  const { type, pods } = await waitForJob(node, 'deleted');
  assert.equal(type, 'Complete');
  assert.equal(pods.at(-1)?.exitCode, 0);
  assert.equal((await listFiles(node.backups)).length, 2);
});

test('if the pod is evicted, the next pod completes the run, and the disruption is not counted as a failure', async () => {
  const known = await listFiles(node.backups);
  const { log, found } = await disturbed('evicted', (pod) => {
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

/** Starts the job, disrupts it while its backup is being written, and returns what it left behind. */
async function disturbed(
  job: string,
  disturb: (pod: string) => Promise<unknown>,
): Promise<{ log: JobLog; found: { files: string[]; lock: string } }> {
  const known = new Set(await listFiles(node.backups));
  await createJob(node, job);
  const pod = await runningPod(job);
  await using logFile = await openLog(pod);
  await waitUntil('the backup is being written', async () =>
    (await listFiles(node.backups)).some((file) => !known.has(file)),
  );
  await disturb(pod);
  await waitUntil('the run reports', async () => (await linesOf(logFile)).includes('"msg":"report"'));
  const log = parseJobLog(await linesOf(logFile));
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
async function linesOf(logFile: FileHandle): Promise<string> {
  const { size } = await logFile.stat();
  const { buffer, bytesRead } = await logFile.read(Buffer.alloc(size), 0, size, 0);
  const pieces = buffer.toString('utf8', 0, bytesRead).matchAll(/^\S+ std(?:out|err) ([FP]) (.*\n)/gm);
  return Array.from(pieces, ([, kind, piece = '']) => (kind === 'P' ? piece.slice(0, -1) : piece)).join('');
}

async function runningPod(job: string): Promise<string> {
  let name = '';
  await waitUntil('the pod runs', async () => {
    const [pod] = await listJobPods(node, job);
    name = pod?.name ?? '';
    return pod?.phase === 'Running';
  });
  return name;
}
