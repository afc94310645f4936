import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { assertReport } from '../support/run/assertions.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { listFiles, readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { buildLocalVolume, buildNamespace, buildEtcdSecret } from './objects.ts';
import { createJob, install, waitForJob, readPodLog } from './release.ts';
import { CHART } from '../support/kubernetes/chart.ts';

/** Three members outside of the cluster, by the values file for it, in a namespace that enforces "restricted". */

const NAMESPACE = 'upkeep';
const UID = 65_532;

let node: Node;
let etcd: Cluster;
let volume: string;

before(async () => {
  node = await startNode({ taint: false });
  etcd = await startCluster({ size: 3, tls: true, host: node.address });
  await fill(etcd, { keys: 100, valueBytes: 20_000, overwrites: 60, compressible: true });
  volume = await node.makeFolder('backups');
  await apply(node, buildNamespace(NAMESPACE, 'restricted'), buildLocalVolume('backups', volume));
  await apply(node, await buildEtcdSecret(NAMESPACE, 'etcd-client', etcd));
  await install(node, {
    namespace: NAMESPACE,
    file: join(CHART, 'presets/external.yaml'),
    values: {
      clusterName: 'outside',
      suspend: true,
      compaction: { retention: 20 },
      defrag: { minDbSize: '50Mi' },
      etcd: { endpoints: etcd.endpoints.split(',') },
      backup: { persistence: { storageClass: 'local', size: '1Gi' } },
    },
  });
});

after(async () => {
  await etcd[Symbol.asyncDispose]();
  await node[Symbol.asyncDispose]();
});

test('a run maintains three external members, without root, and stores the backup on a PVC', async () => {
  const objects = await readKeys(etcd, '/registry/');
  await createJob(node, 'run', NAMESPACE);
  const { type, pods } = await waitForJob(node, 'run', NAMESPACE);
  const { report, text } = await readPodLog(node, pods[0]?.name ?? '', NAMESPACE);
  assert.equal(type, 'Complete', text);
  assertReport(report, 0, 'ok', text);
  assert.deepEqual(
    report.members.map(({ defragmented }) => defragmented),
    [true, true, true],
    text,
  );
  assert.deepEqual(await readKeys(etcd, '/registry/'), objects);
  await assertUnlocked(etcd);
  await using restored = await restoreBackup(await readSingleBackup(volume));
  assert.deepEqual(await readKeys(restored, '/registry/'), objects);
});

test('fsGroup gives the run access to the volume, and the backups stay private, even after the next run', async () => {
  await createJob(node, 'next-run', NAMESPACE);
  const { type } = await waitForJob(node, 'next-run', NAMESPACE);
  assert.equal(type, 'Complete');
  assert.equal((await stat(volume)).gid, UID);
  const files = await listFiles(volume);
  assert.equal(files.length, 4, files.join(', '));
  for (const file of files) {
    const { uid, gid, mode } = await stat(join(volume, file));
    assert.deepEqual({ file, uid, gid, mode: mode & 0o777 }, { file, uid: UID, gid: UID, mode: 0o600 });
  }
});
