import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { readSingleBackup, restoreBackup, type StoredBackup } from '../support/backups/stored-backup.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill, fillRevisions } from '../support/etcd/fill.ts';
import { hasHistoryAt } from '../support/etcd/read-keys.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { CHART } from '../support/kubernetes/chart.ts';
import { CONTROL_PLANE } from '../support/kubernetes/kubeadm.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { readSandbox } from '../support/kubernetes/sandbox.ts';
import { runProgram } from '../support/process/run-program.ts';
import { assertReport, assertSteps } from '../support/run/assertions.ts';
import { getMember } from '../support/run/report.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { ACCESS_KEY, BUCKET, SECRET_KEY, startS3 } from '../support/stores/s3-server.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { flipBit } from '../support/util/chunks.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { MIB } from '../support/util/units.ts';
import { getText, poll } from './api.ts';
import { writeDuring } from './availability.ts';
import { waitForDrillData } from './browse-job.ts';
import { PAUSE } from './images.ts';
import { buildEtcdSecret, buildNamespace, buildSecret } from './objects.ts';
import { installPlugin, readHistory } from './plugin.ts';
import {
  completeJob,
  DRILL,
  type FinishedJob,
  fireSchedule,
  getPastSchedule,
  install,
  type JobLog,
  NAMESPACE,
  parseJobLog,
  readJobLog,
  RELEASE,
  runJob,
  upgrade,
  waitForJob,
} from './release.ts';

/** A kubeadm cluster, from `helm install` with default values to the first backup and its drills. The tests build on each other. */

const OBJECTS = 100;
/** Just over the default `defrag.minDbSize`. Outside /registry/, where kube-apiserver would fail on foreign keys. */
const HISTORY = { prefix: '/history/', keys: 30, valueBytes: 100_000, overwrites: 36, compressible: true };
/** More than the default `compaction.retention`. */
const REVISIONS = 10_500;

const stack = new AsyncDisposableStack();
let node: Node;
let earlier: Awaited<ReturnType<typeof readState>>;
let job: FinishedJob;
let log: JobLog;
let writes: unknown[];
let backup: StoredBackup;

before(async () => {
  node = stack.use(await startNode());
  await writeConfigMaps(node);
  await fill(node.etcd, HISTORY);
  await fillRevisions(node.etcd, REVISIONS, { prefix: '/history/' });
  earlier = await readState(node);
  await install(node, { values: { schedule: getPastSchedule() } });
  writes = await writeDuring(node, async () => {
    job = await waitForJob(node, await fireSchedule(node));
  });
  log = await readJobLog(node, job);
  assertReport(log.report, 0, 'ok', log.text);
  backup = await readSingleBackup(join(node.backups, 'etcd-upkeep'));
});

after(() => stack.disposeAsync());

test('the schedule creates a Job whose only pod completes, with the report as its termination message', () => {
  assert.deepEqual([job.type, job.pods.length], ['Complete', 1]);
  const message = JSON.parse(job.pods[0]?.message ?? '');
  assert.deepEqual([message.outcome, message.exitCode, message.backup], ['ok', 0, backup.manifest.name]);
});

test("the cluster's own etcd was backed up, compacted and defragmented", async () => {
  const { report } = log;
  assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done' });
  assert.ok((report.compaction?.to ?? 0) >= earlier.revision - 10_000, JSON.stringify(report.compaction));
  assert.ok(await hasHistoryAt(node.etcd, earlier.revision));
  assert.ok(!(await hasHistoryAt(node.etcd, earlier.revision - 10_001)));
  const member = getMember(report, node.etcd.member(0).name);
  assert.ok(member.defragmented, member.reason);
  const { dbSize } = await node.etcd.member(0).status();
  assert.ok(dbSize < earlier.dbSize / 4, `${earlier.dbSize} -> ${dbSize}`);
});

test('no write fails during the run, and every Kubernetes object still exists', async () => {
  assert.deepEqual(new Set(writes), new Set([201]));
  assert.equal((await readState(node)).objects, earlier.objects);
});

