import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertReport } from '../support/run/assertions.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { buildLocalVolume, buildNamespace, buildEtcdSecret } from './objects.ts';
import { install, waitForJob, readPodLog } from './release.ts';
import { CHART } from '../support/kubernetes/chart.ts';

/** Tests an installer that waits, with a PVC that is bound only when a pod needs it. */

const NAMESPACE = 'upkeep';
const LATE = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'local' },
  provisioner: 'kubernetes.io/no-provisioner',
  volumeBindingMode: 'WaitForFirstConsumer',
};

let node: Node;
let etcd: Cluster;
let volume: string;

before(async () => {
  node = await startNode({ taint: false });
  etcd = await startCluster({ tls: true, host: node.address });
  volume = await node.makeFolder('backups');
  await apply(node, LATE, buildNamespace(NAMESPACE, 'restricted'), buildLocalVolume('backups', volume));
  await apply(node, await buildEtcdSecret(NAMESPACE, 'etcd-client', etcd));
});

after(async () => {
  await etcd[Symbol.asyncDispose]();
  await node[Symbol.asyncDispose]();
});

test('helm waits for the first Job, which binds the PVC and stores a backup on it', async () => {
  await install(node, {
    namespace: NAMESPACE,
    file: join(CHART, 'presets/external.yaml'),
    values: {
      runOnInstall: true,
      clusterName: 'outside',
      etcd: { endpoints: etcd.endpoints.split(',') },
      backup: { persistence: { storageClass: 'local', size: '1Gi' } },
    },
    args: ['--wait', '--wait-for-jobs', '--timeout=170s'],
  });
  const get = (what: string, path: string) =>
    node.kubectl('--namespace', NAMESPACE, 'get', what, `--output=jsonpath=${path}`);
  assert.equal(await get('pvc/etcd-upkeep-backups', '{.status.phase}'), 'Bound');
  const job = await get('jobs', '{.items[*].metadata.name}');
  assert.match(job, /^etcd-upkeep-first-[0-9a-f]{8}$/);
  const { type, pods } = await waitForJob(node, job, NAMESPACE);
  assert.equal(type, 'Complete');
  const { report, text } = await readPodLog(node, pods[0]?.name ?? '', NAMESPACE);
  assertReport(report, 0, 'nothing-needed', text);
  const { manifest } = await readSingleBackup(volume);
  assert.equal(manifest.cluster.name, 'outside');
});
