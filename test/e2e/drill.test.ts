import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fill } from '../support/etcd/fill.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { readSandbox } from '../support/kubernetes/sandbox.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { runProgram } from '../support/process/run-program.ts';
import { listFiles, readSingleBackup, type StoredBackup } from '../support/backups/stored-backup.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { DRILL_ETCD, PAUSE } from './images.ts';
import {
  createJob,
  waitForDescription,
  install,
  waitForJob,
  readPodLog,
  NAMESPACE,
  waitForScheduledJob,
  upgrade,
} from './release.ts';

/** Tests the drill on a kubeadm cluster, with an intact backup and with damaged ones. */

const CRON_JOB = 'etcd-upkeep-drill';
const NEVER = '0 0 31 2 *';
const ENABLED = { suspend: true, drill: { enabled: true } };

let node: Node;
let notes: string;
let backup: StoredBackup;

before(async () => {
  node = await startNode();
  await fill(node.etcd, { prefix: '/history/', keys: 50, valueBytes: 20_000, overwrites: 5 });
  notes = await install(node, { values: ENABLED });
  await createJob(node, 'run');
  const { type, pods } = await waitForJob(node, 'run');
  assert.equal(type, 'Complete', (await readPodLog(node, pods[0]?.name ?? '')).text);
  backup = await readSingleBackup(join(node.backups, 'etcd-upkeep'));
});

after(() => node[Symbol.asyncDispose]());

const drill = async (name: string) => {
  await createJob(node, name, NAMESPACE, CRON_JOB);
  return waitForJob(node, name);
};

test('a manual drill logs a table of what was restored, and leaves nothing on the node', async () => {
  const { type, pods } = await drill('by-hand');
  const text = await node.kubectl('-n', NAMESPACE, 'logs', 'job/by-hand', '--all-containers');
  assert.equal(type, 'Complete', text);
  const { revision, keys, hashKV } = backup.manifest;
  assert.match(text, new RegExp(`^keys at revision ${revision} +${keys} +${keys} +same$`, 'm'));
  assert.match(
    text,
    new RegExp(`^HashKV at revision ${hashKV?.revision} +${hashKV?.hash} +${hashKV?.hash} +same$`, 'm'),
  );
  assert.match(text, /was restored without a difference, \d+\.\d s after the download started/);
  assert.equal(pods.length, 1);
  await noSnapshotLeft();
});

test('the scratch etcd of the drill runs the official image on the pod network', async () => {
  const { spec, status } = JSON.parse(
    await node.kubectl(
      '-n',
      NAMESPACE,
      'get',
      'pod',
      '--selector=job-name=by-hand',
      '-o=jsonpath={.items[0]}',
    ),
  );
  assert.equal(spec.initContainers[2].image, DRILL_ETCD);
  assert.notEqual(spec.hostNetwork, true);
  assert.notEqual(status.podIP, status.hostIP);
});

test('the drill runs on its own schedule', async () => {
  await upgrade(node, { values: { schedule: NEVER, drill: { enabled: true, schedule: '* * * * *' } } });
  const name = await waitForScheduledJob(node);
  await upgrade(node, { values: ENABLED });
  assert.match(name, /^etcd-upkeep-drill-\d+$/);
  assert.equal((await waitForJob(node, name)).type, 'Complete');
});

test('if one bit of the backup is flipped, fetch exits with 4 and says why, in both pods of the drill', async () => {
  const whole = await readFile(backup.file);
  const broken = Buffer.from(whole);
  const middle = Math.floor(broken.length / 2);
  broken.writeUInt8(broken.readUInt8(middle) ^ 1, middle);
  await writeFile(backup.file, broken);
  const { type, reason, pods } = await drill('broken');
  await writeFile(backup.file, whole);
  assert.deepEqual({ type, reason }, { type: 'Failed', reason: 'BackoffLimitExceeded' });
  assert.deepEqual(
    pods.map(({ containers }) => containers.fetch?.exitCode),
    [4, 4],
  );
  const said = new RegExp(`the backup ${backup.manifest.name} cannot be used, so nothing was written: `);
  for (const { containers } of pods) assert.match(containers.fetch?.message ?? '', said);
  await waitForDescription(node, 'broken', said);
});

test('the command in the chart notes shows the exit code and message of each drill container', async () => {
  const [command] = /^ {2}kubectl \S+ \S+ get pods -l \S+component=drill .*\n.*$/m.exec(notes) ?? [];
  assert.ok(command, notes);
  const shell = `kubectl() { ${await kubernetes('kubectl')} "$@"; }\n${command}`;
  const shown = await runProgram('sh', ['-c', shell], { env: node.env });
  assert.match(shown, /^by-hand-\w+\tSucceeded\t\n  fetch\t0\t\n  restore\t0\t\n  etcd\t0\t\n  drill\t0\t$/m);
  assert.match(shown, /^broken-\w+\tFailed\t\n  fetch\t4\tetcd-upkeep: the backup .* cannot be used/m);
});

test('if the backup differs from its manifest, the drill exits with 4, and the Job fails immediately, naming the container and the exit code', async () => {
  const manifest = `${backup.file}.json`;
  const text = await readFile(manifest, 'utf8');
  const wrong = { ...backup.manifest, keys: backup.manifest.keys + 1 };
  await writeFile(manifest, JSON.stringify(wrong));
  const { type, reason, message, pods } = await drill('changed');
  await writeFile(manifest, text);
  assert.deepEqual({ type, reason }, { type: 'Failed', reason: 'PodFailurePolicy' });
  assert.match(message, /Container drill for pod \S+ failed with exit code 4/);
  assert.equal(pods.length, 1);
  const said = pods[0]?.containers.drill?.message ?? '';
  assert.match(said, new RegExp(`^keys at revision \\d+ +${wrong.keys} +${wrong.keys - 1} +differs$`, 'm'));
  assert.match(said, /differs from its manifest/);
  await waitForDescription(node, 'changed', /HAS DIFFERENCES/);
});

test('if etcd cannot be restored, each pod of the drill sends one notification', async () => {
  await using webhook = await startWebhook(readSandbox().address);
  const extraEnv = [{ name: 'NOTIFY_WEBHOOK_URL', value: webhook.env.NOTIFY_WEBHOOK_URL }];
  await upgrade(node, { values: { suspend: true, extraEnv, drill: { enabled: true, image: PAUSE } } });
  const { type, pods } = await drill('no-etcd');
  assert.equal(type, 'Failed');
  assert.deepEqual(
    webhook.take().map(({ report }) => report?.['exitCode']),
    pods.map(() => 3),
  );
});

/** Waits until no snapshot is left: kubelet removes the volumes of a finished pod. */
async function noSnapshotLeft(): Promise<void> {
  const deadline = Date.now() + 30_000;
  for (;;) {
    const files = await listFiles(join(node.folder, 'kubelet', 'root', 'pods'));
    const left = files.filter((file) => file.endsWith('snapshot.db'));
    if (left.length === 0) return;
    if (Date.now() > deadline) throw new Error(`still on the disk: ${left.join(', ')}`);
    await sleep(250);
  }
}