test('the backup names its node, and a kube-apiserver on what is restored from it serves every object', async () => {
  assert.equal(backup.manifest.node, node.name);
  assert.ok(backup.manifest.revision >= earlier.revision);
  await using restored = await restoreBackup(backup);
  await using api = await startApiServer({ etcd: restored });
  assert.equal((await readState({ ...api, etcd: restored })).objects, earlier.objects);
});

test("the kubectl plugin lists the run and its backup, and leaves the CronJob's history alone", async () => {
  const { call } = await installPlugin(node);
  await poll('a recorded success', async () => (await readHistory(node)).lastSuccessfulTime);
  const history = await readHistory(node);
  const [runs, list, dryRun] = await Promise.all([
    call('runs'),
    call('list', '-o', 'json'),
    call('run', '--dry-run'),
  ]);
  for (const { code, transcript } of [runs, list, dryRun]) assert.equal(code, 0, transcript);
  assert.ok(runs.stdout.endsWith(`  0     ${log.report.summary}\n`), runs.transcript);
  assert.equal(JSON.parse(list.stdout).backups[0].name, log.report.backup?.name);
  assert.deepEqual(await readHistory(node), history);
});

describe('the drill', () => {
  let notes: string;

  test('runs on its own schedule and the pod network, logs what was restored, and leaves nothing on the node', async () => {
    notes = await upgrade(node, {
      values: { schedule: '0 0 31 2 *', drill: { enabled: true, schedule: getPastSchedule() } },
    });
    const name = await fireSchedule(node, DRILL);
    const { type, pods } = await waitForJob(node, name);
    const text = await node.kubectl('-n', NAMESPACE, 'logs', `job/${name}`, '--all-containers');
    assert.deepEqual([type, pods.length], ['Complete', 1], text);
    const { revision, keys, hashKV } = backup.manifest;
    assert.match(text, new RegExp(` ${revision} +${keys} +${keys} `));
    assert.match(text, new RegExp(` ${hashKV?.revision} +${hashKV?.hash} +${hashKV?.hash} `));
    const { status } = JSON.parse(
      await getText(node, `/api/v1/namespaces/${NAMESPACE}/pods/${pods[0]?.name}`),
    );
    assert.notEqual(status.podIP, status.hostIP);
    await waitForDrillData(node, 'none');
  });

  test('fails in fetch if one bit of the backup is flipped, and the command in the chart notes shows why', async () => {
    const intact = await readFile(backup.file);
    await writeFile(backup.file, flipBit(intact, intact.length * 4));
    const { type, reason, pods } = await runJob(node, 'broken', DRILL);
    await writeFile(backup.file, intact);
    assert.deepEqual([type, reason, pods.length], ['Failed', 'BackoffLimitExceeded', 2]);
    for (const { containers } of pods) {
      assert.equal(containers.fetch?.exitCode, 4);
      assertMentions(containers.fetch.message, backup.manifest.name, '[backup-damaged]');
    }
    const [command] = /^ {2}kubectl \S+ \S+ get pods -l \S+component=drill .*\n.*$/m.exec(notes) ?? [];
    assert.ok(command, notes);
    const shell = `kubectl() { ${await kubernetes('kubectl')} "$@"; }\n${command}`;
    const shown = await runProgram('sh', ['-c', shell], { env: node.env });
    assert.match(
      shown,
      /^etcd-upkeep-drill-\S+\tSucceeded\t\n  fetch\t0\t\n  restore\t0\t\n  etcd\t0\t\n  drill\t0\t$/m,
    );
    assert.match(shown, /^broken-\w+\tFailed\t\n  fetch\t4\t[^]*\[backup-damaged\]/m);
  });

  test('fails its Job without a retry if the backup differs from its manifest', async () => {
    const manifest = `${backup.file}.json`;
    const text = await readFile(manifest, 'utf8');
    const keys = backup.manifest.keys + 1;
    await writeFile(manifest, JSON.stringify({ ...backup.manifest, keys }));
    const { type, reason, message, pods } = await runJob(node, 'changed', DRILL);
    await writeFile(manifest, text);
    assert.deepEqual([type, reason, pods.length], ['Failed', 'PodFailurePolicy', 1]);
    assert.match(message, /Container drill for pod \S+ failed with exit code 4/);
    // The message is the end of the log, where the runtime merges standard output and standard error in any order.
    assert.match(pods[0]?.message ?? '', new RegExp(` ${keys} +${keys - 1} `));
    assertMentions(pods[0]?.message, '[drill-mismatch]');
  });

  test('sends one notification from each pod if etcd cannot be restored', async () => {
    await using webhook = await startWebhook(readSandbox().address);
    const extraEnv = [{ name: 'NOTIFY_WEBHOOK_URL', value: webhook.env.NOTIFY_WEBHOOK_URL }];
    await upgrade(node, { values: { suspend: true, extraEnv, drill: { enabled: true, image: PAUSE } } });
    const { type, pods } = await runJob(node, 'no-etcd', DRILL);
    assert.equal(type, 'Failed');
    assert.deepEqual(
      webhook.take().map(({ report }) => report?.['exitCode']),
      pods.map(() => 3),
    );
  });
});

test('in a restricted namespace, pods without a writable volume upload a backup to a bucket and drill it', async () => {
  const namespace = 'upkeep';
  await using etcd = await startCluster({ tls: true, host: node.address });
  await fill(etcd, { keys: 110, valueBytes: 100_000 });
  // A private CA, like that of most servers other than AWS.
  const authority = await createAuthority(await node.makeFolder('s3-pki'));
  const tls = await authority.server({ name: 's3', hosts: [node.address] });
  await using s3 = await startS3({ host: node.address, tls });
  await apply(
    node,
    buildNamespace(namespace, 'restricted'),
    await buildEtcdSecret(namespace, 'etcd-client', etcd),
    buildSecret(namespace, 's3', { AWS_ACCESS_KEY_ID: ACCESS_KEY, AWS_SECRET_ACCESS_KEY: SECRET_KEY }),
    buildSecret(namespace, 's3-ca', { 'ca.crt': await readFile(authority.ca, 'utf8') }),
  );
  const values = {
    clusterName: 'outside',
    suspend: true,
    tolerations: [{ key: CONTROL_PLANE, operator: 'Exists' }],
    etcd: { endpoints: etcd.endpoints.split(',') },
    backup: {
      store: `s3://${BUCKET}/etcd?forcePathStyle=true`,
      persistence: { enabled: false },
      s3: { existingSecret: 's3', region: 'us-east-1', endpoint: s3.url },
    },
    extraEnv: [{ name: 'NODE_EXTRA_CA_CERTS', value: '/s3/ca.crt' }],
    extraVolumes: [{ name: 's3-ca', secret: { secretName: 's3-ca' } }],
    extraVolumeMounts: [{ name: 's3-ca', mountPath: '/s3', readOnly: true }],
    drill: { enabled: true },
  };
  await install(node, { namespace, file: join(CHART, 'presets/external.yaml'), values });
  const { report, text } = parseJobLog(await completeJob(node, 'run', RELEASE, namespace));
  assert.ok((report.backup?.storedBytes ?? 0) > 10 * MIB, `not three parts of 5 MiB: ${text}`);
  assert.ok(!text.includes(SECRET_KEY));
  assertMentions(await completeJob(node, 'drill', DRILL, namespace), report.backup?.name ?? assert.fail());
});

async function writeConfigMaps({ kubectlWithInput }: Node): Promise<void> {
  const items = Array.from({ length: OBJECTS }, (_, index) => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: `object-${index}`, namespace: 'default' },
    data: { text: `${index} `.repeat(500) },
  }));
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  await kubectlWithInput(list, 'create', '--filename=-');
}

/** Reads the current state from Kubernetes and from etcd. */
async function readState({ kubectl, etcd }: Pick<Node, 'kubectl' | 'etcd'>) {
  const columns = 'custom-columns=NAME:.metadata.name,UID:.metadata.uid,TEXT:.data.text';
  const objects = await kubectl('-n', 'default', 'get', 'configmaps', '--output', columns);
  const { dbSize, revision } = await etcd.member(0).status();
  return { objects, dbSize, revision };
}
